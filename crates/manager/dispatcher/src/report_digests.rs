//! The digests of node reports on their way from heartbeats to the leader.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use model::NodeId;

/// A queue with the latest digest of each node. A lost one is replaced by the next heartbeat.
#[derive(Clone, Default)]
pub(crate) struct ReportDigests(Arc<Mutex<BTreeMap<NodeId, u64>>>);

impl ReportDigests {
    pub fn insert(&self, node: NodeId, digest: u64) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(node, digest);
    }

    pub fn take(&self) -> BTreeMap<NodeId, u64> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
