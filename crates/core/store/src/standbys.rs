//! The standbys of volumes.

use std::sync::Arc;

use model::{FormatVersion, NodeId, STANDBYS_BY_DEFAULT, ServiceSpec, Standby, StandbyId};

use crate::View;

impl View {
    /// Returns the standby with this id.
    pub fn standby(&self, id: StandbyId) -> Option<&Arc<Standby>> {
        self.standbys.get(&id)
    }

    /// Returns all standbys, ordered by id.
    pub fn standbys(&self) -> impl Iterator<Item = &Arc<Standby>> {
        self.standbys.rows()
    }

    /// Returns the newest complete standby of the copy that is bound on `source`, among those whose nodes are up. It
    /// may have diverged.
    pub fn usable_standby(&self, volume: &str, source: NodeId) -> Option<&Arc<Standby>> {
        let bound = self.volume_binding(volume)?.copies.get(&source)?.state.id()?;
        self.standbys()
            .filter(|standby| standby.source == source && standby.completed_at.is_some())
            .filter(|standby| standby.volumes.get(volume).is_some_and(|copy| copy.source_id == bound))
            .filter(|standby| self.is_node_up(standby.node))
            .max_by_key(|standby| standby.completed_at)
    }

    /// Returns `true` if standbys are turned on for the volumes of a service. Its label overrides that of the cluster.
    pub fn wants_standby(&self, spec: &ServiceSpec) -> bool {
        let of_cluster = || self.cluster()?.spec.labels.extensions().wants_standbys;
        self.format() >= FormatVersion::V7
            && spec.labels.extensions().wants_standby.or_else(of_cluster).unwrap_or(STANDBYS_BY_DEFAULT)
    }
}
