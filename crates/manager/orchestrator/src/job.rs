//! Jobs, whose tasks run to completion.
//!
//! A job without a schedule has one run per version. The [attempts] of a run are the same with and without a schedule.

pub(crate) mod attempts;
mod cancellation;
pub(crate) mod desired_slots;

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{ContainerStatus, EndCause, Service, StopCause, Task, TaskId, TaskState};
use store::{Draft, Env, View};

use crate::global;
use crate::service_plan::ServicePlan;
use crate::slots::SlotKey;
pub(crate) use cancellation::is_cancelled;
use desired_slots::DesiredSlots;

/// Plans a job without a schedule. An update stops its run, and starts another one.
pub(crate) fn plan(
    draft: &mut Draft,
    service: Arc<Service>,
    excess_tasks: &BTreeSet<TaskId>,
    env: &mut Env<'_>,
) {
    let mut service_plan = ServicePlan::new(draft, Arc::clone(&service), env);
    service_plan.remove_other_versions();
    for key in service_plan.slots.keys() {
        if matches!(key, SlotKey::Node(node) if service_plan.view().node(node).is_none()) {
            service_plan.remove(key);
        }
    }
    let is_cancelled = is_cancelled(service_plan.view(), &service);
    if is_cancelled {
        cancellation::plan(&mut service_plan);
    }
    let desired = match is_cancelled {
        true => DesiredSlots::NONE,
        false => DesiredSlots::of(&service, || {
            let mut nodes = global::eligible_nodes(service_plan.view(), &service);
            if precedes_rehearsal(service_plan.view(), &service) {
                nodes.retain(|node| service_plan.slots.get(SlotKey::Node(*node)).is_some());
            }
            nodes
        }),
    };
    attempts::plan(&mut service_plan, &desired, excess_tasks);
}

/// Returns `true` if a user has stopped this task of a job without a schedule, and has not replaced its version.
pub fn is_stopped_by_user(task: &Task) -> bool {
    task.is_job
        && task.run.is_none()
        && task.desired_state == TaskState::Shutdown
        && task.is_stopped_for(StopCause::User)
}

/// Returns `true` if a job has exited with 0 on the stop signal of a host shutdown, with or without finishing its work.
pub fn may_have_finished(task: &Task) -> bool {
    // Stored statuses of format 5 also have the code 0 for a lost container. It then has a process id, or has never run.
    task.is_job
        && task.end_cause() == Some(EndCause::HostShutdown)
        && task.status.container == Some(ContainerStatus { pid: 0, exit_code: 0 })
        && task.running_since.is_some()
}

/// Returns `true` during a rehearsal for a version from the restored state, which must not run again on the new nodes.
fn precedes_rehearsal(view: &View, service: &Service) -> bool {
    view.restored_at()
        .zip(view.template(service.template_id()))
        .is_some_and(|(restored_at, template)| template.meta.created_at < restored_at)
}
