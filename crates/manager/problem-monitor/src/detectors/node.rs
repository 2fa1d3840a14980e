//! Nodes that are down, or send no reports.

use diagnosis::network_problems::is_under_maintenance;
use model::{Node, NodeId, NodeState, Role, Timestamp};
use node_client::Error;
use problem::node_report::Reports;
use problem::{Detected, NODE_UNREPORTED, Object, Remedy, Severity, name_some};
use store::View;

use super::manager::redundancy;
use crate::reports::{Coverage, validity};

/// Returns the nodes that are down, except for drained workers, which are under maintenance.
pub(super) fn problems(view: &View, _reports: &Reports, _now: Timestamp) -> Vec<Detected> {
    let is_down = |node: &Node| node.status.state == NodeState::Down;
    let managers =
        redundancy(view.managers().filter(|node| node.role == Role::Manager).map(|node| !is_down(node)));
    let nodes = view.down_nodes().filter(|node| !is_under_maintenance(node));
    nodes.map(|node| down(node).evidence((node.role == Role::Manager).then_some(&managers))).collect()
}

fn down(node: &Node) -> Detected {
    let (role, otherwise) = match node.role {
        Role::Worker => ("worker", "drain the node"),
        Role::Manager => ("manager", "demote and drain the node, and promote another one"),
    };
    let text = format!(
        "start the host and its daemon. If both run, `drover info` there says why it does not connect. If it stays off, {otherwise}"
    );
    let remedy =
        Remedy::new(text, "none; the node keeps its volumes, and stops the tasks that have been replaced")
            .command(["systemctl", "start", "drover"])
            .on_node(node.name());
    Detected::new(
        "node-down",
        Severity::Critical,
        Object::node(node),
        format!("this {role} is down: it sends no heartbeats"),
        remedy,
    )
    .since(node.meta.updated_at)
    .evidence(Some(&node.status.message).filter(|message| !message.is_empty()))
    .evidence(node.status.address.map(|address| format!("its last address is {address}")))
}

/// Returns one problem for all nodes that are up, but whose reports the leader lacks.
pub(crate) fn unreported(view: &View, coverage: &Coverage) -> Option<Detected> {
    let nodes: Vec<_> =
        coverage.missing.iter().filter_map(|(id, error)| Some((view.node(*id)?, error))).collect();
    let (first, first_error) = nodes.first()?;
    let remedy = match first_error {
        // A manager cannot report that it blocks the port through which its report is fetched.
        Some(Error::Connect(_)) => Remedy::new(
            "let all nodes reach the manager port, 2377/tcp by default. On a manager, the command prints the rule \
             that its firewall lacks. If the port is open, read the log of the daemon",
            "none",
        ).command(["drover", "network", "doctor"]).on_node(first.name()),
        Some(_) | None => Remedy::new("read the log of the daemon on these nodes", "none")
            .command(DAEMON_LOG)
            .on_node(first.name()),
    };
    let facts = nodes.iter().map(|(node, error)| match error {
        Some(error) => format!("{}: {error}", node.name()),
        None => format!("{}: its heartbeats announce no report", node.name()),
    });
    let names = name_some(names(view, coverage.missing.keys()));
    let cause = format!(
        "there is no report from {names}, so that problems of tasks, networks and disks may go unnoticed"
    );
    let detected = Detected::new(NODE_UNREPORTED, Severity::Warning, Object::cluster(), cause, remedy);
    Some(
        detected
            .evidence(facts)
            .related(nodes.iter().map(|(node, _)| Object::node(node)))
            .delay(validity(view)),
    )
}

/// The command that shows the end of the daemon's log.
pub(super) const DAEMON_LOG: [&str; 5] = ["journalctl", "-u", "drover", "-n", "50"];

pub(crate) fn names<'a>(
    view: &View,
    nodes: impl Iterator<Item = &'a NodeId>,
) -> impl Iterator<Item = String> {
    nodes.filter_map(|id| Some(view.node(*id)?.name()))
}
