//! The part of backups on this host, for the Engine API.

use bytes::Bytes;
use docker_api::backend::BackupOperations;
use futures_util::stream::BoxStream;
use node_client::backup::Operation;

use super::Daemon;

impl BackupOperations for Daemon {
    fn run_backup_operation(&self, operation: Operation) -> BoxStream<'static, Bytes> {
        let backups = backup_node::NodeBackups {
            client: self.repositories.clone(),
            engine: self.engine.clone(),
            images: self.images.clone(),
            registry: self.registry.clone(),
        };
        backups.run(operation)
    }
}
