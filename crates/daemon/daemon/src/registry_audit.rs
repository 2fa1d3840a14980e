//! Pushes and deletions in the registry of this host, for the audit log.

use std::sync::Arc;

use docker_api::backend::AuditLog;
use engine_json::{AuditRecord, Time};
use registry_server::{Action, Audit, Operation, Outcome};

/// The audit log of the daemon, as the registry uses it.
pub struct RegistryAudit(pub Arc<dyn AuditLog>);

impl Audit for RegistryAudit {
    fn record(&self, Operation { client, action, object }: Operation) -> Box<dyn FnOnce(Outcome) + Send> {
        let action = match action {
            Action::Push => "registry push",
            Action::Delete => "registry remove",
        };
        // The request of the user, for whom the daemon pushes, has a record of its own.
        let source = client.map_or_else(|| "daemon".to_owned(), |client| client.to_string());
        let record = AuditRecord {
            time: Time::now(),
            source,
            action: action.into(),
            object,
            ..AuditRecord::default()
        };
        let (log, id) = (self.0.clone(), self.0.record_start(&record));
        Box::new(move |Outcome { status, error }| {
            log.record_end(id, &AuditRecord { status, error, ..record })
        })
    }
}
