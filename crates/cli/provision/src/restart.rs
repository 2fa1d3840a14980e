//! Restarts of running daemons, and their effect on the cluster.

use crate::{Cluster, Daemon, Planner, Reason};

impl Cluster {
    /// Returns `true` if a node works again after its restart, so that the next one may restart.
    pub fn has_recovered(&self, id: &str) -> bool {
        self.nodes.iter().any(|node| {
            node.id == id && node.is_ready && (node.is_reachable || node.manager_address.is_none())
        })
    }
}

impl Planner {
    /// Returns `true` if the running daemon of a host lacks a setting.
    pub(crate) fn needs_restart(&self, index: usize) -> bool {
        let facts = &self.hosts[index].facts;
        match facts.daemon {
            Daemon::Stopped => false,
            Daemon::Running => self.lacks_api(index),
            Daemon::RunningWithoutGroup => self.lacks_api(index) || !facts.is_accessible,
        }
    }

    /// Returns the warning about the restart of a host, or its refusal.
    pub(crate) fn check_restart(&self, index: usize) -> Result<Option<Reason>, Reason> {
        let Some(node) = self.node(index).filter(|node| node.manager_address.is_some()) else {
            return Ok(None);
        };
        if self.cluster.as_ref().is_some_and(|cluster| cluster.has_autolock) {
            return Err(Reason::RestartLocks);
        }
        let mut others =
            self.nodes().iter().filter(|other| other.manager_address.is_some() && other.id != node.id);
        let managers = others.clone().count() + 1;
        if others.clone().filter(|other| other.is_reachable).count() > managers / 2 {
            return Ok(None);
        }
        match others.find(|other| !other.is_reachable) {
            Some(other) => Err(Reason::RestartLosesQuorum(other.hostname.clone())),
            None => Ok(Some(Reason::RestartPausesCluster)),
        }
    }
}
