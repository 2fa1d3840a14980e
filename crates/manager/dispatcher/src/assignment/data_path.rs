//! The tunnel of a node, the keys of its peers, and the path MTU.

use model::{Node, NodeId, NodeState};
use store::View;
use wire::assignment::{AssignedDataPath, AssignedTunnel};

/// Returns what `receiver` has to know about the data path of `node`.
pub(super) fn item(view: &View, node: &Node, receiver: NodeId) -> AssignedDataPath {
    let Some(cluster) = view.cluster() else { return AssignedDataPath::default() };
    if node.id == receiver {
        let data_path_port = cluster.data_path_port;
        let tunnel = cluster.tunnel().map(|settings| Box::new(AssignedTunnel { settings, data_path_port }));
        return AssignedDataPath { tunnel, path_mtu: cluster.path_mtu, ..AssignedDataPath::default() };
    }
    let Some(tunnel) = cluster.tunnel() else { return AssignedDataPath::default() };
    AssignedDataPath {
        tunnel_key: node.tunnel_key(tunnel.key_generation),
        is_probed: encryption::is_probing(view) && node.status.state != NodeState::Down,
        ..AssignedDataPath::default()
    }
}

/// Returns `true` if the items of nodes that were not written may differ between two views.
pub(super) fn affects_all_peers(before: &View, after: &View) -> bool {
    let inputs = |view: &View| {
        let tunnel = view.cluster()?.tunnel()?;
        Some((tunnel.key_generation, encryption::is_probing(view)))
    };
    inputs(before) != inputs(after) && !mutant::is_active("peer-keys-not-resent")
}
