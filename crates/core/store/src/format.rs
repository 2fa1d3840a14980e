//! The active format of the cluster, and the decision to raise it.
//!
//! Every node supports the active format: older ones are neither admitted nor given a session. A feature of format N
//! therefore needs no other check than `view.format() >= N`.

use model::{Cluster, FormatVersion, Node, NodeId, NodeState, Timestamp};

use crate::View;

/// The active format, and what keeps it from rising to the next version.
///
/// It rises by one version at a time, since `drover upgrade` installs a binary only after the format before it is active.
#[derive(Debug, Clone, PartialEq)]
pub struct FormatStatus<'a> {
    pub active: FormatVersion,
    /// Set if an operator holds it.
    pub is_held: bool,
    /// Set if an upgrade is in progress. It may be one that goes back, and has checked its file against this format.
    pub awaits_upgrade: bool,
    /// The nodes that have not reported the next version, are down, or are unreachable as managers. These may have
    /// failed with the new binary, and could not return with the former one.
    pub awaited_nodes: Vec<&'a Node>,
}

impl FormatStatus<'_> {
    /// Returns the format that is to become active.
    pub fn next(&self) -> Option<FormatVersion> {
        let Self { active, is_held, awaits_upgrade, awaited_nodes } = self;
        active.successor().filter(|_| !is_held && !awaits_upgrade && awaited_nodes.is_empty())
    }
}

impl View {
    /// Returns the active format of the cluster.
    pub fn format(&self) -> FormatVersion {
        self.cluster().map_or(Cluster::FORMAT_MIN, |cluster| cluster.format)
    }

    /// Returns the status of the active format, if the cluster exists.
    pub fn format_status(&self, now: Timestamp, unreachable_managers: &[NodeId]) -> Option<FormatStatus<'_>> {
        let cluster = self.cluster()?;
        let next = cluster.format.successor();
        let can_rise = next.is_some();
        let is_awaited = |node: &&Node| {
            node.format_version() < next
                || node.status.state == NodeState::Down
                || unreachable_managers.contains(&node.id)
        };
        Some(FormatStatus {
            active: cluster.format,
            is_held: cluster.spec.labels.extensions().holds_format,
            awaits_upgrade: can_rise && cluster.upgrade_lock.as_ref().is_some_and(|lock| lock.is_valid(now)),
            awaited_nodes: self
                .nodes()
                .take_while(|_| can_rise)
                .map(|node| &**node)
                .filter(is_awaited)
                .collect(),
        })
    }
}
