//! The state with which a cluster continues after a restore from a backup.

use model::{
    Availability, BackupSubject, BackupTarget, Node, NodeDescription, NodeId, NodeSpec, NodeState,
    NodeStatus, Role, RunState, SavedBackup, Service, SkipReason, StopReason, TargetAccess, Timestamp,
};
use store::{Change, Conflict, Key, View};

use crate::cluster::admitted_node;
use crate::former_node::is_manager;

/// The only manager of a restored cluster.
#[derive(Debug, Clone)]
pub struct NewManager {
    pub id: NodeId,
    pub availability: Availability,
    pub description: Option<NodeDescription>,
}

/// The origin of a state that was read from a target.
#[derive(Debug, Clone)]
pub struct StateOrigin {
    /// Its location and passphrase replace the stored ones.
    pub target: BackupTarget,
    pub backup: SavedBackup,
    /// Replaces the name of the cluster.
    pub name: Option<String>,
}

/// Prepares a state from a target for [`restored_view`]. All its nodes are lost: without their addresses and
/// certificates, they exchange no traffic with the restored cluster even if they still run.
pub fn view_from_target(mut view: View, origin: StateOrigin, now: Timestamp) -> Result<View, Conflict> {
    let StateOrigin { target, backup, name } = origin;
    let mut record = view.backup_record_or_new(&BackupSubject::State);
    record.newest = Some(backup);
    let mut changes = vec![Change::Put(record.into())];
    for node in view.nodes() {
        let mut node = revoked(node, "was a node before the cluster was restored from a backup");
        (node.status.address, node.status.restart_deadline) = (None, None);
        changes.push(Change::Put(node.into()));
    }
    // The nodes of the standbys never join this cluster.
    changes.extend(view.standbys().map(|it| Change::Delete(Key::Standby(it.id), it.meta.version)));
    if let Some(cluster) = view.cluster() {
        let mut cluster = (**cluster).clone();
        view.nodes().for_each(|node| cluster.record_removed_node(node.id, now));
        let stored = cluster.backup_target.get_or_insert_with(|| target.clone());
        (stored.location, stored.passphrase) = (target.location, target.passphrase);
        if let Some(name) = name {
            cluster.spec.labels.insert(label::CLUSTER_NAME.name.to_owned(), name);
        }
        changes.push(Change::Put(cluster.into()));
    }
    view.apply(view.index().saturating_add(1), now, changes)?;
    Ok(view)
}

/// Returns the state of a backup with a new manager. Nodes, the list of revoked ones and the epoch of tunnels change, and
/// DNS names are suspended. The cluster becomes a rehearsal, and ends the runs of its scheduled jobs.
///
/// Former managers have logs of their own, so their certificates are revoked. Their entries stay, as workers that are
/// down: their removal would release the copies to which replicas are bound.
pub fn restored_view(mut view: View, manager: NewManager, now: Timestamp) -> Result<View, Conflict> {
    let index = view.index().saturating_add(model::Version::RESTORE_GAP);
    let NewManager { id, availability, description } = manager;
    let new_node =
        Node { description: description.map(Box::new), ..admitted_node(id, Role::Manager, availability) };
    let nodes = view.nodes().filter_map(|node| after_restore(node)).chain([new_node]);
    let mut changes: Vec<Change> = nodes.map(|node| Change::Put(node.into())).collect();
    // A move or restore that was under way at the time of the backup has long ended.
    changes.extend(
        view.volume_operations().map(|it| Change::Delete(Key::VolumeOperation(it.id), it.meta.version)),
    );
    if let Some(cluster) = view.cluster() {
        let mut cluster = (**cluster).clone();
        // No older manager shares the new log, so the migration waits for none.
        cluster.format = cluster.format.max(model::FormatVersion::PREVIOUS);
        for node in view.nodes().filter(|node| is_manager(node)) {
            cluster.record_removed_node(node.id, now);
        }
        cluster.restored_at = Some(now);
        if let Some(target) = &mut cluster.backup_target {
            (target.access, target.set_at) = (TargetAccess::Restored, now);
        }
        let jobs = view.services().filter_map(|service| with_ended_runs(service));
        changes.extend(jobs.map(|service| Change::Put(service.into())));
        // The original may still run, and nothing in a backup or its target proves otherwise.
        cluster.dns_names.values_mut().for_each(|name| name.status = model::DnsStatus::Suspended);
        // Nodes may have changed their phase since the backup.
        if let Some(encryption) = &mut cluster.encryption {
            encryption.tunnel.epoch = index;
            encryption.is_confirmed = false;
        }
        changes.push(Change::Put(cluster.into()));
    }
    view.apply(index, now, changes)?;
    Ok(view)
}

/// Returns a node as it is after a restore, if it changes.
fn after_restore(node: &Node) -> Option<Node> {
    let status = |state, message: &str| NodeStatus { state, message: message.into(), ..node.status.clone() };
    if is_manager(node) {
        return Some(revoked(node, "was a manager before the cluster was restored from a backup"));
    }
    // It keeps its tasks until its heartbeats are overdue, but gets no new ones.
    (node.status.state == NodeState::Ready).then(|| Node {
        status: status(NodeState::Unknown, "no heartbeat since the cluster was restored from a backup"),
        ..node.clone()
    })
}

/// Returns the entry of a node whose certificate is revoked: a worker that is down.
fn revoked(node: &Node, message: &str) -> Node {
    Node {
        role: Role::Worker,
        spec: NodeSpec { role: Role::Worker, ..node.spec.clone() },
        spec_based_on: node.meta.version,
        description: node
            .description
            .clone()
            .map(|description| Box::new(NodeDescription { tunnel: None, ..*description })),
        status: NodeStatus { state: NodeState::Down, message: message.into(), ..node.status.clone() },
        ..node.clone()
    }
}

/// Returns a scheduled job whose unfinished runs get no further tasks, if it has such runs.
fn with_ended_runs(service: &Service) -> Option<Service> {
    let mut status = service.schedule_status.clone()?;
    for run in &mut status.runs {
        if run.state == RunState::Queued {
            run.state = RunState::Skipped(SkipReason::Paused);
        } else if run.state == RunState::Running {
            run.state = RunState::Stopping(StopReason::Replaced);
        }
    }
    (service.schedule_status.as_ref() != Some(&status))
        .then(|| Service { schedule_status: Some(status), ..service.clone() })
}

#[cfg(test)]
mod tests {
    use store::Object;
    use testkit::notation::{NOW, id_bits, parse};

    use super::*;

    fn id(name: &str) -> NodeId {
        NodeId::from_bits(id_bits(name))
    }

    fn backup_and_restored() -> (View, View) {
        let backup = parse(
            "cluster | node a manager volume=data label.rack=r1 | node b | node c down | net back \
             | web x2 on=back : 1→a running, 2→b running",
        );
        let manager = NewManager { id: id("new"), availability: Availability::Drain, description: None };
        (backup.clone(), restored_view(backup, manager, NOW).unwrap())
    }

    #[test]
    fn new_node_is_the_only_manager_and_former_ones_are_revoked() {
        let (_, restored) = backup_and_restored();

        let node = |name| restored.node(id(name)).unwrap();
        let managers: Vec<_> = restored.nodes().filter(|node| is_manager(node)).map(|node| node.id).collect();
        assert_eq!((managers, node("new").spec.availability), (vec![id("new")], Availability::Drain));
        assert_eq!(restored.cluster().unwrap().removed_nodes.keys().collect::<Vec<_>>(), [&id("a")]);
        let states = ["a", "b", "c"].map(|name| node(name).status.state);
        assert_eq!(states, [NodeState::Down, NodeState::Unknown, NodeState::Down]);
        assert!(node("a").has_volume("data") && node("a").spec.labels.contains_key("rack"));
    }

    #[test]
    fn former_managers_lose_their_tunnels_and_other_nodes_confirm_theirs_again() {
        let backup =
            testkit::encryption::cluster_in(model::EncryptionPhase::Enforced, "node a manager | node b");
        let manager = NewManager { id: id("new"), availability: Availability::Active, description: None };

        let restored = restored_view(backup, manager, NOW).unwrap();

        assert_eq!(["a", "b"].map(|name| restored.node(id(name)).unwrap().tunnel().is_some()), [false, true]);
        let progress = encryption::progress(&restored).unwrap();
        assert_eq!(
            (progress.phase, progress.pending.len(), progress.down.len()),
            (Some(model::EncryptionPhase::Enforced), 2, 0)
        );
    }

    fn target(path: &str) -> BackupTarget {
        BackupTarget::new(model::TargetLocation::Directory(path.into()), model::BackupSecret("secret".into()))
    }

    #[test]
    fn state_from_a_target_is_a_rehearsal_that_knows_no_former_address() {
        let mut state =
            testkit::encryption::cluster_in(model::EncryptionPhase::Enforced, "node a manager | node b");
        let mut cluster = (**state.cluster().unwrap()).clone();
        cluster.backup_target = Some(BackupTarget { owner: "production".into(), ..target("/old") });
        state.apply_unchecked(&Change::Put(cluster.into()));
        let backup = SavedBackup { id: "1".into(), instant: NOW, size_bytes: 1 };
        let origin = StateOrigin { target: target("/new"), backup, name: None };
        let manager = NewManager { id: id("new"), availability: Availability::Active, description: None };

        let restored = restored_view(view_from_target(state, origin, NOW).unwrap(), manager, NOW).unwrap();

        assert!(restored.is_rehearsal());
        assert_eq!(restored.backup_target().unwrap().location, target("/new").location);
        assert!(restored.nodes().all(|node| node.status.address.is_none() && node.tunnel().is_none()));
        assert_eq!(restored.cluster().unwrap().removed_nodes.len(), 2);
        assert!(encryption::progress(&restored).unwrap().down.is_empty());
    }

    #[test]
    fn restored_cluster_is_a_rehearsal_with_suspended_dns_names_with_and_without_a_target() {
        for backup_target in [None, Some(target("/a"))] {
            let mut backup = parse("node a manager");
            let mut cluster = model::Cluster { backup_target, ..(**backup.cluster().unwrap()).clone() };
            cluster.dns_names.insert("shop.test".into(), model::DnsName::default());
            backup.apply_unchecked(&Change::Put(cluster.into()));
            let manager = NewManager { id: id("new"), availability: Availability::Active, description: None };

            let restored = restored_view(backup, manager, NOW).unwrap();

            assert_eq!(
                restored.cluster().unwrap().dns_names["shop.test"].status,
                model::DnsStatus::Suspended
            );
            assert_eq!(restored.restored_at(), Some(NOW));
            assert_eq!(crate::suspended_dns_names(&restored).len(), 1);
        }
    }

    #[test]
    fn other_objects_are_unchanged_and_no_log_index_is_used_again() {
        let (backup, restored) = backup_and_restored();

        let others = |view: &View| -> Vec<Object> {
            view.objects().filter(|object| !matches!(object, Object::Node(_) | Object::Cluster(_))).collect()
        };
        assert_eq!(others(&restored), others(&backup));
        assert_eq!(restored.index(), backup.index() + model::Version::RESTORE_GAP);
    }

    #[test]
    fn standbys_outlast_a_restore_only_if_their_nodes_can_rejoin() {
        let mut backup = parse("cluster | node a manager | node b");
        let standby = model::Standby {
            id: model::StandbyId::from_bits(1),
            meta: model::Meta::default(),
            source: id("a"),
            node: id("b"),
            volumes: std::collections::BTreeMap::new(),
            completed_at: Some(NOW),
            is_diverged: false,
            failure: None,
        };
        backup.apply_unchecked(&Change::Put(standby.into()));
        let manager = NewManager { id: id("new"), availability: Availability::Active, description: None };
        let saved = SavedBackup { id: "1".into(), instant: NOW, size_bytes: 1 };
        let origin = StateOrigin { target: target("/new"), backup: saved, name: None };

        let from_file = restored_view(backup.clone(), manager, NOW).unwrap();
        let from_target = view_from_target(backup, origin, NOW).unwrap();

        // The standby may be the last copy of a volume that was lost with the manager.
        assert_eq!(from_file.standbys().count(), 1);
        assert_eq!(from_target.standbys().count(), 0);
    }
}
