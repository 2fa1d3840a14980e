//! Replicated services, with a fixed number of long-running tasks.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Mode, Service, TaskId};
use store::{Draft, Env};

use crate::service_plan::ServicePlan;
use crate::{delayed_start, eviction, overload, rebalance, restart, rollout, scale, unresponsive};

/// Plans a replicated service; `excess_tasks` are the tasks that exceed the resources of their nodes.
///
/// Failures of an update are checked first, since a rollback changes the spec that the following steps use. Delayed
/// tasks are started last, since the other steps create some.
pub(crate) fn plan(
    draft: &mut Draft,
    service: Arc<Service>,
    excess_tasks: &BTreeSet<TaskId>,
    env: &mut Env<'_>,
) {
    let mut service_plan = ServicePlan::new(draft, service, env);
    rollout::check_failures(&mut service_plan);
    let Mode::Replicated { replicas } = service_plan.service.spec.mode else {
        // The rolled back update had changed the mode, which `control` refuses.
        return;
    };
    service_plan.evictions = eviction::find_evictions(
        service_plan.view(),
        &service_plan.service,
        &service_plan.slots,
        excess_tasks,
    );
    if replicas > 0 {
        rollout::start_from_zero(&mut service_plan);
    }
    rollout::start_for_constraints(&mut service_plan);
    rebalance::advance_moves(&mut service_plan);
    restart::plan(&mut service_plan);
    scale::plan(&mut service_plan, replicas);
    eviction::plan(&mut service_plan);
    rollout::plan(&mut service_plan);
    unresponsive::plan(&mut service_plan);
    overload::plan(&mut service_plan);
    rebalance::plan(&mut service_plan);
    delayed_start::plan(&mut service_plan);
}
