//! Global jobs, with one task on each node that runs to completion.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Service, TaskId};
use store::{Draft, Env};

use crate::global::{self, NodeSelector};
use crate::service_plan::ServicePlan;
use crate::{cancelled_job, delayed_start, restart};

/// Plans a global job. An update runs it again on every node.
pub(crate) fn plan(
    draft: &mut Draft,
    service: Arc<Service>,
    excess_tasks: &BTreeSet<TaskId>,
    env: &mut Env<'_>,
) {
    let mut service_plan = ServicePlan::new(draft, service, env);
    let selector = NodeSelector::new(service_plan.view(), &service_plan.service);
    service_plan.remove_other_versions();
    global::exclude_nodes(&mut service_plan, &selector, excess_tasks);
    restart::plan(&mut service_plan);
    if cancelled_job::is_cancelled(service_plan.view(), &service_plan.service) {
        return cancelled_job::plan(&mut service_plan);
    }
    if !delayed_start::is_other_version_stopping(&service_plan) {
        global::create_missing(&mut service_plan, &selector);
    }
    delayed_start::plan(&mut service_plan);
}
