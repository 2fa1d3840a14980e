//! The placement for which an update waits, so that it stops no serving replica whose successor could run nowhere.
//!
//! Such a successor is created beside the replica, so that its status shows the reason. The replica *awaits placement*.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Mode, RevisionState, Service, ServiceId, Task, TaskId, TaskState, Timestamp, UpdateState};
use store::View;

use super::Replacement;
use crate::eviction::Reason;
use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey};
use crate::{global, node_loss};

/// The time for which a successor waits. Another update of the same release may still free its place.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Returns the serving tasks of these slots that an update must not stop yet.
pub(super) fn tasks_awaiting_placement(
    service_plan: &ServicePlan<'_, '_>,
    keys: &[SlotKey],
) -> BTreeSet<TaskId> {
    let service = &service_plan.service;
    let is_serving_target = |task: &Arc<Task>| task.spec_version == service.spec_version && task.is_ready();
    // A rollback that has begun to serve removes the rejected version, even if it then lacks room for some replicas.
    let is_rollback_serving = || {
        let mut tasks = service_plan.slots.iter().flat_map(|(_, slot)| slot.desired_tasks());
        service.is_rolling_back() && tasks.any(is_serving_target)
    };
    if keys.is_empty() || !service.is_rolling_out() || is_rollback_serving() {
        return BTreeSet::new();
    }
    irreplaceable(service_plan, keys)
}

/// Returns the tasks that continue to run: their successors still lack a place or their files, or their update is paused.
pub(super) fn tasks_still_awaiting_placement(service_plan: &ServicePlan<'_, '_>) -> BTreeSet<TaskId> {
    let (mut kept, mut waiting) = (BTreeSet::new(), Vec::new());
    let is_paused =
        service_plan.service.update_status.as_ref().is_some_and(|status| status.state.is_paused());
    for (key, slot) in service_plan.slots.iter() {
        let Some(new) = slot.desired_tasks().next() else { continue };
        let is_awaited = |old: &&Arc<Task>| super::awaits_stop(service_plan, Replacement { old, new });
        let Some(old) = slot.desired_tasks().find(is_awaited) else { continue };
        let is_preparing = super::preparation::is_unfinished(service_plan, Replacement { old, new });
        if is_preparing || is_paused && may_stay(service_plan, old) {
            kept.insert(old.id);
        } else if new.is_pending() {
            waiting.push(key);
        }
    }
    &kept | &tasks_awaiting_placement(service_plan, &waiting)
}

/// Returns the services whose running update has a successor that waits beside a replica. Any change in the cluster may
/// make room for it.
pub(crate) fn services_awaiting_placement(view: &View) -> BTreeSet<ServiceId> {
    let prepared = view.pending_tasks().filter(|task| task.desired_state == TaskState::Ready);
    let waiting = prepared.filter(|task| view.predecessor(task).is_some_and(|old| old.is_live()));
    let services = waiting.filter_map(|task| view.service(task.service));
    services.filter(|service| service.has_update_in_progress()).map(|service| service.id).collect()
}

/// Returns `true` if a user has just written constraints that no successor of a replica can meet. Such a change makes no
/// new version, but has to be an update, which can fail.
pub(super) fn has_unmet_constraints(service_plan: &ServicePlan<'_, '_>) -> bool {
    let ServicePlan { service, slots, evictions, .. } = service_plan;
    let revision = service_plan.view().latest_revision(service.id);
    if evictions.is_empty() || revision.is_none_or(|it| it.state != RevisionState::RollingOut) {
        return false;
    }
    let is_misplaced = |task: &Arc<Task>| evictions.get(&task.id) == Some(&Reason::ConstraintViolated);
    let first = slots.iter().find(|(_, slot)| slot.desired_tasks().any(is_misplaced));
    first.is_some_and(|(key, _)| !irreplaceable(service_plan, &[key]).is_empty())
}

/// Returns the time at which a new task that gets no place beside a serving one has failed.
pub(super) fn deadline(service: &Service, slot: &Slot, task: &Task) -> Option<Timestamp> {
    let is_waiting = task.is_unschedulable() && slot.desired_tasks().any(|old| old.is_ready());
    let resumed_at = service.update_status.as_ref()?.started_at?;
    let may_fail = !super::image::ignores_failures(service);
    (is_waiting && may_fail).then(|| task.meta.created_at.max(resumed_at).plus(PLACEMENT_TIMEOUT))
}

/// Returns the successors without a place whose replicas have meanwhile ended or lost their nodes. They have failed, so
/// that the last good version is restarted.
pub(super) fn successors_of_lost_replicas<'a>(service_plan: &'a ServicePlan<'_, '_>) -> Vec<&'a Arc<Task>> {
    let (view, now) = (service_plan.view(), service_plan.env.now);
    let mut successors = Vec::new();
    for (_, slot) in service_plan.slots.iter() {
        let mut tasks = slot.desired_tasks();
        let (Some(new), Some(old)) = (tasks.next(), tasks.next()) else { continue };
        // The successor of a replica on a node that was drained before is part of that drain.
        let node = old.node.and_then(|node| view.node(node));
        let has_lost_node = node_loss::loss_of(view, old).is_some()
            && node.is_none_or(|node| node.meta.updated_at > new.meta.created_at);
        if new.is_unschedulable()
            && new.spec_version == service_plan.service.spec_version
            && (old.status.state.is_terminal() || has_lost_node)
            && !scheduler::irreplaceable_tasks(view, new.template_id(), &[old], now).is_empty()
        {
            successors.push(new);
        }
    }
    successors
}

/// Returns `true` if a user has just written constraints that would stop a serving global service on all nodes.
/// An update of only the constraints may do that: it is how scripts stop such a service, which has no number to scale.
pub(super) fn excludes_all_nodes(service_plan: &ServicePlan<'_, '_>) -> bool {
    let (view, service) = (service_plan.view(), &service_plan.service);
    let is_written = service.update_status.is_none()
        && view.latest_revision(service.id).is_none_or(|revision| revision.state != RevisionState::Succeeded);
    let mut tasks = service_plan.slots.iter().flat_map(|(_, slot)| slot.desired_tasks());
    let is_deployed =
        || view.latest_revision(service.id).is_some_and(|revision| view.release_of(revision).is_some());
    service.spec.mode == Mode::Global
        && (is_written || service.is_updating())
        && !super::image::ignores_failures(service)
        && changes_placement(service)
        && tasks.any(|task| task.is_ready() && (task.spec_version != service.spec_version || is_deployed()))
        && global::eligible_nodes(view, service).is_empty()
}

/// Returns `true` while the constraints of the spec move no replica, since their update is paused.
pub(crate) fn is_placement_suspended(service: &Service) -> bool {
    service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Paused)
        && changes_placement(service)
}

fn changes_placement(service: &Service) -> bool {
    service
        .automatic_rollback_target()
        .is_some_and(|(earlier, _)| earlier.task.placement != service.spec.task.placement)
}

/// Returns `false` if a drain, or a node without the reserved resources, stops a task in any case.
pub(super) fn may_stay(service_plan: &ServicePlan<'_, '_>, task: &Task) -> bool {
    service_plan
        .evictions
        .get(&task.id)
        .is_none_or(|reason| matches!(reason, Reason::ConstraintViolated | Reason::AddressRequested))
}

fn irreplaceable(service_plan: &ServicePlan<'_, '_>, keys: &[SlotKey]) -> BTreeSet<TaskId> {
    let tasks = keys.iter().filter_map(|key| service_plan.slots.get(*key)).flat_map(Slot::desired_tasks);
    let serving: Vec<&Arc<Task>> =
        tasks.filter(|task| task.is_ready() && may_stay(service_plan, task)).collect();
    if serving.is_empty() {
        return BTreeSet::new();
    }
    let spec = service_plan.service.template_id();
    scheduler::irreplaceable_tasks(service_plan.view(), spec, &serving, service_plan.env.now)
}
