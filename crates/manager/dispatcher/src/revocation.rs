//! Revocation of the certificates of removed nodes.
//!
//! A certificate stays valid without its node. The cluster object therefore lists removed nodes until their certificates
//! expire, and every manager rejects their calls.

use std::sync::Arc;

use consensus::Proposer;
use identity::Tls;
use model::{Cluster, NodeId};
use store::View;

/// Keeps the revoked certificates in sync with the cluster object.
pub(crate) struct Revocation {
    proposer: Proposer,
    tls: Tls,
    /// The cluster object that was applied last. Each write replaces the allocation.
    last_applied: Option<Arc<Cluster>>,
}

impl Revocation {
    /// Revokes the certificates known so far, before the first call is accepted.
    pub fn new(proposer: Proposer, tls: Tls) -> Self {
        let view = proposer.view();
        let mut revocation = Self { proposer, tls, last_applied: None };
        revocation.update(&view);
        revocation
    }

    /// Runs until Raft has stopped.
    pub async fn run(mut self) {
        let mut views = self.proposer.raft().unthrottled_views();
        loop {
            let view = views.borrow_and_update().clone();
            self.update(&view);
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    fn update(&mut self, view: &View) {
        let Some(cluster) = view.cluster() else { return };
        if self.last_applied.as_ref().is_some_and(|last_cluster| Arc::ptr_eq(last_cluster, cluster)) {
            return;
        }
        self.tls.set_revoked(cluster.removed_nodes.keys().map(NodeId::to_string).collect());
        self.last_applied = Some(Arc::clone(cluster));
    }
}
