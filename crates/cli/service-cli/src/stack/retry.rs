//! The unchanged services that a deployment writes again, so that it can be repeated after a failure.

use std::collections::BTreeMap;

use anyhow::Result;
use client::{Context, Route};
use engine_json::{Revision, Service, Task};

use super::prepare::ServiceChange;
use super::rm::TERMINAL_STATES;
use super::stack_filter;
use crate::revision;

/// Marks the jobs that have failed or were cancelled, and the services whose updates a failure has stopped.
pub(super) async fn find(context: &Context, stack: &str, changes: &mut [ServiceChange]) -> Result<()> {
    let is_job = |service: &Service| service.job_status.is_some() && service.schedule_status.is_none();
    let mut tasks: Vec<Task> = Vec::new();
    let mut revisions = Vec::new();
    if changes.iter().any(|change| !change.is_written() && change.current.as_ref().is_some_and(is_job)) {
        let mut filters = stack_filter(stack);
        filters.add("_up-to-date", "true");
        tasks = context.engine.get(Route::new("/tasks").with_filters(&filters)).await?;
        revisions = revision::recorded(context, stack).await?;
    }
    for change in changes {
        change.is_retried = change.current.as_ref().is_some_and(|service| {
            service.pending_update.as_ref().is_some_and(|update| !update.failed.is_empty())
                || is_job(service) && has_failed(service, &tasks, &revisions)
        });
    }
    Ok(())
}

/// Returns `true` if all tasks of a job have ended, and its revision or one of its slots has failed.
fn has_failed(job: &Service, tasks: &[Task], revisions: &[Revision]) -> bool {
    let mut slots: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for task in tasks.iter().filter(|task| task.service_id == job.id) {
        let node = job.spec.mode.global_job.is_some().then_some(&task.node_id);
        slots.entry((task.slot, node)).or_default().push(&task.status.state);
    }
    let has_slot_failed = |states: &Vec<&str>| {
        !states.contains(&"complete") && states.iter().any(|state| matches!(*state, "failed" | "rejected"))
    };
    let latest = revisions.iter().rfind(|revision| revision.service_id == job.id);
    slots.values().flatten().all(|state| TERMINAL_STATES.contains(state))
        && (slots.values().any(has_slot_failed)
            || latest.is_some_and(|revision| revision.outcome == "failed"))
}
