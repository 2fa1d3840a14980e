//! Rolling updates: replace the tasks of other versions, a limited number of slots at a time.
//!
//! The progress is derived from the tasks: a slot is updated if its newest tasks have the current version and were
//! created after the start of the update.

mod defaults;
mod failure_check;
mod image;
mod overlap;
mod pace;
mod placement;
mod preparation;
mod progress;
mod stuck_drain;
mod verdict;
mod version;
mod waiting_slots;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{
    FailureAction, Mount, Service, Task, TaskId, TaskState, Timestamp, UpdateOrder, UpdatePolicy,
    UpdateState, UpdateStatus,
};
use store::Env;

use crate::revision::{Event, transition};
use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey};
use crate::{graceful_drain, overload};
pub use defaults::{can_run_twice, update_defaults};
pub(crate) use failure_check::check_failures;
pub use image::{AwaitedImage, Copies, FetchFailure, awaited_image};
pub(crate) use image::{lacks_image_for, must_wait};
use overlap::Overlap;
pub(crate) use overlap::Replacement;
pub(crate) use placement::{is_placement_suspended, services_awaiting_placement};
use progress::UpdateProgress;
pub(crate) use progress::monitor_end;
pub use progress::running_since;
pub(crate) use stuck_drain::is_left_to_update;
pub use verdict::{enforces_verdict, http_frontends, may_call, may_get_verdict, needs_verdict};
pub(crate) use verdict::{frontends, has_request_check, is_check_enabled};
pub(crate) use version::has_taken_over_data;
pub use version::{has_other_project_files, has_unfinished_update};

/// The shortest duration of a rollback for a missing image. The docker client polls every 200 ms, and does not report a
/// rollback that it first sees as completed after its tasks have converged.
const ROLLBACK_DURATION_MIN: Duration = Duration::from_secs(1);

/// Finishes slots whose new task runs, updates further slots within the parallelism limit, and maintains the update
/// status.
pub(crate) fn plan(service_plan: &mut ServicePlan<'_, '_>) {
    let config = service_plan.service.rollout_policy();
    if overload::blocks_update(service_plan, &config) {
        return;
    }
    verdict::request_before_last_stop(service_plan, &config);
    finish(service_plan, &config);
    restore_old_version(service_plan);
    if !is_in_progress(service_plan) {
        update_skipped_slots(service_plan, config.order);
        return;
    }
    // An update that has just started has got its defaults.
    let config = service_plan.service.rollout_policy();
    if must_wait(service_plan) || verdict::awaits_baseline(service_plan.view(), &service_plan.service) {
        return;
    }
    if verdict::await_restarted(service_plan, &config) {
        return;
    }
    if awaits_silent_node(service_plan, &config) {
        service_plan.wake_at(service_plan.env.now.plus(Env::SILENCE_POLL));
        return;
    }
    let delay = batch_delay(service_plan, &config);
    let progress = UpdateProgress::of(service_plan, delay);
    if progress.dirty.is_empty() && progress.replacing == 0 {
        complete(service_plan, &config, &progress);
        update_skipped_slots(service_plan, config.order);
        return;
    }
    if let Some(time) = progress.deadline.into_iter().chain(progress.restart_deadline).min() {
        service_plan.wake_at(time);
    }
    let next_slots = pace::next_slots(service_plan, &config, &progress);
    if next_slots.len() == progress.dirty.len()
        && verdict::await_before_last_batch(service_plan, &config, &progress)
    {
        return;
    }
    let awaiting_placement = placement::tasks_awaiting_placement(service_plan, &next_slots);
    for key in next_slots {
        advance_slot(service_plan, key, config.order, &awaiting_placement);
    }
    if let (false, Some(time)) = (progress.dirty.is_empty(), progress.delay_end) {
        service_plan.wake_at(time);
    }
}

/// Moves a slot to the current version, unless a drain or an eviction has to move its old task first.
fn advance_slot(
    service_plan: &mut ServicePlan<'_, '_>,
    key: SlotKey,
    order: UpdateOrder,
    awaiting_placement: &BTreeSet<TaskId>,
) {
    let old = || service_plan.slots.get(key).into_iter().flat_map(Slot::desired_tasks);
    let is_protected = service_plan.protected_version().is_some();
    let is_moving = |old: &Arc<Task>| {
        service_plan.evictions.contains_key(&old.id)
            && !service_plan.slots.get(key).is_some_and(|slot| stuck_drain::is_stuck(service_plan, slot, old))
    };
    if old()
        .next()
        .is_some_and(|old| graceful_drain::is_held(service_plan.view(), &service_plan.service, old))
        || is_protected && old().any(is_moving)
    {
        return;
    }
    let desired = stop_for_replacement(service_plan, key, order, awaiting_placement);
    let version =
        if is_protected { service_plan.service.spec_version } else { service_plan.version_for(key) };
    service_plan.create_version(key, desired, version);
}

/// Returns `true` if the node of a new task has fallen silent within its monitoring period. This lasts until the node
/// reports again, or is down and loses the task.
fn awaits_silent_node(service_plan: &ServicePlan<'_, '_>, config: &UpdatePolicy) -> bool {
    config.failure_action != FailureAction::Continue
        && service_plan.slots.iter().flat_map(|(_, slot)| slot.desired_tasks()).any(|task| {
            task.spec_version == service_plan.service.spec_version
                && task.status.state == TaskState::Running
                && service_plan.env.is_stale(task, progress::running_since(task).plus(config.monitor))
        })
}

/// Returns the time between the start of a new task and the update of the next slot. Until one task has passed the
/// monitoring period, it is at least that period: a version that crashes soon would otherwise replace all replicas
/// before its first failure.
fn batch_delay(service_plan: &ServicePlan<'_, '_>, config: &UpdatePolicy) -> Duration {
    let mut mounts = service_plan.view().mounts_of(&service_plan.service.spec);
    if config.order == UpdateOrder::StartFirst && !mounts.any(Mount::is_persistent_writable_volume) {
        // Each old task stays for the monitoring period anyway.
        return config.delay;
    }
    let dirty = service_plan.slots.iter().filter(|(_, slot)| progress::is_dirty(slot, &service_plan.service));
    let mut old = dirty.flat_map(|(_, slot)| slot.desired_tasks());
    match is_unproven(service_plan, config) && old.any(|task| task.status.state == TaskState::Running) {
        true => config.delay.max(config.monitor),
        false => config.delay,
    }
}

/// Returns `true` during an update that reacts to failures, until one of its tasks has passed the monitoring period.
fn is_unproven(service_plan: &ServicePlan<'_, '_>, config: &UpdatePolicy) -> bool {
    let (service, now) = (&service_plan.service, service_plan.env.now);
    let mut tasks = service_plan.slots.iter().flat_map(|(_, slot)| slot.desired_tasks());
    config.failure_action != FailureAction::Continue
        && service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Updating)
        && !tasks.any(|task| progress::has_passed_monitor(task, service, config.monitor, now))
}

/// Returns `true` for a service with one replica, the order stop-first and no autoscaling. It may have a scheduler of its
/// own, so neither overload nor scaling from zero runs it twice.
pub(crate) fn is_singleton(service: &Service) -> bool {
    service.spec.replicas() == Some(1)
        && service.spec.autoscale_bounds().is_none()
        && service.rollout_policy().order == UpdateOrder::StopFirst
}

/// Returns `true` while a start-first update is paused. That order promises availability, so a slot that has no task of
/// the old version left is restarted with that version.
pub(crate) fn keeps_old_version(service: &Service) -> bool {
    service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Paused)
        && service.rollout_policy().order == UpdateOrder::StartFirst
}

/// Restarts the old version in the slots of a paused update whose only task has not begun to listen. The old task has
/// stopped there: by the order, for a lock, or to make room. It also does if only a rejected version is left.
fn restore_old_version(service_plan: &mut ServicePlan<'_, '_>) {
    let ServicePlan { service, slots, env, .. } = &*service_plan;
    let is_paused = service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Paused);
    let has_old_version =
        keeps_old_version(service) || is_paused && service_plan.protected_version().is_some();
    if !has_old_version || service.revisions.previous.is_none() {
        return;
    }
    let is_only_rejected = service.is_version_rejected(service.spec_version)
        && service_plan.protected_version().is_some_and(|version| {
            !service_plan
                .view()
                .tasks_of_service(service.id)
                .any(|task| task.spec_version == version && !task.desired_state.is_stop())
        });
    let is_unserved = |slot: &Slot| {
        let is_waiting = |task: &Arc<Task>| {
            task.spec_version == service.spec_version
                && (is_only_rejected || progress::listen_deadline(service, slot, task, env.now).is_some())
        };
        slot.desired_tasks().next().is_some() && slot.desired_tasks().all(is_waiting)
    };
    let unserved: Vec<SlotKey> =
        slots.iter().filter(|(_, slot)| is_unserved(slot)).map(|(key, _)| key).collect();
    for key in unserved {
        update_slot(service_plan, key, UpdateOrder::StopFirst);
    }
}

/// Returns `true` if a new update has to start. A resumed one does even if it has reached all slots.
pub(crate) fn needs_update(service_plan: &ServicePlan<'_, '_>) -> bool {
    let mut slots = service_plan.slots.iter();
    if service_plan.service.update_status.is_some() {
        return image::has_arrived_late(service_plan);
    }
    service_plan.service.follows_unfinished_update()
        || slots.any(|(_, slot)| progress::is_dirty(slot, &service_plan.service))
}

/// Starts an update for [unmet constraints](placement::has_unmet_constraints). Call it before their tasks are evicted.
pub(crate) fn start_for_constraints(service_plan: &mut ServicePlan<'_, '_>) {
    if service_plan.service.update_status.is_none() && placement::has_unmet_constraints(service_plan) {
        start(service_plan);
    }
}

/// Returns `true` if an update is in progress; starts one if there are dirty slots.
fn is_in_progress(service_plan: &mut ServicePlan<'_, '_>) -> bool {
    if needs_update(service_plan) {
        start(service_plan);
    }
    service_plan.service.has_update_in_progress()
}

/// Starts an update that has no task to replace, so that the first tasks of its version are monitored. Call it before
/// these are created. The first start of a service that replaces another is such an update too.
pub(crate) fn start_from_zero(service_plan: &mut ServicePlan<'_, '_>) {
    let Service { id, spec_version, revisions, update_status, .. } = &*service_plan.service;
    let is_history = |task: &Arc<Task>| {
        task.spec_version != *spec_version
            && (task.desired_state.is_stop() || task.status.state.is_terminal())
    };
    let has_earlier_version =
        revisions.previous.as_ref().is_some_and(|previous| previous.version != *spec_version);
    if update_status.is_none()
        && service_plan.view().tasks_of_service(*id).all(is_history)
        && (has_earlier_version || service_plan.view().replaced_service(&service_plan.service).is_some())
    {
        start(service_plan);
    }
}

fn start(service_plan: &mut ServicePlan<'_, '_>) {
    let (state, message) = (UpdateState::Updating, "update in progress".into());
    let started_at = Some(service_plan.env.now);
    set_status(
        service_plan,
        UpdateStatus { state, started_at, completed_at: None, message, image_error: None, defaults: None },
    );
}

/// Updates slots that a finished update skipped because they had no room, or their nodes were unavailable. All are
/// updated at once, as in Swarm.
fn update_skipped_slots(service_plan: &mut ServicePlan<'_, '_>, order: UpdateOrder) {
    let state = service_plan.service.update_status.as_ref().map(|status| status.state);
    if !state.is_some_and(UpdateState::is_completed) {
        return;
    }
    let slots = service_plan.slots.iter().filter(|(_, slot)| progress::is_dirty(slot, &service_plan.service));
    let dirty: Vec<SlotKey> = slots.map(|(key, _)| key).collect();
    if !dirty.is_empty() && must_wait(service_plan) {
        return;
    }
    for key in dirty {
        waiting_slots::update(service_plan, key, order);
    }
}

/// Shuts down the other tasks of slots that have a task of the current version which can stay. With the start-first
/// order, they stop after their [overlap](overlap::remaining) with that task.
fn finish(service_plan: &mut ServicePlan<'_, '_>, config: &UpdatePolicy) {
    let mut outdated: Vec<Arc<Task>> = Vec::new();
    let mut next_end: Option<Timestamp> = None;
    let protected = service_plan.protected_version();
    let awaiting_placement = placement::tasks_still_awaiting_placement(service_plan);
    for (_, slot) in service_plan.slots.iter() {
        // A slot that moves with the protected version, or with its only one, keeps that one.
        let Some(newest) = slot.desired_tasks().next().map(|task| task.spec_version) else { continue };
        let is_kept =
            protected == Some(newest) || slot.desired_tasks().all(|task| task.spec_version == newest);
        let version = if is_kept { newest } else { service_plan.service.spec_version };
        let is_current = |task: &&Arc<Task>| {
            task.spec_version == version && !service_plan.evictions.contains_key(&task.id)
        };
        let Some(current) = most_advanced(slot.desired_tasks().filter(is_current)) else { continue };
        if service_plan.service.moves().iter().any(|task_move| task_move.slot == current.slot)
            || overload::replacement(service_plan, slot).is_some()
        {
            continue;
        }
        for task in slot
            .desired_tasks()
            .filter(|task| task.id != current.id && !awaiting_placement.contains(&task.id))
        {
            match overlap::remaining(service_plan, config, slot, Replacement { old: task, new: current }) {
                Overlap::Open => {}
                Overlap::Until(time) => next_end = Some(next_end.map_or(time, |earlier| earlier.min(time))),
                Overlap::Over => outdated.push(Arc::clone(task)),
            }
        }
    }
    if let Some(time) = next_end {
        service_plan.wake_at(time);
    }
    if outdated.iter().any(|task| task.spec_version != service_plan.service.spec_version) {
        verdict::repeat_for_kept_connections(service_plan);
    }
    for task in outdated {
        service_plan.stop(&task);
    }
}

/// Returns the task with the most advanced state among those that have not ended, and of equal ones the oldest.
pub(crate) fn most_advanced<'a>(newest_first: impl Iterator<Item = &'a Arc<Task>>) -> Option<&'a Arc<Task>> {
    newest_first.filter(|task| !task.status.state.is_terminal()).max_by_key(|task| task.status.state)
}

/// Replaces the tasks of a slot by one of the [version for it](ServicePlan::version_for).
pub(crate) fn update_slot(service_plan: &mut ServicePlan<'_, '_>, key: SlotKey, order: UpdateOrder) {
    let awaiting_placement = placement::tasks_awaiting_placement(service_plan, &[key]);
    let desired = stop_for_replacement(service_plan, key, order, &awaiting_placement);
    service_plan.create(key, desired);
}

/// Stops the tasks of a slot that do not wait for their replacement, and returns the desired state of that.
/// A task that [awaits placement](placement::tasks_awaiting_placement) or [preparation] waits whatever the order.
fn stop_for_replacement(
    service_plan: &mut ServicePlan<'_, '_>,
    key: SlotKey,
    order: UpdateOrder,
    awaiting_placement: &BTreeSet<TaskId>,
) -> TaskState {
    let protected = service_plan.protected_version();
    let primary = service_plan.slots.get(key).and_then(|slot| most_advanced(slot.primary_tasks(protected)));
    let old: Vec<_> =
        service_plan.slots.get(key).into_iter().flat_map(Slot::desired_tasks).cloned().collect();
    let stops_first =
        order == UpdateOrder::StopFirst || primary.is_some_and(|task| blocks_successor(service_plan, task));
    let desired = if stops_first { TaskState::Ready } else { TaskState::Running };
    // At most one old task continues to run. Others are left from an update that was replaced by this one.
    let waits =
        |task: &Task| awaiting_placement.contains(&task.id) || preparation::is_awaited_by(service_plan, task);
    let kept_task = primary.filter(|task| !stops_first || waits(task)).map(|task| task.id);
    for task in old.iter().filter(|task| Some(task.id) != kept_task) {
        service_plan.stop(task);
    }
    desired
}

/// Returns `true` if no successor can start on the data of a task while that runs.
fn blocks_successor(service_plan: &ServicePlan<'_, '_>, task: &Task) -> bool {
    let (view, spec) = (service_plan.view(), &service_plan.service.spec);
    let stays = !service_plan.evictions.contains_key(&task.id);
    view.is_exclusive_server(task) || stays && crate::inheritance::blocks_successor(spec, task)
}

/// Returns `true` if a prepared task must not start yet, since it replaces one that has [awaited placement](placement::tasks_awaiting_placement).
pub(crate) fn awaits_stop(
    service_plan: &ServicePlan<'_, '_>,
    Replacement { old, new }: Replacement<'_>,
) -> bool {
    let is_replaced = old.spec_version != new.spec_version || service_plan.evictions.contains_key(&old.id);
    let stops_first = || {
        service_plan.service.rollout_policy().order == UpdateOrder::StopFirst
            || blocks_successor(service_plan, old)
    };
    old.id != new.id
        && old.is_live()
        && new.desired_state < TaskState::Running
        && is_replaced
        && !graceful_drain::starts_first(service_plan.view(), old)
        && stops_first()
}

/// Completes the update once the last tasks have passed the monitoring period.
fn complete(service_plan: &mut ServicePlan<'_, '_>, config: &UpdatePolicy, progress: &UpdateProgress) {
    if verdict::await_result(service_plan, config, progress.last_outcome) {
        return;
    }
    let now = service_plan.env.now;
    let watched_until = match config.failure_action {
        FailureAction::Continue => None,
        FailureAction::Pause | FailureAction::Rollback => {
            progress.last_outcome.map(|outcome| outcome.plus(progress::final_monitor(config)))
        }
    };
    // No failed task shows the cause of a rollback for a missing image.
    let missing_image = service_plan.service.update_status.as_ref().and_then(|status| {
        let reason = status.image_error.as_ref()?;
        let end = status.started_at?.plus(ROLLBACK_DURATION_MIN);
        Some((format!(": {reason}"), end))
    });
    let (detail, shown_until) = missing_image.unzip();
    if let Some(time) = watched_until.max(shown_until).filter(|time| *time > now) {
        service_plan.wake_at(time);
        return;
    }
    set_completed(service_plan, &detail.unwrap_or_default());
}

/// Ends the update or rollback; `detail` is appended to the message.
fn set_completed(service_plan: &mut ServicePlan<'_, '_>, detail: &str) {
    let Some(status) = service_plan.service.update_status.clone() else { return };
    let (state, message) = match status.state {
        UpdateState::RollbackStarted => (UpdateState::RollbackCompleted, "rollback completed"),
        UpdateState::Updating
        | UpdateState::Paused
        | UpdateState::Completed
        | UpdateState::RollbackPaused
        | UpdateState::RollbackCompleted => (UpdateState::Completed, "update completed"),
    };
    let (message, now) = (format!("{message}{detail}"), service_plan.env.now);
    set_status(service_plan, UpdateStatus { state, completed_at: Some(now), message, ..status });
}

/// Completes the update of a global service that has no tasks because no node is eligible. Clients wait either for
/// tasks or for this status.
pub(crate) fn complete_without_tasks(service_plan: &mut ServicePlan<'_, '_>) {
    let service = &service_plan.service;
    let is_awaited = service.revisions.previous.is_some() && service.update_status.is_none();
    // Tasks on paused nodes are not among the slots, and need a rolling update later.
    if is_awaited
        && service_plan.slots.iter().next().is_none()
        && !service_plan.view().tasks_of_service(service.id).any(|task| task.is_live())
    {
        let (now, message) = (Some(service_plan.env.now), "update completed: no node is eligible".into());
        let status = UpdateStatus {
            state: UpdateState::Completed,
            started_at: now,
            completed_at: now,
            message,
            image_error: None,
            defaults: None,
        };
        set_status(service_plan, status);
    }
}

fn set_status(service_plan: &mut ServicePlan<'_, '_>, status: UpdateStatus) {
    let next =
        transition(service_plan.view(), &service_plan.service, Event::Progress(status), service_plan.env.now);
    service_plan.service = Arc::new(next);
    service_plan.draft.put(Arc::clone(&service_plan.service));
}
