//! The computation of the list; pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consensus::Member;
use diagnosis::{Engine, Input, is_under_maintenance};
use model::{Node, NodeId, NodeState, Role, Timestamp};
use problem::{Detected, Kind, ObjectKind, Problem, ProblemList, milliseconds, name_some};
use store::View;

use crate::detectors::{manager, node};
use crate::reports::Coverage;
use crate::tracker::Tracker;
use crate::{limits, silence};

/// All that the leader knows at one time.
pub(crate) struct Observation {
    pub view: View,
    pub nodes: Coverage,
    pub traffic: diagnosis::Traffic,
    /// The silent nodes that stay ready, by overloaded manager.
    pub excused_nodes: BTreeMap<NodeId, Vec<NodeId>>,
    pub members: Arc<[Member]>,
    pub delivery_problem: Option<Detected>,
    pub now: Timestamp,
    /// The time since the election.
    pub elapsed: Duration,
}

/// Runs the engine, and returns the problems that are open then.
pub(crate) fn evaluate(engine: &mut Engine, tracker: &mut Tracker, observation: &Observation) -> ProblemList {
    let Observation { view, nodes, traffic, excused_nodes, members, delivery_problem, now, elapsed } =
        observation;
    let managers = manager::entries(view, members);
    let silent: BTreeSet<NodeId> = excused_nodes.values().flatten().copied().collect();
    let detected = engine
        .problems(&Input { traffic, ..Input::new(view, &nodes.reports, *now) })
        .into_iter()
        .chain(manager::unreachable(view, &nodes.reports, &managers, &silent))
        .chain(excused_nodes.iter().filter_map(|(id, silent)| node::excused(view, *id, silent)))
        .chain(node::unreported(view, nodes, &silent))
        .chain(delivery_problem.clone());
    tracker.update(
        detected.map(limits::shorten),
        |problem, reporters| observation.is_unknown(problem, reporters),
        *now,
        *elapsed,
    );
    let open = tracker.open();
    let problems = limits::first(&open);
    let omitted = open.len() - problems.len();
    let incomplete = if omitted > 0 {
        format!("it has no room for {omitted} more")
    } else if nodes.missing.is_empty() || problems.iter().any(|problem| problem.is(Kind::NodeUnreported)) {
        String::new()
    } else {
        format!("there is no report yet from {}", name_some(node::names(view, nodes.missing.keys())))
    };
    let (problems, silenced) = silence::split(view, problems, milliseconds(*now));
    ProblemList {
        problems,
        silenced,
        omitted,
        incomplete,
        managers,
        last_backup: observation.last_backup(),
        ..ProblemList::default()
    }
}

impl Observation {
    /// Returns `true` if a report that has shown the problem is missing.
    fn is_unknown(&self, problem: &Problem, reporters: &[NodeId]) -> bool {
        let Self { view, nodes, .. } = self;
        let is_removed = problem.object.kind == ObjectKind::Service
            && problem.object.id.parse().is_ok_and(|id| view.service(id).is_none());
        !is_removed
            && reporters.iter().filter_map(|id| view.node(*id)).any(|node| {
                nodes.missing.contains_key(&node.id)
                    || nodes.reports.get(&node.id).is_some_and(|report| report.host.is_starting)
                    || (node.status.state == NodeState::Down && keeps_while_down(node, problem))
            })
    }

    fn last_backup(&self) -> Option<i64> {
        let managers = self.view.managers().filter(|node| node.role == Role::Manager);
        let files =
            managers.filter_map(|node| self.nodes.reports.get(&node.id)?.host.backups.as_ref()?.newest);
        let saved = self.view.backup_record(&model::BackupSubject::State).and_then(|it| it.newest.as_ref());
        files.chain(saved.map(|it| milliseconds(it.instant))).max()
    }
}

/// Returns `true` if a problem that a node has reported is one of its host, and still matters. Its tasks are replaced.
fn keeps_while_down(node: &Node, problem: &Problem) -> bool {
    !is_under_maintenance(node)
        && match problem.is(Kind::BackupFailing) {
            true => node.role == Role::Manager,
            false => problem.is(Kind::FirewallDrop) || problem.object.id == node.id.to_string(),
        }
}

#[cfg(test)]
mod tests;
