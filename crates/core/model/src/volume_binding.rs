//! Volume bindings: which node's copy of a volume each replica uses.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Adoption, Cutover, Meta, Node, NodeId, TaskId, Timestamp, VolumeBindingId, VolumeId, inactive_name,
};

/// Slots by the name of their service. All tasks of a job count as slot 0.
pub type Replicas = BTreeMap<String, BTreeSet<u32>>;

/// The copies of a volume that replicas use. It outlives their tasks and services.
///
/// All copies of a name are in one object, so that a placement conflicts with a concurrent move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeBinding {
    /// [`VolumeBindingId::of_name`], so that a name has one binding.
    pub id: VolumeBindingId,
    pub meta: Meta,
    /// The name of the volume, with its placeholders expanded, or the path of a host directory.
    pub name: String,
    /// There are several if the replicas of a service have started on several nodes. Written by: `scheduler`, and by
    /// `control` on the request of a user.
    pub copies: BTreeMap<NodeId, BoundCopy>,
    /// The task that was placed last, with which every placement changes the object. Written by: `scheduler`.
    pub last_task: Option<TaskId>,
    /// What an unfinished move leaves behind: its new copy until it is committed, and then the original. Written by:
    /// `control`.
    pub obsolete: BTreeMap<NodeId, VolumeId>,
    /// The replicas whose own copies were released, by service. They get new ones instead of sharing those of other
    /// replicas. Written as `copies`.
    pub displaced: Replicas,
    /// Written by: `control`, and by `orchestrator` after its deadline.
    pub cutover: Option<Cutover>,
    /// The exclusive directories that nodes have reported in it. Written by: `scheduler`.
    pub databases: Vec<BoundDatabase>,
    /// Written by: `control`, with the cutover that makes the copy.
    pub adoption: Option<Adoption>,
    /// Set for a host directory that binds replicas also without a label or a database, because one has written files there
    /// or it was bound by a command. Written as `copies`.
    pub is_written: bool,
    /// The latest restores and reverts, oldest first. Written by: `control`, with their cutovers.
    pub restores: Vec<PastRestore>,
    /// Why it gets no standby although standbys are on for it. Written by: `standby`.
    pub no_standby_reason: Option<String>,
    /// Set once it has had a complete standby or a backup, until standbys are turned off for it. Written by: `standby`.
    pub was_protected: bool,
}

/// A restore or revert, which has undone the writes between two times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastRestore {
    pub at: Timestamp,
    /// The time of which it has brought back the data.
    pub saved_at: Timestamp,
    /// The [inactive name](inactive_name) of the copy that it has replaced, if there was one.
    pub former_copy: String,
}

impl PastRestore {
    /// The `saved_at` of data that may lack all writes, such as that of another volume or cluster.
    pub const UNRELATED: Timestamp = Timestamp(0);
}

/// A database in a bound volume or host directory. The replica that mounts it in the same way gets its host name,
/// whatever the service is called.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BoundDatabase {
    pub slot: u32,
    /// The [location](crate::Mount::location) of the mount.
    pub location: String,
    pub target: String,
    pub hostname_id: TaskId,
    /// Set if it is among the [nested databases](crate::MountReport::nested_databases).
    pub is_nested: bool,
}

impl VolumeBinding {
    /// Creates a binding without copies.
    pub fn new(name: &str) -> Self {
        Self {
            id: VolumeBindingId::of_name(name),
            meta: Meta::default(),
            name: name.to_owned(),
            copies: BTreeMap::new(),
            last_task: None,
            obsolete: BTreeMap::new(),
            displaced: Replicas::new(),
            cutover: None,
            databases: Vec::new(),
            adoption: None,
            is_written: false,
            restores: Vec::new(),
            no_standby_reason: None,
            was_protected: false,
        }
    }

    /// Returns `true` if restores have undone what was written at this time.
    pub fn lacks_writes_at(&self, time: Timestamp) -> bool {
        let mut saved_at: Option<Timestamp> = None;
        for restore in self.restores.iter().rev() {
            // A restore after the time of the present data has been undone itself.
            if saved_at.is_some_and(|saved_at| restore.at >= saved_at) {
                continue;
            }
            if time > restore.saved_at {
                return time <= restore.at;
            }
            saved_at = Some(restore.saved_at);
        }
        false
    }

    /// Returns the time of which a former copy has the data.
    pub fn replaced_at(&self, former_copy: &str) -> Timestamp {
        let restore = self.restores.iter().rfind(|restore| restore.former_copy == former_copy);
        restore.map_or(PastRestore::UNRELATED, |restore| restore.at)
    }

    /// Returns the node whose copy a replica uses.
    pub fn node_of(&self, service: &str, slot: u32) -> Option<NodeId> {
        let has_replica =
            |copy: &BoundCopy| copy.replicas.get(service).is_some_and(|slots| slots.contains(&slot));
        self.copies.iter().find(|(_, copy)| has_replica(copy)).map(|(node, _)| *node)
    }

    /// Returns `true` if the copies belong to the replicas of one service, which is why there are several.
    pub fn is_spread(&self) -> bool {
        let mut services = BTreeSet::new();
        self.copies.values().flat_map(|copy| copy.replicas.keys()).any(|service| !services.insert(service))
    }

    /// Gives up the copy of a node. Returns `false` if none is bound there.
    pub fn release(&mut self, node: NodeId) -> bool {
        let Some(released) = self.copies.remove(&node) else { return false };
        for (service, slots) in released.replicas {
            if slots.len() == 1 && self.copies.values().any(|copy| copy.replicas.contains_key(&service)) {
                self.displaced.entry(service).or_default().extend(slots);
            }
        }
        true
    }

    /// Binds the replicas that use the copy of one node to that of another one, or of the same.
    pub fn rebind(&mut self, from: NodeId, to: NodeId, state: CopyState) {
        let replicas = self.copies.remove(&from).map(|copy| copy.replicas).unwrap_or_default();
        let copy = self.copies.entry(to).or_default();
        copy.state = state;
        for (service, slots) in replicas {
            copy.replicas.entry(service).or_default().extend(slots);
        }
        self.obsolete.remove(&to);
    }
}

impl VolumeBindingId {
    /// Returns the id of the binding of a volume.
    pub fn of_name(name: &str) -> Self {
        Self::from_bits(crate::id::bits_of_name(name))
    }
}

/// The copy of a volume on one node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BoundCopy {
    pub state: CopyState,
    /// The replicas that use the copy.
    pub replicas: Replicas,
}

impl BoundCopy {
    /// Returns `true` if the node had the volume, and now reports none or another one of this name. An inactive copy is
    /// not lost: the node activates it for the first task. Nodes check a host directory when a task needs it.
    pub fn is_lost(&self, name: &str, node: &Node) -> bool {
        let Some(id) = self.state.id().filter(|_| !crate::is_host_directory(name)) else { return false };
        node.volume(name).is_none_or(|volume| volume.id.is_some_and(|reported| reported != id))
            && node.volume(&inactive_name(name, id)).is_none_or(|inactive| inactive.id != Some(id))
    }

    /// Returns the names of the replicas, such as `db.1`.
    pub fn replica_names(&self) -> impl Iterator<Item = String> {
        self.replicas.iter().flat_map(|(service, slots)| {
            slots
                .iter()
                .map(move |slot| if *slot == 0 { service.clone() } else { format!("{service}.{slot}") })
        })
    }
}

/// The state of a bound copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CopyState {
    /// The first task creates it. It is released if that task ends without a container.
    #[default]
    Pending,
    /// It exists, or a user has chosen it. The id follows once the node has reported it.
    Created(Option<VolumeId>),
}

impl CopyState {
    /// Returns the id of the copy, if it is known.
    pub fn id(self) -> Option<VolumeId> {
        match self {
            Self::Pending => None,
            Self::Created(id) => id,
        }
    }
}

/// A bound volume or host directory of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskVolume {
    pub name: String,
    /// The copy that the node must have. Without it, the node creates the volume if necessary.
    pub id: Option<VolumeId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_lacks_the_writes_that_its_restores_have_undone() {
        // A restore is the time of its data, and its own. The writes are at 15, 25, 35 and 45.
        for (restores, expected) in [
            (&[][..], &[][..]),
            (&[(10, 20)], &[15]),
            (&[(10, 20), (30, 40)], &[15, 35]),
            (&[(10, 20), (20, 30)], &[25]),
            (&[(10, 20), (20, 30), (30, 40)], &[15, 35]),
            (&[(10, 30), (20, 40)], &[25, 35]),
            (&[(0, 30)], &[15, 25]),
        ] {
            let restores = Vec::from_iter(restores.iter().map(|&(saved_at, at)| PastRestore {
                at: Timestamp(at),
                saved_at: Timestamp(saved_at),
                former_copy: String::new(),
            }));
            let binding = VolumeBinding { restores, ..VolumeBinding::new("data") };

            let lacking =
                [15, 25, 35, 45].into_iter().filter(|time| binding.lacks_writes_at(Timestamp(*time)));

            assert_eq!(Vec::from_iter(lacking), expected, "{:?}", binding.restores);
        }
    }
}
