//! Cutovers: stops the replicas whose copy of a volume is replaced, and undoes the cutovers whose commands have died.

use std::collections::BTreeSet;

use model::{CopyState, Cutover, CutoverPhase, ServiceId, StopCause, Task, TaskState, VolumeBinding};
use store::{Draft, Env, Touched};

use crate::node_loss;
use crate::service_plan::ServicePlan;

/// Returns the services whose tasks were replaced.
pub(crate) fn plan(draft: &mut Draft, env: &mut Env<'_>) -> BTreeSet<ServiceId> {
    let bindings: Vec<_> =
        draft.view().volume_bindings().filter(|it| it.cutover.is_some()).cloned().collect();
    let mut services = BTreeSet::new();
    for stored in bindings {
        let mut binding = VolumeBinding::clone(&stored);
        match binding.cutover.filter(|cutover| cutover.deadline > env.now) {
            Some(cutover) => draft.wake_at(cutover.deadline, Touched::empty()),
            None => binding.cutover = binding.cutover.and_then(Cutover::aborted),
        }
        if let Some(cutover) = binding.cutover.filter(Cutover::stops_replicas) {
            let mut users = scheduler::users_of_copy(draft.view(), &binding.name, cutover.node);
            // These are replaced anyway, and their end is not reported.
            users.retain(|task| !node_loss::is_lost(draft.view(), task));
            for task in users.iter().filter(|task| task.is_live()) {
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
        } else if binding != *stored {
            draft.put(binding);
        }
    }
    services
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
