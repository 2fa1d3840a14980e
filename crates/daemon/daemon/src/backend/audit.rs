//! The audit log, for the Engine API.

use async_trait::async_trait;
use docker_api::ApiError;
use docker_api::backend::AuditLog;
use engine_json::{AuditRecord, Time};

use super::Daemon;

#[async_trait]
impl AuditLog for Daemon {
    fn record_start(&self, record: &AuditRecord) -> u64 {
        self.audit_log.start(record)
    }

    fn record_end(&self, id: u64, record: &AuditRecord) {
        self.audit_log.end(id, record);
    }

    async fn audit_records(&self, since: Option<Time>) -> Result<Vec<AuditRecord>, ApiError> {
        let log = self.audit_log.clone();
        let read = tokio::task::spawn_blocking(move || log.read(since)).await;
        let failed = |error: String| ApiError::internal(format!("read the audit log: {error}"));
        read.map_err(|error| failed(error.to_string()))?.map_err(|error| failed(error.to_string()))
    }
}
