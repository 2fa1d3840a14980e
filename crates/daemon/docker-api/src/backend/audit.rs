//! The audit log of this host.

use async_trait::async_trait;
use engine_json::{AuditRecord, Time};

use crate::backend::error::ApiError;

/// A log of the changes that clients have requested.
///
/// A record is written when its operation starts and again when it has ended, so that none is missing after the daemon was
/// killed.
#[async_trait]
pub trait AuditLog: Send + Sync + 'static {
    /// Writes the record of an operation that starts. Returns an id for its end.
    fn record_start(&self, record: &AuditRecord) -> u64;

    /// Writes the record of an operation that has ended.
    fn record_end(&self, id: u64, record: &AuditRecord);

    /// Returns the records since a time, oldest first.
    async fn audit_records(&self, since: Option<Time>) -> Result<Vec<AuditRecord>, ApiError>;
}
