//! The client of a connection: its identity, and the records of its operations.

use std::sync::Arc;

use builder::{BuildAccess, Restriction};
use serde::{Deserialize, Serialize};

use crate::Error;

/// The user to whom sessions, builds and copies of contexts belong.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Owner {
    /// The user id of a process on this host.
    Local(u32),
    /// The digest of the certificate of a user of the cluster.
    Certificate(Vec<u8>),
    /// A client of the manager with this id.
    Forwarded(String, Box<Owner>),
    /// Any client of a listener that does not distinguish its clients.
    Anonymous,
}

impl Owner {
    /// Returns `true` for a client of another node.
    pub fn is_forwarded(&self) -> bool {
        matches!(self, Self::Forwarded(..))
    }
}

/// Completes an audit record, with the error if there was one.
pub type AuditEnd = Box<dyn FnOnce(Option<&Error>) + Send>;

/// The audit log, for the client of one connection.
pub trait AuditLog: Send + Sync + 'static {
    /// Records the start of an operation, such as `image build`.
    fn record_start(&self, action: &'static str, object: String) -> AuditEnd;
}

#[derive(Clone)]
pub(crate) struct Caller {
    pub owner: Owner,
    pub restriction: Option<Restriction>,
    pub audit_log: Arc<dyn AuditLog>,
    /// Shown in each of its builds.
    pub warning: Option<String>,
}

impl Caller {
    pub fn authorize(&self, access: BuildAccess<'_>) -> Result<(), Error> {
        self.restriction
            .as_ref()
            .map_or(Ok(()), |restriction| restriction.authorize(access))
            .map_err(Error::Refused)
    }

    pub fn record(&self, action: &'static str, object: String) -> OpenRecord {
        OpenRecord(Some(self.audit_log.record_start(action, object)))
    }
}

/// The record of a running operation. If it is dropped, it says that the operation was canceled.
pub(crate) struct OpenRecord(Option<AuditEnd>);

impl OpenRecord {
    pub fn end(&mut self, error: Option<&Error>) {
        if let Some(end) = self.0.take() {
            end(error);
        }
    }
}

impl Drop for OpenRecord {
    fn drop(&mut self) {
        self.end(Some(&Error::Canceled));
    }
}
