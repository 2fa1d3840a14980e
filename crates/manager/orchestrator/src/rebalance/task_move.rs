//! The move of one task: its replacement starts on another node, becomes ready, and is monitored.

use std::sync::Arc;
use std::time::Duration;

use model::{NodeId, Task, TaskId, TaskMove, TaskState};
use store::Env;

use crate::eviction::Reason;
use crate::service_plan::ServicePlan;
use crate::slots::SlotKey;
use crate::{readiness, restart};

/// The time that a replacement has to get its addresses and its place on the node.
const SCHEDULING_TIMEOUT: Duration = Duration::from_secs(10);
/// The time that a replacement has to become ready, including the pull of its image.
const READINESS_TIMEOUT: Duration = Duration::from_secs(600);

/// The state of a move after a pass.
pub(super) enum Outcome {
    Pending,
    Moved,
    /// Scaling, an update or an eviction has taken over the slot.
    Obsolete,
    Failed(String),
}

/// Creates the replacement of a task.
pub(super) fn begin(service_plan: &mut ServicePlan<'_, '_>, old: &Task, to: NodeId) -> Option<TaskMove> {
    let (key, from) = (SlotKey::Slot(old.slot), old.node?);
    service_plan.create(key, TaskState::Running);
    let new = service_plan.slots.preassign(service_plan.draft, key, to)?;
    Some(TaskMove { slot: old.slot, old: old.id, new, from, to, ready_at: None })
}

/// Stops one of the two tasks, unless the move is still pending.
pub(super) fn advance(service_plan: &mut ServicePlan<'_, '_>, task_move: &mut TaskMove) -> Outcome {
    let Some(new) = desired_task(service_plan, task_move.new) else { return Outcome::Obsolete };
    let Some(old) = desired_task(service_plan, task_move.old) else { return Outcome::Obsolete };
    let outcome = assess(service_plan, task_move, &old, &new);
    match outcome {
        Outcome::Pending => {}
        Outcome::Moved => service_plan.stop(&old),
        Outcome::Obsolete | Outcome::Failed(_) => cancel(service_plan, task_move),
    }
    outcome
}

/// Removes the replacement, so that the slot is as it was before the move.
pub(super) fn cancel(service_plan: &mut ServicePlan<'_, '_>, task_move: &TaskMove) {
    if let Some(new) = desired_task(service_plan, task_move.new) {
        service_plan.slots.remove_task(service_plan.draft, &new);
    }
}

fn desired_task(service_plan: &ServicePlan<'_, '_>, id: TaskId) -> Option<Arc<Task>> {
    service_plan.view().task(id).filter(|task| !task.desired_state.is_stop()).cloned()
}

fn assess(
    service_plan: &mut ServicePlan<'_, '_>,
    task_move: &mut TaskMove,
    old: &Task,
    new: &Task,
) -> Outcome {
    let (view, now) = (service_plan.view(), service_plan.env.now);
    if new.status.state.is_terminal() {
        return failure(service_plan, new, "has ended");
    }
    if restart::needs_replacement(view, new) || service_plan.evictions.contains_key(&new.id) {
        return failure(service_plan, new, "has lost its node");
    }
    let is_placed = new.status.state >= TaskState::Assigned;
    if restart::needs_replacement(view, old)
        || service_plan.evictions.get(&old.id) == Some(&Reason::Overcommitted)
    {
        // A replacement that its node has not accepted could wait for that node forever.
        return if is_placed { Outcome::Moved } else { Outcome::Obsolete };
    }
    if new.spec_version != service_plan.service.spec_version {
        return Outcome::Obsolete;
    }
    let slot = service_plan.slots.get(SlotKey::Slot(new.slot));
    let has_started = slot.is_some_and(|slot| readiness::has_started(slot, new));
    task_move.ready_at = has_started.then(|| task_move.ready_at.unwrap_or(now));
    let (deadline, problem) = match task_move.ready_at {
        Some(time) => (time.plus(service_plan.service.rollout_policy().monitor), None),
        None if is_placed => (new.meta.created_at.plus(READINESS_TIMEOUT), Some("did not become ready")),
        None => (new.meta.created_at.plus(SCHEDULING_TIMEOUT), Some("could not be placed")),
    };
    if deadline > now {
        service_plan.wake_at(deadline);
        return Outcome::Pending;
    }
    if problem.is_none() && service_plan.env.is_stale(new, deadline) {
        service_plan.wake_at(now.plus(Env::SILENCE_POLL));
        return Outcome::Pending;
    }
    problem.map_or(Outcome::Moved, |problem| failure(service_plan, new, problem))
}

fn failure(service_plan: &ServicePlan<'_, '_>, new: &Task, problem: &str) -> Outcome {
    let node = new.node.and_then(|node| service_plan.view().node(node));
    let node = node.map_or_else(|| "a removed node".to_owned(), |node| node.name());
    let (name, error) = (&service_plan.service.spec.name, &new.status.err);
    let separator = if error.is_empty() { "" } else { ": " };
    Outcome::Failed(format!(
        "{name}.{} stays, since its replacement on {node} {problem}{separator}{error}",
        new.slot
    ))
}
