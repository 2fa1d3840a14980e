//! What has happened in a run, as far as invariants refer to it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, TaskId};
use store::View;

use crate::host::HostId;

thread_local! {
    static HISTORY: RefCell<History> = RefCell::default();
}

/// Runs a function on the history.
pub fn with<T>(function: impl FnOnce(&mut History) -> T) -> T {
    HISTORY.with_borrow_mut(function)
}

#[derive(Default)]
pub struct History {
    /// Set while the nodes stay the same and nothing has failed.
    pub is_fault_free: bool,
    /// Set from a graceful drain until the cluster has converged again.
    pub is_draining_gracefully: bool,
    /// Set if replicas may be overloaded, and so have a successor beside them.
    pub has_overload: bool,
    /// The requests that the webhook has received.
    pub webhook_requests: Vec<String>,
    /// The Raft id of the leader in each term.
    pub leaders: BTreeMap<u64, u64>,
    /// The views that any manager has published, by their index.
    pub views: BTreeMap<u64, View>,
    /// The log index of each backup that has been verified, by the content of its file. Decrypting it at each check is slow.
    pub verified_backups: BTreeMap<Vec<u8>, u64>,
    /// The highest index that a user has seen, in a read or after a write.
    pub acknowledged_index: u64,
    /// The names of the configs whose creation was acknowledged, with an index that has them.
    pub acknowledged_configs: BTreeMap<String, u64>,
    /// For each task that has ended, an index at which it had.
    pub ended_tasks: BTreeMap<TaskId, u64>,
    /// The tasks to which each host routes published ports.
    pub backends: BTreeMap<HostId, BTreeSet<TaskId>>,
    /// The managers in the last assignment of each node.
    pub assigned_managers: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// The nodes that the operator has decided to remove.
    pub retired_nodes: BTreeSet<NodeId>,
    /// The hosts on which a join has returned an error, so that the operator knows to look for what it has left.
    pub failed_joins: BTreeSet<HostId>,
    /// The hosts on which a join or a leave is in progress.
    pub busy_hosts: BTreeSet<HostId>,
    pub tunnels: BTreeMap<NodeId, crate::tunnel::FakeTunnel>,
    /// The node whose firewall drops the packets of tunnels.
    pub blocked_tunnel: Option<NodeId>,
}

impl History {
    /// Returns the view with the highest index.
    pub fn latest_view(&self) -> View {
        self.views.values().next_back().cloned().unwrap_or_default()
    }
}
