//! The active format of the cluster, and the decision to raise it.
//!
//! Every node supports the active format: older ones are neither admitted nor given a session. A feature of format N
//! therefore needs no other check than `view.format() >= N`.
//!
//! A binary runs only with its own format and the previous one. State of an earlier format decodes to the present model,
//! and is migrated to the previous format once no older daemon runs. Until then, only the reports of nodes are written.

use model::{FormatVersion, Node, NodeId, NodeState, Timestamp};

use crate::{Change, Object, View};

/// An error returned for a write to a cluster that awaits its migration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster has format {active}, which this version migrates once no older daemon runs: stop the daemons that \
     `drover info` names and replace their binaries, or put the former binary back on this manager"
)]
pub struct AwaitsMigration {
    active: FormatVersion,
}

/// The active format, and what keeps it from rising to the next version.
#[derive(Debug, Clone, PartialEq)]
pub struct FormatStatus<'a> {
    pub active: FormatVersion,
    /// Set if an operator holds it.
    pub is_held: bool,
    /// Set if an upgrade is in progress. It may be one that goes back, and has checked its file against this format.
    pub awaits_upgrade: bool,
    /// The nodes that have not reported the next version, are down, or are unreachable as managers. These may have
    /// failed with the new binary, and could not return with the former one. Before a migration: the nodes that are not down
    /// and have reported an older version.
    pub awaited_nodes: Vec<&'a Node>,
}

impl FormatStatus<'_> {
    /// Returns the current format if the previous one is to rise.
    pub fn next(&self) -> Option<FormatVersion> {
        let Self { active, is_held, awaits_upgrade, awaited_nodes } = self;
        let is_due =
            *active == FormatVersion::PREVIOUS && !is_held && !awaits_upgrade && awaited_nodes.is_empty();
        is_due.then_some(FormatVersion::CURRENT)
    }

    /// Returns `true` if the state is to be migrated. A hold does not prevent that, since this binary could not run.
    pub fn is_migration_due(&self) -> bool {
        self.active < FormatVersion::PREVIOUS && self.awaited_nodes.is_empty()
    }
}

impl View {
    /// Returns the active format of the cluster.
    pub fn format(&self) -> FormatVersion {
        self.cluster().map_or(FormatVersion::PREVIOUS, |cluster| cluster.format)
    }

    /// Returns `true` if the state has a format with which this binary does not run.
    pub fn awaits_migration(&self) -> bool {
        self.format() < FormatVersion::PREVIOUS
    }

    /// Refuses all writes before the migration, except for the migration itself and for the reports of nodes, from which
    /// the leader learns their versions. Older binaries can read those.
    pub fn check_migrated(&self, changes: &[Change]) -> Result<(), AwaitsMigration> {
        let is_allowed = |change: &Change| match change {
            Change::Put(Object::Node(next)) => self.node(next.id).is_some_and(|node| node.spec == next.spec),
            Change::Put(Object::Task(_) | Object::KeptImage(_)) => true,
            Change::Put(Object::Cluster(next)) => next.format >= FormatVersion::PREVIOUS,
            _ => false,
        };
        if self.awaits_migration() && !changes.iter().all(is_allowed) {
            return Err(AwaitsMigration { active: self.format() });
        }
        Ok(())
    }

    /// Returns the status of the active format, if the cluster exists.
    pub fn format_status(&self, now: Timestamp, unreachable_managers: &[NodeId]) -> Option<FormatStatus<'_>> {
        let cluster = self.cluster()?;
        let (awaits_migration, can_rise) = (self.awaits_migration(), cluster.format < FormatVersion::CURRENT);
        let is_awaited = |node: &&Node| {
            let is_down = node.status.state == NodeState::Down;
            if awaits_migration {
                return !is_down
                    && node.format_version().is_some_and(|version| version < FormatVersion::CURRENT);
            }
            node.format_version() < Some(FormatVersion::CURRENT)
                || is_down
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
