//! The tunnel of a node, the keys of its peers, the path MTU, and the confinement of its tasks.

use model::{Node, NodeState};
use store::View;
use wire::assignment::{AssignedDataPath, AssignedTunnel};

/// Returns what a node has to know about its own data path.
pub(super) fn of_receiver(view: &View) -> AssignedDataPath {
    let Some(cluster) = view.cluster() else { return AssignedDataPath::default() };
    let data_path_port = cluster.data_path_port;
    let tunnel = cluster.tunnel().map(|settings| Box::new(AssignedTunnel { settings, data_path_port }));
    AssignedDataPath {
        tunnel,
        path_mtu: cluster.path_mtu,
        is_confined: view.is_rehearsal(),
        ..AssignedDataPath::default()
    }
}

/// Returns what others have to know about the data path of a node.
pub(super) fn of_peer(view: &View, node: &Node, is_probing: impl Fn() -> bool) -> AssignedDataPath {
    let Some(tunnel) = view.cluster().and_then(|cluster| cluster.tunnel()) else {
        return AssignedDataPath::default();
    };
    AssignedDataPath {
        tunnel_key: node.tunnel_key(tunnel.key_generation),
        is_probed: is_probing() && node.status.state != NodeState::Down,
        ..AssignedDataPath::default()
    }
}

/// Returns `true` if the items of nodes that were not written may differ between two views.
pub(super) fn affects_all_peers(before: &View, after: &View) -> bool {
    let inputs = |view: &View| {
        let tunnel = view.cluster()?.tunnel()?;
        Some((tunnel.key_generation, encryption::is_probing(view)))
    };
    inputs(before) != inputs(after)
}

#[cfg(test)]
mod tests {
    use testkit::notation::parse;

    use super::*;

    #[test]
    fn only_the_nodes_of_a_rehearsal_confine_their_tasks() {
        for (cluster, is_confined) in [("cluster restored=60s | node a", true), ("node a", false)] {
            assert_eq!(of_receiver(&parse(cluster)).is_confined, is_confined, "{cluster}");
        }
    }
}
