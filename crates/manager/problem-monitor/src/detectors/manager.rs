//! The quorum, and managers that take no part in it.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus::Member;
use diagnosis::{REDUNDANCY_PREFIX, redundancy};
use model::{Node, NodeId, NodeState, Role, Timestamp};
use problem::node_report::Reports;
use problem::node_report::network::Traffic;
use problem::{Command, Detected, Kind, ManagerEntry, Object, ProblemList, Remedy, Severity, name_some};
use store::View;

/// The time in which a manager that is off turns out to be down.
const UNREACHABLE_DELAY: Duration = Duration::from_secs(8);
/// The time that a promoted node has to receive the log.
const JOIN_DELAY: Duration = Duration::from_secs(60);

/// Returns the voters, by name.
pub(crate) fn entries(view: &View, members: &[Member]) -> Vec<ManagerEntry> {
    let entry = |member: &Member| ManagerEntry {
        id: member.node_id.clone(),
        name: name(view, member),
        is_reachable: member.is_reachable,
    };
    let mut entries: Vec<_> = members.iter().filter(|member| member.is_voter()).map(entry).collect();
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries
}

/// Returns the name of a member, or its address while this manager has not applied its log.
pub(crate) fn name(view: &View, member: &Member) -> String {
    let node = member.node_id.parse().ok().and_then(|id| view.node(id));
    node.map_or_else(|| member.address.clone(), |node| node.name())
}

/// Returns the list of a manager that has no leader, from the last one of a leader.
pub(crate) fn without_quorum(
    view: &View,
    mut list: ProblemList,
    managers: Vec<ManagerEntry>,
    since: Timestamp,
) -> ProblemList {
    // The leader's count would contradict the present one.
    for problem in &mut list.problems {
        problem.evidence.retain(|fact| !fact.starts_with(REDUNDANCY_PREFIX));
    }
    list.problems.insert(0, diagnosis::with_autolock(view, lost_quorum(&managers)).since(since).problem);
    ProblemList { is_quorum_lost: true, managers, ..list }
}

fn lost_quorum(managers: &[ManagerEntry]) -> Detected {
    let silent: Vec<_> =
        managers.iter().filter(|manager| !manager.is_reachable).map(|manager| &manager.name).collect();
    let mut remedy = Remedy::new(
        "start the other managers, and check the network between them. Only if they are lost for good, \
         force a new cluster on one manager (docs/repair/lost-quorum.md)",
        "a forced new cluster loses the changes that only they have, and is a second cluster if they still run",
    );
    if let Some(first) = silent.first() {
        remedy = remedy.command(Command::StartDaemon).on_node(*first);
    }
    let cause = "this manager has no quorum: containers keep running, but nothing can be changed, and failed tasks are not replaced";
    Detected::new(Kind::QuorumLost, Severity::Critical, Object::cluster(), cause, remedy)
        .evidence([redundancy(managers.iter().map(|manager| manager.is_reachable))])
        .evidence((!silent.is_empty()).then(|| format!("no answer from {}", name_some(silent))))
}

/// Returns the managers that send heartbeats, but do not vote.
pub(crate) fn unreachable(
    view: &View,
    reports: &Reports,
    voters: &[ManagerEntry],
    silent: &BTreeSet<NodeId>,
) -> Vec<Detected> {
    let detect = |node: &Node| {
        let (cause, delay) = match voters.iter().find(|voter| voter.id == node.id.to_string()) {
            Some(voter) if voter.is_reachable => return None,
            Some(_) => {
                ("this manager runs, but the leader cannot replicate the log to it", UNREACHABLE_DELAY)
            }
            None => ("this node is promoted, but has not joined the managers", JOIN_DELAY),
        };
        let text = "let the other managers reach its manager port, 2377/tcp by default. If they do, the node names its error";
        let remedy = Remedy::advice(text).command(Command::Info).on_node(node.name());
        let detected =
            Detected::new(Kind::ManagerUnreachable, Severity::Warning, Object::node(node), cause, remedy);
        Some(detected.evidence([redundancy(voters.iter().map(|voter| voter.is_reachable))]).delay(delay))
    };
    let managers = view
        .managers()
        .filter(|node| node.spec.role == Role::Manager && node.status.state != NodeState::Down)
        .filter(|node| node.status.restart_deadline.is_none() && !silent.contains(&node.id));
    // A drop by the firewall of a node is a problem of its own.
    let is_blocked = |node: &Node| {
        let mut drops = reports.get(&node.id).into_iter().flat_map(|report| &report.network.firewall_drops);
        drops.any(|drop| drop.traffic == Traffic::ManagerPort)
    };
    managers.filter(|node| !is_blocked(node)).filter_map(|node| detect(node)).collect()
}
