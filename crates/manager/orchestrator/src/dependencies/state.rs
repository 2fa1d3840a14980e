//! The state of a service, as those that depend on it see it.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    BlockReason, Condition, Mode, RevisionAction, Service, StopCause, Task, TaskState, Timestamp, UpdateState,
};
use store::View;

use crate::scope::Scope;
use crate::slots::{Slot, Slots};
use crate::{restart, rollout};

/// Returns the reason why the latest change of a service has not succeeded.
pub(super) fn unfinished_change(view: &View, service: &Service) -> Option<BlockReason> {
    if service.has_pending_update() {
        return Some(BlockReason::NotUpdated);
    }
    if service.spec.mode.is_job() {
        return job_rolled_back_at(view, service).map(|_| BlockReason::RolledBack);
    }
    match service.update_status.as_ref().map(|status| status.state) {
        Some(UpdateState::Updating) => Some(BlockReason::NotUpdated),
        Some(UpdateState::Paused) => Some(BlockReason::Paused),
        Some(UpdateState::RollbackStarted | UpdateState::RollbackPaused | UpdateState::RollbackCompleted) => {
            Some(BlockReason::RolledBack)
        }
        Some(UpdateState::Completed) => None,
        None => rollout::has_unfinished_update(view, service).then_some(BlockReason::NotUpdated),
    }
}

/// Returns the reason why the current version of a service does not satisfy a condition.
pub(super) fn unmet_condition(view: &View, service: &Service, condition: Condition) -> Option<BlockReason> {
    (!is_satisfied(view, service, condition)).then(|| match condition {
        _ if has_failed(view, service, condition) => BlockReason::Failed,
        Condition::Started => BlockReason::NotStarted,
        Condition::Healthy => BlockReason::NotHealthy,
        Condition::Completed => BlockReason::NotCompleted,
    })
}

/// Returns the time of the latest update or rollback of a service, or else of its creation.
pub(super) fn changed_at(view: &View, service: &Service) -> Timestamp {
    let written = view.template(service.requested_template_id()).map(|template| template.meta.created_at);
    let started = service.update_status.as_ref().and_then(|status| status.started_at);
    written.max(started).max(job_rolled_back_at(view, service)).unwrap_or(service.meta.created_at)
}

/// Jobs have no update status, so only their revisions show a rollback.
fn job_rolled_back_at(view: &View, service: &Service) -> Option<Timestamp> {
    let revision = view.latest_revision(service.id).filter(|_| service.spec.mode.is_job())?;
    (revision.action == RevisionAction::Rollback).then_some(revision.at)
}

/// Returns `true` if the restart policy has given up so many slots that the condition cannot be met. A task on a node
/// that is down has not failed until it is abandoned: it may still complete.
pub(crate) fn has_failed(view: &View, service: &Service, condition: Condition) -> bool {
    let slots = Slots::of(view, service, Scope::All);
    let given_up = slots.iter().filter(|(_, slot)| is_given_up(view, service, slot)).count();
    given_up > 0 && (condition == Condition::Completed || given_up == slots.iter().count())
}

/// Returns `true` if the last task of a slot has ended without completing, and is not replaced.
pub(crate) fn is_given_up(view: &View, service: &Service, slot: &Slot) -> bool {
    !(service.spec.mode.is_job() && slot.has_completed())
        && slot.newest().is_some_and(|task| {
            task.spec_version == service.spec_version
                && !task.is_live()
                && (task.status.state.is_terminal()
                    || !task.may_be_running()
                    || task.is_stopped_for(StopCause::Abandoned))
                && task.status.state != TaskState::Complete
                && !restart::can_restart(view, slot, task)
        })
}

/// Returns the number of tasks that a service needs at least.
pub(super) fn desired_count(service: &Service) -> u64 {
    match service.spec.mode {
        Mode::Replicated { replicas } => replicas,
        Mode::ReplicatedJob { total_completions, .. } => total_completions,
        Mode::Global | Mode::GlobalJob => 1,
    }
}

/// Returns `true` if a dependency satisfies the condition. One task is sufficient, so that a node that is down or
/// full does not delay the start of other services.
fn is_satisfied(view: &View, service: &Service, condition: Condition) -> bool {
    let desired_count = desired_count(service);
    // A service without replicas satisfies every condition, as in Compose.
    if desired_count == 0 {
        return true;
    }
    let at_least = |state| {
        let has_reached_state = |task: &Arc<Task>| {
            task.is_live() && task.status.state >= state || task.status.state == TaskState::Complete
        };
        view.tasks_of_service(service.id)
            .filter(|task| task.spec_version == service.spec_version)
            .any(has_reached_state)
    };
    match condition {
        Condition::Started => at_least(TaskState::Starting),
        Condition::Healthy => at_least(TaskState::Running),
        Condition::Completed => is_complete(view, service, desired_count),
    }
}

/// Returns `true` if the current version of a job has completed in as many slots as required, and in each slot in
/// which it was tried.
fn is_complete(view: &View, service: &Service, desired_count: u64) -> bool {
    let key = |task: &Task| {
        (task.slot, task.node.filter(|_| matches!(service.spec.mode, Mode::Global | Mode::GlobalJob)))
    };
    let is_current = |task: &&Arc<Task>| {
        task.spec_version == service.spec_version && task.desired_state < TaskState::Remove
    };
    let tasks = || view.tasks_of_service(service.id).filter(is_current);
    let done: BTreeSet<_> =
        tasks().filter(|task| task.status.state == TaskState::Complete).map(|task| key(task)).collect();
    let mut open = tasks().filter(|task| {
        task.is_live() || task.status.state.is_unrequested_end() || task.is_stopped_for(StopCause::Abandoned)
    });
    done.len() as u64 >= desired_count && open.all(|task| done.contains(&key(task)))
}
