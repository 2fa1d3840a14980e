//! Nodes that are down.

use model::{Node, NodeState, Role};
use problem::{Command, Detected, Kind, Object, Remedy, Severity};
use store::View;

use crate::is_under_maintenance;

/// The start of the fact that [`redundancy`] returns.
pub const REDUNDANCY_PREFIX: &str = "reachable managers: ";

/// Returns the nodes that are down, except for drained workers, which are under maintenance.
pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let is_down = |node: &Node| node.status.state == NodeState::Down;
    let managers =
        redundancy(view.managers().filter(|node| node.role == Role::Manager).map(|node| !is_down(node)));
    let nodes = view.down_nodes().filter(|node| !is_under_maintenance(node));
    nodes.map(|node| down(view, node).evidence((node.role == Role::Manager).then_some(&managers))).collect()
}

fn down(view: &View, node: &Node) -> Detected {
    let is_revoked = view.cluster().is_some_and(|cluster| cluster.removed_nodes.contains_key(&node.id));
    if is_revoked && view.backup_target().is_some() {
        let cause = "this node is from before the restore of the cluster, and its certificate is revoked";
        let remedy = Remedy::advice(
            "let the new hosts join, and then restore all volumes (docs/operate/backup-and-recovery.md)",
        );
        return Detected::new(Kind::NodeDown, Severity::Critical, Object::node(node), cause, remedy)
            .since(node.meta.updated_at);
    }
    let (role, otherwise) = match node.role {
        Role::Worker => ("worker", "drain the node"),
        Role::Manager => ("manager", "demote and drain the node, and promote another one"),
    };
    let text = format!(
        "start the host and its daemon. If both run, `drover info` there says why it does not connect. If it stays off, {otherwise}"
    );
    let remedy = Remedy::advice(text).command(Command::StartDaemon).on_node(node.name());
    let detected = Detected::new(
        Kind::NodeDown,
        Severity::Critical,
        Object::node(node),
        format!("this {role} is down: it sends no heartbeats"),
        remedy,
    )
    .since(node.meta.updated_at)
    .evidence(Some(&node.status.message).filter(|message| !message.is_empty()))
    .evidence(node.status.address.map(|address| format!("its last address is {address}")));
    if node.role == Role::Manager { with_autolock(view, detected) } else { detected }
}

/// Adapts the problem of a manager that does not answer to autolock, with which starting it is not sufficient.
pub fn with_autolock(view: &View, mut detected: Detected) -> Detected {
    if !view.cluster().is_some_and(|cluster| cluster.spec.autolock) {
        return detected;
    }
    let remedy = &mut detected.problem.remedy;
    remedy.text = format!("a manager that has restarted needs the unlock key; otherwise {}", remedy.text);
    if let Some(command) = &mut remedy.command {
        *command = Command::Unlock.line();
    }
    detected.evidence(["autolock is on, and a locked manager does not answer"])
}

/// Compares the reachable managers with the quorum.
pub fn redundancy(are_reachable: impl Iterator<Item = bool>) -> String {
    let (reachable, all) =
        are_reachable.fold((0, 0), |(count, all), is_reachable| (count + u32::from(is_reachable), all + 1));
    format!("{REDUNDANCY_PREFIX}{reachable} of {all}; a quorum needs {}", all / 2 + 1)
}
