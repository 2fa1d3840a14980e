//! Numbers of replicas that the cluster cannot place.

use std::collections::BTreeSet;

use model::{Mode, Service, TaskState, Timestamp};
use store::{Draft, Env, ServiceExtent, Touched, View};

use crate::explanation::Finding;

/// The number of replicas that fit, and the reason why the next one does not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacementLimit {
    pub replicas: u64,
    pub reason: String,
}

/// Plans a service with this many replicas. Returns `None` if all get their addresses and a node.
pub fn placement_limit(
    view: &View,
    service: &Service,
    replicas: u64,
    now: Timestamp,
) -> Option<PlacementLimit> {
    let mut scaled = service.clone();
    scaled.spec.mode = Mode::Replicated { replicas };
    let mut draft = Draft::new(view.clone());
    draft.put(scaled);
    let mut last_id = 0;
    let mut next_id = || {
        last_id += 1;
        last_id
    };
    let touched = Touched::for_service(service.id, ServiceExtent::Whole);
    for stage in [orchestrator::plan, allocator::plan, scheduler::plan] {
        stage(&mut draft, &touched, &mut Env::new(now, &mut next_id));
    }
    let tasks = || draft.view().tasks_of_service(service.id).filter(|task| !task.status.state.is_terminal());
    // During an update, a task may wait for the place of its predecessor.
    let placed: BTreeSet<u32> =
        tasks().filter(|task| task.status.state >= TaskState::Assigned).map(|task| task.slot).collect();
    let refused =
        tasks().find(|task| task.is_live() && !placed.contains(&task.slot) && !task.status.err.is_empty())?;
    let limit = PlacementLimit { replicas: placed.len() as u64, reason: refused.status.err.to_string() };
    (limit.replicas < replicas).then_some(limit)
}

/// Returns the finding for an autoscaled service whose maximum does not fit.
pub(crate) fn finding(view: &View, service: &Service, now: Timestamp) -> Option<Finding> {
    let max = service.spec.autoscale_bounds()?.max;
    let PlacementLimit { replicas, reason } = placement_limit(view, service, max, now)?;
    Some(Finding {
        tasks: Vec::new(),
        state: "maximum unreachable",
        since: service.meta.updated_at,
        reason: format!("the cluster can place {replicas} of at most {max} replicas: {reason}"),
        help: "add what is missing, or lower the maximum of --autoscale".to_owned(),
        nodes: Vec::new(),
    })
}

/// Returns a warning for the user who has created or updated such a service.
pub fn unreachable_maximum_warning(view: &View, service: &Service, now: Timestamp) -> Option<String> {
    let Finding { reason, help, .. } = finding(view, service, now)?;
    Some(format!("service {}: {reason}; {help}", service.spec.name))
}
