//! Nodes that send no reports or no heartbeats.

use std::collections::BTreeSet;

use model::NodeId;
use node_client::Error;
use problem::{Command, Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::reports::{Coverage, validity};

/// Returns one problem for all nodes that send heartbeats, but whose reports the leader lacks.
pub(crate) fn unreported(view: &View, coverage: &Coverage, silent: &BTreeSet<NodeId>) -> Option<Detected> {
    let heard = coverage.missing.iter().filter(|(id, _)| !silent.contains(*id));
    let nodes: Vec<_> = heard.filter_map(|(id, error)| Some((view.node(*id)?, error))).collect();
    let (first, first_error) = nodes.first()?;
    let remedy = match first_error {
        // A manager cannot report that it blocks the port through which its report is fetched.
        Some(Error::Connect(_)) => Remedy::advice(
            "let all nodes reach the manager port, 2377/tcp by default. On a manager, the command prints the rule \
             that its firewall lacks. If the port is open, read the log of the daemon").command(Command::NetworkDoctor).on_node(first.name()),
        Some(_) | None => Remedy::advice("read the log of the daemon on these nodes")
            .command(Command::DaemonLog)
            .on_node(first.name()),
    };
    let facts = nodes.iter().map(|(node, error)| match error {
        Some(error) => format!("{}: {error}", node.name()),
        None => format!("{}: its heartbeats announce no report", node.name()),
    });
    let names = name_some(names(view, nodes.iter().map(|(node, _)| &node.id)));
    let cause = format!(
        "there is no report from {names}, so that problems of tasks, networks and disks may go unnoticed"
    );
    let detected = Detected::new(Kind::NodeUnreported, Severity::Warning, Object::cluster(), cause, remedy);
    Some(
        detected
            .evidence(facts)
            .related(nodes.iter().map(|(node, _)| Object::node(node)))
            .delay(validity(view)),
    )
}

/// Returns the problem of a manager whose overload keeps silent nodes ready.
pub(crate) fn excused(view: &View, manager: NodeId, silent: &[NodeId]) -> Option<Detected> {
    let manager = view.node(manager)?;
    let names = name_some(names(view, silent.iter()));
    let cause =
        format!("{} is overloaded, which delays the failover of silent nodes: {names}", manager.name());
    let remedy = Remedy::advice("give the manager more CPU time or memory, or move its tasks to other nodes");
    let detected =
        Detected::new(Kind::ManagerOverloaded, Severity::Warning, Object::node(manager), cause, remedy);
    let related = silent.iter().filter_map(|id| Some(Object::node(view.node(*id)?)));
    Some(detected.related(related).delay(validity(view)))
}

pub(crate) fn names<'a>(
    view: &View,
    nodes: impl Iterator<Item = &'a NodeId>,
) -> impl Iterator<Item = String> {
    nodes.filter_map(|id| Some(view.node(*id)?.name()))
}
