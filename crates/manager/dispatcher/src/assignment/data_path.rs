//! The tunnel of a node, the keys of its peers, and the path MTU.

use model::{Node, NodeState};
use store::View;
use wire::assignment::{AssignedDataPath, AssignedTunnel};

/// Returns what a node has to know about its own data path.
pub(super) fn of_receiver(view: &View) -> AssignedDataPath {
    let Some(cluster) = view.cluster() else { return AssignedDataPath::default() };
    let data_path_port = cluster.data_path_port;
    let tunnel = cluster.tunnel().map(|settings| Box::new(AssignedTunnel { settings, data_path_port }));
    AssignedDataPath { tunnel, path_mtu: cluster.path_mtu, ..AssignedDataPath::default() }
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
