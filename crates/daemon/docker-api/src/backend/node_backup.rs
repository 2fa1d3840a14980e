//! The part of backups on this host.

use bytes::Bytes;
use futures_util::stream::BoxStream;
use node_client::backup::Operation;

/// The operations that save and restore the volumes and images of this host.
pub trait BackupOperations: Send + Sync + 'static {
    /// Returns the lines of the response. The operation ends when they are dropped.
    fn run_backup_operation(&self, operation: Operation) -> BoxStream<'static, Bytes>;
}
