//! The scheduler: assigns a node to each pending task, or the reason why there is none.
//!
//! * [`plan`]: schedules pending tasks; those of one service and spec version are scheduled as a group.
//! * [`refusals`]: returns the reason why each node refuses further tasks, and a possible remedy.
//!
//! Nodes are selected by a list of filters. Among the remaining ones, tasks are spread: the next task goes to the
//! node with the fewest recent failures of the spec, then with the fewest tasks of the service, then with the fewest
//! tasks in total. The scheduler never moves an assigned task, and it uses reservations, not the measured load of
//! nodes. It shuts a task down only if that task is in the way of its own replacement.

mod candidate;
mod filter;
mod group;
mod history;
mod named_resources;
mod node_set;
mod preemption;
mod refusal;
mod request;
mod spread;

use std::sync::Arc;

use model::{GenericResource, NodeId, Spec, StatusText, Task, TaskState, Timestamp};
use store::{Draft, Env, TaskKey, Touched, View};

use crate::group::TaskGroup;
use crate::named_resources::NamedResources;
use crate::node_set::NodeSet;
pub use crate::refusal::{NodeRefusal, refusals};

/// The message of a task to which a node was assigned, as in Swarm.
const ASSIGNED_MESSAGE: &str = "scheduler assigned task to node";
/// The message of a task whose preassigned node was confirmed, as in Swarm.
const CONFIRMED_MESSAGE: &str = "scheduler confirmed task can run on preassigned node";

/// Assigns a node to every pending task for which there is one, and writes the reason to all others.
///
/// Change tracking is not needed, since the view has an index of pending tasks.
pub fn plan(draft: &mut Draft, _touched: &Touched, env: &mut Env<'_>) {
    loop {
        schedule(draft, env.now);
        let victims = preemption::victims(draft.view(), env.now);
        if victims.is_empty() {
            return;
        }
        // A task that is shut down no longer counts for the limit of replicas per node, so another round follows.
        let changes: Vec<_> = victims.into_iter().map(|victim| (victim, TaskState::Shutdown)).collect();
        draft.change_tasks(changes, |task, desired| {
            task.desired_state.advance_to(desired);
        });
    }
}

fn schedule(draft: &mut Draft, now: Timestamp) {
    let decisions = decide(draft.view(), now);
    draft.change_tasks(decisions, |task, decision| match decision {
        Decision::Assign { node, generic, message } => {
            task.node = Some(node);
            task.generic = generic.into();
            task.status.state.advance_to(TaskState::Assigned);
            task.status.at = now;
            task.status.message = message;
            task.status.err = StatusText::default();
        }
        Decision::Wait(reason) => task.status.err = reason,
    });
}

/// The decision on a pending task.
enum Decision {
    /// Runs on the node, with these generic resources.
    Assign { node: NodeId, generic: Vec<GenericResource>, message: StatusText },
    /// Keeps waiting, for this reason.
    Wait(StatusText),
}

fn decide(view: &View, now: Timestamp) -> Vec<(TaskKey, Decision)> {
    let pending = view.pending_tasks().filter(|task| task.status.state == TaskState::Pending);
    let pending: Vec<&Arc<Task>> = pending.collect();
    let mut decisions = Vec::with_capacity(pending.len());
    let (assigned_message, confirmed_message) =
        (StatusText::from(ASSIGNED_MESSAGE), StatusText::from(CONFIRMED_MESSAGE));
    let (mut node_set, mut named_resources) = (NodeSet::new(view), NamedResources::default());
    let mut unassigned_groups: Vec<(TaskGroup, Vec<&Arc<Task>>)> = Vec::new();
    for tasks in pending.chunk_by(|a, b| a.spec_id() == b.spec_id()) {
        let Some(spec) = view.spec(tasks[0].spec_id()) else { continue };
        if must_wait(view, spec) {
            continue;
        }
        let group = TaskGroup::new(view, spec, now);
        let (preassigned, tasks): (Vec<_>, Vec<_>) = tasks.iter().partition(|task| task.node.is_some());
        let mut assign = |node, message: &StatusText| {
            let generic = named_resources.assign(view, node, spec);
            Decision::Assign { node, generic, message: message.clone() }
        };
        decisions
            .extend(confirm(&group, &mut node_set, &preassigned, |node| assign(node, &confirmed_message)));
        let assigned = group.assign_nodes(&mut node_set, tasks.len());
        let unassigned = tasks[assigned.len()..].to_vec();
        decisions.extend(
            tasks
                .iter()
                .zip(assigned)
                .map(|(task, node)| (TaskKey::of(task), assign(node, &assigned_message))),
        );
        if !unassigned.is_empty() {
            unassigned_groups.push((group, unassigned));
        }
    }
    // The reasons are computed last, so that they include the tasks assigned in this pass.
    for (group, tasks) in unassigned_groups {
        let reason = StatusText::from(group.summarize(&mut node_set));
        decisions.extend(tasks.into_iter().filter_map(|task| wait_decision(task, reason.clone())));
    }
    decisions
}

/// Returns `true` if the tasks must not be scheduled yet: their service waits for dependencies, and its reservations
/// could prevent these from running.
fn must_wait(view: &View, spec: &Spec) -> bool {
    spec.task.reservations().is_some()
        && view.service(spec.id.service).is_some_and(|service| service.is_awaiting_dependencies)
}

/// Checks whether the preassigned nodes of global services accept their tasks.
fn confirm(
    group: &TaskGroup,
    node_set: &mut NodeSet<'_>,
    tasks: &[&Arc<Task>],
    mut assign: impl FnMut(NodeId) -> Decision,
) -> Vec<(TaskKey, Decision)> {
    if tasks.is_empty() {
        return Vec::new();
    }
    let nodes: Vec<NodeId> = tasks.iter().filter_map(|task| task.node).collect();
    let results = tasks.iter().zip(group.confirm(node_set, &nodes));
    let decision = |(task, result): (&&Arc<Task>, Result<NodeId, String>)| match result {
        Ok(node) => Some((TaskKey::of(task), assign(node))),
        Err(reason) => wait_decision(task, reason.into()),
    };
    results.filter_map(decision).collect()
}

fn wait_decision(task: &Task, reason: StatusText) -> Option<(TaskKey, Decision)> {
    (task.status.err != reason).then(|| (TaskKey::of(task), Decision::Wait(reason)))
}
