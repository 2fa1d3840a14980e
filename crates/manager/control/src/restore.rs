//! The state with which a cluster continues after a restore from a backup.

use model::{Availability, Node, NodeDescription, NodeId, NodeSpec, NodeState, NodeStatus, Role, Timestamp};
use store::{Change, Conflict, View};

use crate::cluster::admitted_node;
use crate::former_node::is_manager;

/// The only manager of a restored cluster.
#[derive(Debug, Clone)]
pub struct NewManager {
    pub id: NodeId,
    pub availability: Availability,
    pub description: Option<NodeDescription>,
}

/// Returns the state of a backup with a new manager. Only nodes, the list of revoked ones and the epoch of tunnels change.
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
    if let Some(cluster) = view.cluster() {
        let mut cluster = (**cluster).clone();
        for node in view.nodes().filter(|node| is_manager(node)) {
            cluster.record_removed_node(node.id, now);
        }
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
        return Some(Node {
            role: Role::Worker,
            spec: NodeSpec { role: Role::Worker, ..node.spec.clone() },
            spec_based_on: node.meta.version,
            description: node
                .description
                .clone()
                .map(|description| Box::new(NodeDescription { tunnel: None, ..*description })),
            status: status(NodeState::Down, "was a manager before the cluster was restored from a backup"),
            ..node.clone()
        });
    }
    // It keeps its tasks until its heartbeats are overdue, but gets no new ones.
    (node.status.state == NodeState::Ready).then(|| Node {
        status: status(NodeState::Unknown, "no heartbeat since the cluster was restored from a backup"),
        ..node.clone()
    })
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

    #[test]
    fn other_objects_are_unchanged_and_no_log_index_is_used_again() {
        let (backup, restored) = backup_and_restored();

        let others = |view: &View| -> Vec<Object> {
            view.objects().filter(|object| !matches!(object, Object::Node(_) | Object::Cluster(_))).collect()
        };
        assert_eq!(others(&restored), others(&backup));
        assert_eq!(restored.index(), backup.index() + model::Version::RESTORE_GAP);
    }
}
