//! A host without anything to save.

use bytes::Bytes;
use docker_api::backend::BackupOperations;
use futures_util::stream::BoxStream;
use node_client::backup::Operation;

use super::FakeEngine;

impl BackupOperations for FakeEngine {
    fn run_backup_operation(&self, _operation: Operation) -> BoxStream<'static, Bytes> {
        Box::pin(futures_util::stream::iter([Bytes::from("{\"Done\":null}\n")]))
    }
}
