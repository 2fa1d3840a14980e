//! Overloaded replicas: their health check times out while they answer requests.
//!
//! Stopping one would pass its load to the others. So a successor starts in its slot, and the replica stops once that has
//! served with a passing check for the monitoring period. If the replica recovers first, `rollout` stops the successor, like any
//! second task of a slot. Where no successor can run, the replica stays.

use std::sync::Arc;
use std::time::Duration;

use model::{EndpointPhase, FailureAction, Task, TaskState, UpdatePolicy, UpdateState};

use crate::eviction::SCHEDULING_TIMEOUT;
use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey};
use crate::{restart, rollout};

/// The age that the newest task of a slot needs before a successor is tried, so that lasting overload causes few starts.
const BACKOFF: Duration = Duration::from_secs(60);
/// The fraction of the slots that may have a successor at a time; at least one may.
const REPLACED_FRACTION: usize = 4;
/// The interval at which the decision is repeated. Room on a node causes no pass for this service.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Advances the replacements of overloaded replicas, and begins another one.
pub(crate) fn plan(service_plan: &mut ServicePlan<'_, '_>) {
    if !has_failed_check(service_plan) {
        return;
    }
    let slots = service_plan.slots.iter().filter_map(|(_, slot)| replacement(service_plan, slot));
    let stopped: Vec<Arc<Task>> =
        slots.filter_map(|(old, new)| task_to_stop(service_plan, old, new)).cloned().collect();
    for task in stopped {
        service_plan.stop(&task);
    }
    if let Some(old) = next_replica(service_plan) {
        begin(service_plan, &old);
    }
    service_plan.wake_at(service_plan.env.now.plus(POLL_INTERVAL));
}

/// Returns `true` if a task in the planned slots runs with a failed health check.
pub(crate) fn has_failed_check(service_plan: &ServicePlan<'_, '_>) -> bool {
    service_plan
        .slots
        .iter()
        .flat_map(|(_, slot)| slot.desired_tasks())
        .any(|task| task.status.check_failure.is_some())
}

/// Returns `true` while all running tasks of an update are overloaded. The new version may be the cause, so it is not proven.
pub(crate) fn blocks_update(service_plan: &ServicePlan<'_, '_>, config: &UpdatePolicy) -> bool {
    let ServicePlan { service, slots, .. } = service_plan;
    let tasks = slots.iter().flat_map(|(_, slot)| slot.desired_tasks());
    let mut new =
        tasks.filter(|task| task.spec_version == service.spec_version && task.is_ready()).peekable();
    config.failure_action != FailureAction::Continue
        && service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Updating)
        && new.peek().is_some()
        && new.all(|task| task.is_overloaded())
}

/// Returns the replica of a slot whose check has failed, and its successor. Evictions and moves take precedence.
pub(crate) fn replacement<'a>(
    service_plan: &ServicePlan<'_, '_>,
    slot: &'a Slot,
) -> Option<(&'a Arc<Task>, &'a Arc<Task>)> {
    let mut tasks = slot.desired_tasks();
    let (Some(new), Some(old), None) = (tasks.next(), tasks.next(), tasks.next()) else { return None };
    let is_replacement = old.status.check_failure.is_some()
        && old.spec_version == new.spec_version
        && [old, new].iter().all(|task| !service_plan.evictions.contains_key(&task.id))
        && service_plan.service.moves().iter().all(|task_move| task_move.slot != old.slot);
    is_replacement.then_some((old, new))
}

/// Returns the task whose stop ends a replacement. While both are overloaded, both are needed.
fn task_to_stop<'a>(
    service_plan: &ServicePlan<'_, '_>,
    old: &'a Arc<Task>,
    new: &'a Arc<Task>,
) -> Option<&'a Arc<Task>> {
    let ServicePlan { service, env, .. } = service_plan;
    let has_no_room = new.node.is_none() && new.meta.created_at.plus(SCHEDULING_TIMEOUT) <= env.now;
    if has_no_room || new.spec_version != service.spec_version {
        return Some(new);
    }
    let trusted_at = new.meta.updated_at.plus(service.rollout_policy().monitor);
    let has_taken_over = new.endpoint_phase() == EndpointPhase::Serving
        && new.status.check_failure.is_none()
        && trusted_at <= env.now
        && !env.is_stale(new, trusted_at);
    has_taken_over.then_some(old)
}

/// Returns the replica that gets a successor now: the one whose slot has had no new task for the longest time.
fn next_replica(service_plan: &ServicePlan<'_, '_>) -> Option<Arc<Task>> {
    let (view, service, now) = (service_plan.view(), &service_plan.service, service_plan.env.now);
    if !can_add_task(service_plan) {
        return None;
    }
    let candidates = service_plan.slots.iter().filter_map(|(_, slot)| {
        let (old, changed_at) = (slot.desired_tasks().next()?, slot.newest()?.meta.created_at);
        let is_due = old.is_overloaded()
            && old.spec_version == service.spec_version
            && !is_changing(slot)
            && changed_at.plus(BACKOFF) <= now
            && restart::can_restart(view, slot, old);
        is_due.then_some((changed_at, old))
    });
    let (_, old) = candidates.min_by_key(|(changed_at, _)| *changed_at)?;
    let has_room = scheduler::refusals(view, old.template_id(), old.slot, now).len() < view.node_count();
    has_room.then(|| Arc::clone(old))
}

/// Returns `true` if a replica of the service may run twice, and few of its slots change.
fn can_add_task(service_plan: &ServicePlan<'_, '_>) -> bool {
    let ServicePlan { service, slots, evictions, .. } = service_plan;
    let view = service_plan.view();
    let changing_count = slots.iter().filter(|(_, slot)| is_changing(slot)).count();
    view.template(service.template_id()).is_some_and(|spec| spec.is_stateless())
        // Clients of a host port would not follow it to another node.
        && service.spec.endpoint.host_ports().next().is_none()
        && !rollout::is_singleton(service)
        && !service.is_rolling_out()
        && service.running_rebalance().is_none()
        && evictions.is_empty()
        && changing_count < (slots.iter().count() / REPLACED_FRACTION).max(1)
}

fn is_changing(slot: &Slot) -> bool {
    slot.desired_tasks().count() > 1 || slot.desired_tasks().any(|task| !task.is_ready())
}

/// Creates a successor. It removes earlier ones, whose failures would add up to restart attempts of the slot.
fn begin(service_plan: &mut ServicePlan<'_, '_>, old: &Task) {
    let key = SlotKey::Slot(old.slot);
    let tasks = service_plan.slots.get(key).into_iter().flat_map(Slot::tasks);
    let earlier: Vec<Arc<Task>> = tasks.take_while(|task| task.id != old.id).cloned().collect();
    service_plan.create(key, TaskState::Running);
    for task in earlier {
        service_plan.slots.remove_task(service_plan.draft, &task);
    }
}
