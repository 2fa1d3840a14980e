//! The identity and the revocation list, which change while a TLS configuration is in use.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::watch;

use crate::node::NodeIdentity;

/// The state that handshakes read.
#[derive(Debug)]
pub(crate) struct TlsState {
    pub(crate) identity: watch::Sender<Arc<NodeIdentity>>,
    pub(crate) revoked: watch::Sender<BTreeSet<String>>,
}

impl TlsState {
    pub(crate) fn identity(&self) -> Arc<NodeIdentity> {
        self.identity.borrow().clone()
    }

    pub(crate) fn is_revoked(&self, node_id: &str) -> bool {
        self.revoked.borrow().contains(node_id)
    }
}
