//! Reaction to failed updates: pauses them or rolls them back.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{
    FailureAction, Meta, RestartCondition, Service, ServiceSpec, SpecVersion, Task, TaskSpec, TaskState,
    TaskTemplate, TaskTemplateId, Timestamp, UpdatePolicy, UpdateState, UpdateStatus,
};

use super::progress::{self, UpdateProgress};
use super::{image, is_singleton, is_unproven, placement, set_completed, set_status, start};
use crate::service_plan::ServicePlan;
use crate::slots::Slots;
use crate::{AutomaticRollback, readiness, restart};

/// Applies the failure action of an update whose tasks or requests have failed, or whose image no node can get.
pub(crate) fn check_failures(service_plan: &mut ServicePlan<'_, '_>) {
    // A resumed update may have failed already, and then must not replace another replica first.
    if service_plan.service.update_status.is_none() && service_plan.service.follows_unfinished_update() {
        start(service_plan);
    }
    check_tasks(service_plan);
    check_requests(service_plan);
    check_images(service_plan);
    check_placement(service_plan);
}

fn check_placement(service_plan: &mut ServicePlan<'_, '_>) {
    if placement::excludes_all_nodes(service_plan) {
        start(service_plan);
        fail(service_plan, "because no available node meets the constraints");
    }
    // Restarts need the earlier placement.
    if placement::is_placement_suspended(&service_plan.service)
        && let Some((earlier, version)) = service_plan.service.automatic_rollback_target()
        && version == service_plan.service.spec_version
    {
        restore_placement(service_plan, &earlier);
    }
}

fn check_requests(service_plan: &mut ServicePlan<'_, '_>) {
    let Some(verdict) = service_plan.service.current_verdict().copied() else { return };
    if verdict.fails_update && service_plan.service.is_updating() {
        let counts = verdict.new.compared_with(verdict.old);
        fail(service_plan, &format!("because the new version answers worse: {counts}"));
    }
}

/// Treats an image that no node can get like the failure of all new tasks.
fn check_images(service_plan: &mut ServicePlan<'_, '_>) {
    if service_plan.service.update_status.as_ref().is_some_and(|status| !status.state.is_in_progress()) {
        return;
    }
    let awaited = image::awaited_image(service_plan.view(), &service_plan.service);
    let Some(reason) = awaited.and_then(|image| Some(image.failure?.describe(&image.name))) else { return };
    if service_plan.service.update_status.is_none() {
        start(service_plan);
    }
    if image::ignores_failures(&service_plan.service) {
        set_completed(service_plan, &format!(", but the old tasks still run because {reason}"));
    } else {
        fail(service_plan, &format!("because {reason}"));
    }
    if let Some(status) = service_plan.service.update_status.clone() {
        set_status(service_plan, UpdateStatus { image_error: Some(reason), ..status });
    }
    let ServicePlan { service, slots, .. } = &*service_plan;
    if slots.iter().any(|(_, slot)| progress::is_dirty(slot, service)) {
        // The image of a rollback may be missing too.
        check_images(service_plan);
    }
}

/// Pauses the update or rolls it back if the ratio of slots with failed new tasks exceeds the limit. Tasks have failed
/// if they [ended unrequested](failed), or are [overdue].
fn check_tasks(service_plan: &mut ServicePlan<'_, '_>) {
    let Some(status) = &service_plan.service.update_status else { return };
    let config = service_plan.service.rollout_policy();
    if !status.state.is_in_progress() || config.failure_action == FailureAction::Continue {
        return;
    }
    let mut failed = failed(service_plan, config.monitor);
    failed.retain(|task| !is_expected_end(service_plan, task));
    failed.extend(overdue(&service_plan.service, &service_plan.slots, service_plan.env.now));
    failed.extend(overtaken_by_scaling(service_plan, &config));
    failed.extend(placement::successors_of_lost_replicas(service_plan));
    let Some(last) = failed.last() else { return };
    let progress = UpdateProgress::of(service_plan, config.delay);
    let slot_count = progress.updated + progress.dirty.len();
    let failed_slots: BTreeSet<_> = failed.iter().map(|task| service_plan.slots.key_of(task)).collect();
    if failed_slots.len() as f64 <= f64::from(config.max_failure_ratio) * slot_count as f64 {
        return;
    }
    let due_to = if last.is_awaiting_ports() {
        let detail = if readiness::awaits_port_on_loopback(last) {
            ", except on a loopback address".to_owned()
        } else {
            readiness::unmoved_port(last)
                .map(|port| format!(", but still on port {port}"))
                .unwrap_or_default()
        };
        format!("because task {} does not listen on {}{detail}", last.id, last.awaited_ports())
    } else if last.is_unschedulable() {
        format!("because task {} cannot be placed: {}", last.id, last.status.err)
    } else {
        format!("due to failure or early termination of task {}", last.id)
    };
    fail(service_plan, &due_to);
}

/// Pauses the update or rollback in progress, or rolls the update back.
fn fail(service_plan: &mut ServicePlan<'_, '_>, due_to: &str) {
    let Some(status) = service_plan.service.update_status.clone() else { return };
    let config = service_plan.service.rollout_policy();
    if status.state == UpdateState::RollbackStarted {
        let message = format!("rollback paused {due_to}");
        set_status(
            service_plan,
            UpdateStatus { state: UpdateState::RollbackPaused, message, image_error: None, ..status },
        );
    } else if config.failure_action == FailureAction::Rollback
        && let Some((earlier, _)) = service_plan.service.automatic_rollback_target()
    {
        let AutomaticRollback { is_refused, note, specs } =
            AutomaticRollback::of_service(service_plan.view(), &service_plan.service, earlier);
        if let Some(spec) = specs.values().flatten().next().filter(|_| !is_refused) {
            roll_back(service_plan, spec, format!("update rolled back {due_to}{note}"));
        } else {
            let message = format!("update paused {due_to}{note}");
            set_status(service_plan, UpdateStatus { state: UpdateState::Paused, message, ..status });
        }
    } else {
        let message = format!("update paused {due_to}");
        set_status(service_plan, UpdateStatus { state: UpdateState::Paused, message, ..status });
    }
}

/// Returns the new tasks that have crashed, ordered by the time of their end. An exit with 0 counts only within the
/// monitoring period, or before a target port was opened: workers end that way to free their memory. In a rollback, so does
/// a crash, since a pause would keep the version that has failed.
fn failed<'a>(service_plan: &'a ServicePlan<'_, '_>, monitor: Duration) -> Vec<&'a Arc<Task>> {
    let new = progress::tasks_of_update(&service_plan.service, &service_plan.slots).flat_map(|(_, new)| new);
    let ended = new.filter(|task| task.has_ended_unexpectedly());
    let is_failure = |task: &&Arc<Task>| {
        let lacks_target =
            task.expected_ports.as_ref().is_some_and(|ports| task.awaited_ports().intersects(&ports.targets));
        let has_crashed = task.has_failed() && service_plan.service.is_updating();
        has_crashed || lacks_target || task.final_uptime() <= monitor
    };
    let mut failed: Vec<_> = ended.filter(is_failure).collect();
    failed.sort_by_key(|task| (task.status.at, task.id));
    failed
}

/// Returns `true` for the end of a task that runs once: it has exited with 0, is not restarted, and earlier tasks of its
/// slot have ended by themselves too.
fn is_expected_end(service_plan: &ServicePlan<'_, '_>, task: &Task) -> bool {
    let Some(slot) = service_plan.slots.get(service_plan.slots.key_of(task)) else { return false };
    let earlier = slot.before(task.id);
    let had_ended =
        |old: &Arc<Task>| old.has_ended_unexpectedly() && old.meta.updated_at <= task.meta.created_at;
    task.status.state == TaskState::Complete
        && restart::policy_of(service_plan.view(), task).condition != RestartCondition::Any
        && (earlier.first().is_none_or(had_ended)
            || earlier.iter().any(|old| had_ended(old) && old.status.state == TaskState::Complete))
}

/// Returns the new tasks that have waited too long for a target port or for a place.
fn overdue<'a>(
    service: &'a Service,
    slots: &'a Slots,
    now: Timestamp,
) -> impl Iterator<Item = &'a Arc<Task>> {
    progress::tasks_of_update(service, slots).filter_map(move |(slot, new)| {
        let task = *new.first()?;
        (progress::deadline(service, slot, task, now)? <= now).then_some(task)
    })
}

/// Returns the new tasks that have not listened within the monitoring period, if scaling is about to remove them and leave one
/// replica. The update would stop that replica for another attempt.
fn overtaken_by_scaling<'a>(
    service_plan: &'a ServicePlan<'_, '_>,
    config: &UpdatePolicy,
) -> Vec<&'a Arc<Task>> {
    let ServicePlan { service, slots, env, .. } = service_plan;
    let used_slots = slots.iter().filter(|(_, slot)| slot.desired_tasks().next().is_some());
    if !is_singleton(service) || used_slots.count() < 2 || !is_unproven(service_plan, config) {
        return Vec::new();
    }
    let newest =
        progress::tasks_of_update(service, slots).filter_map(|(slot, new)| Some((slot, *new.first()?)));
    let late = newest.filter(|(slot, task)| {
        task.is_live()
            && readiness::lacks_target_port(&service.spec, slot, task)
            && progress::running_since(task).plus(config.monitor) <= env.now
    });
    late.map(|(_, task)| task).collect()
}

fn roll_back(service_plan: &mut ServicePlan<'_, '_>, spec: &ServiceSpec, message: String) {
    let earlier_version = service_plan.service.automatic_rollback_target().map(|(_, version)| version);
    let started_at = Some(service_plan.env.now);
    let restored = crate::revision::record_automatic_rollback(
        service_plan.draft,
        &service_plan.service,
        spec,
        &message,
        service_plan.env.now,
    );
    let restored = Arc::new(restored);
    service_plan.service = Arc::clone(&restored);
    if let Some(version) = earlier_version.filter(|version| *version != restored.spec_version) {
        derive_template(service_plan, version);
    }
    restore_placement(service_plan, &restored.spec);
    let state = UpdateState::RollbackStarted;
    set_status(
        service_plan,
        UpdateStatus { state, started_at, completed_at: None, message, image_error: None, defaults: None },
    );
}

/// Stores the template of a restored spec that differs from its earlier version, as when it keeps host addresses or adopted
/// volumes. Only the values that no spec has come from the earlier template.
fn derive_template(service_plan: &mut ServicePlan<'_, '_>, version: SpecVersion) {
    let service = &service_plan.service;
    let Some(earlier) = service_plan.view().template(TaskTemplateId { service: service.id, version }) else {
        return;
    };
    let template = TaskTemplate {
        id: service.template_id(),
        meta: Meta::default(),
        service_labels: service.spec.labels.to_map().into(),
        task: TaskSpec { log_driver: earlier.task.log_driver.clone(), ..service.spec.task.clone() },
        endpoint: service.spec.endpoint.clone(),
        ..TaskTemplate::clone(earlier)
    };
    service_plan.draft.put(template);
}

/// Gives the template the placement of an earlier spec. A change of only the placement has overwritten it.
fn restore_placement(service_plan: &mut ServicePlan<'_, '_>, spec: &ServiceSpec) {
    let placement = &spec.task.placement;
    let template = service_plan.view().template(service_plan.service.template_id());
    if let Some(template) = template.filter(|template| template.task.placement != *placement) {
        let mut restored = TaskTemplate::clone(template);
        restored.task.placement.clone_from(placement);
        service_plan.draft.put(restored);
    }
}
