//! Cutovers: stops the replicas whose copy of a volume is replaced, and undoes the cutovers whose commands have died.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{
    ContainerSpec, CopyState, Cutover, CutoverPhase, ServiceId, StopCause, Task, TaskState, VolumeBinding,
};
use store::{Draft, Env, Touched, View};

use crate::node_loss;
use crate::service_plan::ServicePlan;

/// Returns the services whose tasks were replaced.
pub(crate) fn plan(draft: &mut Draft, env: &mut Env<'_>) -> BTreeSet<ServiceId> {
    let bindings: Vec<_> =
        draft.view().volume_bindings().filter(|it| it.cutover.is_some()).cloned().collect();
    let mut services = BTreeSet::new();
    for stored in &bindings {
        let mut binding = VolumeBinding::clone(stored);
        match binding.cutover.filter(|cutover| cutover.deadline > env.now) {
            Some(cutover) => draft.wake_at(cutover.deadline, Touched::empty()),
            None => binding.cutover = binding.cutover.and_then(Cutover::aborted),
        }
        if let Some(cutover) = binding.cutover.filter(Cutover::stops_replicas) {
            let view = draft.view().clone();
            let users = users_of(&view, &binding.name, cutover);
            let longest = longest_grace_period(&view, &bindings, cutover);
            for task in users.iter().filter(|task| task.is_live() && grace_period(&view, task) >= longest) {
                services.extend(replace(draft, task, env));
            }
            if let CutoverPhase::Reverting(former) = cutover.phase
                && users.is_empty()
            {
                binding.rebind(cutover.node, former.node, CopyState::Created(Some(former.id)));
                binding.cutover = None;
            }
        }
        if binding.cutover.is_none() && binding.copies.is_empty() {
            draft.delete(binding.id);
        } else if binding != **stored {
            draft.put(binding);
        }
    }
    services
}

fn users_of(view: &View, name: &str, cutover: Cutover) -> Vec<Arc<Task>> {
    let mut users = scheduler::users_of_copy(view, name, cutover.node);
    // These are replaced anyway, and their end is not reported.
    users.retain(|task| !node_loss::is_lost(view, task));
    users
}

/// Returns the longest grace period of the replicas that a cutover still waits for. These stop first, so that a web server
/// keeps serving while a worker with the same volume finishes its job.
fn longest_grace_period(view: &View, bindings: &[Arc<VolumeBinding>], cutover: Cutover) -> Duration {
    let mut longest = Duration::ZERO;
    for binding in bindings {
        let Some(other) = binding.cutover.filter(|other| other.id == cutover.id) else { continue };
        for task in users_of(view, &binding.name, other) {
            if view.service(task.service).is_some_and(|service| service.spec.replicas().is_some()) {
                longest = longest.max(grace_period(view, &task));
            }
        }
    }
    longest
}

fn grace_period(view: &View, task: &Task) -> Duration {
    let configured = view.template(task.template_id()).and_then(|spec| spec.task.container.stop_grace_period);
    configured.unwrap_or(ContainerSpec::STOP_GRACE_DEFAULT)
}

/// Replaces a replica, whatever its restart policy. Jobs and one-off tasks are not interrupted.
fn replace(draft: &mut Draft, task: &Task, env: &mut Env<'_>) -> Option<ServiceId> {
    let service = draft.view().service(task.service).filter(|it| it.spec.replicas().is_some())?.clone();
    let mut service_plan = ServicePlan::new(draft, service, env);
    let key = service_plan.slots.key_of(task);
    service_plan.stop_for(task, StopCause::Cluster);
    if service_plan.slots.get(key).is_some_and(|slot| slot.desired_tasks().next().is_none()) {
        service_plan.create(key, TaskState::Ready);
    }
    Some(task.service)
}
