//! The nodes that take part in a switch, and what they have reported.

use model::{Encryption, EncryptionPhase, Node, NodeState};
use store::View;

/// Returns the nodes without those that cannot return: the former managers of a restored cluster.
pub(crate) fn members(view: &View) -> impl Iterator<Item = &Node> {
    let cluster = view.cluster();
    let nodes = view.nodes().map(|node| &**node);
    nodes.filter(move |node| cluster.is_some_and(|cluster| !cluster.removed_nodes.contains_key(&node.id)))
}

/// Returns the nodes for which a step waits. One that is down has lost its tasks, and skips phases when it returns.
pub(crate) fn live(view: &View) -> impl Iterator<Item = &Node> {
    members(view).filter(|node| !is_down(node))
}

/// Returns `true` if nodes have to test the path to which traffic moves next: the tunnels, or clear text.
pub fn is_probing(view: &View) -> bool {
    let encryption = view.cluster().and_then(|cluster| cluster.encryption);
    encryption.is_some_and(|it| it.tunnel.phase == EncryptionPhase::Probing || is_testing_clear_text(&it))
}

/// Returns `true` in the first step of switching off.
pub(crate) fn is_testing_clear_text(encryption: &Encryption) -> bool {
    encryption.is_disabling && encryption.tunnel.phase == EncryptionPhase::Sending
}

/// Returns the nodes that reach another only through the tunnel, also if they have gone down since the test.
pub(crate) fn without_clear_path<'a>(
    view: &'a View,
    encryption: &Encryption,
) -> impl Iterator<Item = &'a Node> {
    let is_testing = is_testing_clear_text(encryption);
    members(view).filter(move |node| {
        is_testing && has_reported(node, encryption) && unreachable_peers(view, node).next().is_some()
    })
}

/// Returns the peers whose test has failed, without those that were removed since.
pub(crate) fn unreachable_peers<'a>(view: &'a View, node: &'a Node) -> impl Iterator<Item = &'a Node> {
    let ids = node.tunnel().into_iter().flat_map(|status| &status.unreachable);
    ids.filter_map(|id| Some(&**view.node(*id)?))
}

/// Returns the nodes that went down after their tunnel had failed, while traffic is still outside of tunnels. They stop
/// the switch: they would skip the probes when they return, and be cut off.
pub(crate) fn down_after_failure<'a>(
    view: &'a View,
    encryption: &Encryption,
) -> impl Iterator<Item = &'a Node> {
    let is_testing = !encryption.is_disabling && encryption.tunnel.phase < EncryptionPhase::Sending;
    members(view).filter(move |node| {
        is_testing
            && is_down(node)
            && has_reported(node, encryption)
            && node.tunnel().is_some_and(|status| !status.error.is_empty() || !status.unreachable.is_empty())
    })
}

pub(crate) fn is_down(node: &Node) -> bool {
    node.status.state == NodeState::Down
}

/// Returns `true` if the node has applied the current phase, or failed to.
pub(crate) fn has_reported(node: &Node, encryption: &Encryption) -> bool {
    node.tunnel().is_some_and(|status| status.epoch == encryption.tunnel.epoch)
}

/// Returns `true` if the tunnel of the node works in the current phase.
pub(crate) fn has_applied(node: &Node, encryption: &Encryption) -> bool {
    has_reported(node, encryption)
        && node.number.is_some()
        && node.tunnel_key(encryption.tunnel.key_generation).is_some()
        && node.tunnel().is_some_and(|status| {
            status.error.is_empty() && (status.unreachable.is_empty() || is_testing_clear_text(encryption))
        })
}
