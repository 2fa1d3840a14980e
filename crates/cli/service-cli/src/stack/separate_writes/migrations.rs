//! The migrations that have to succeed before `--prune` removes a service, whose successor may wait for them.

use std::collections::BTreeSet;

use anyhow::Result;
use client::Context;
use engine_json::{Service, ServiceSpec};

use crate::stack::prepare::{DeploymentPlan, ServiceChange};
use crate::stack::shared_volumes::volume_names;
use crate::stack::{dry_run, write_order};

/// Returns the migrations and their changed dependencies; none if they cannot run beside the services to be removed.
pub(in crate::stack) async fn before_pruning<'a>(
    context: &mut Context,
    plan: &'a DeploymentPlan,
) -> Result<Vec<&'a ServiceChange>> {
    if plan.removed.iter().all(|service| runs_once(&service.spec)) {
        return Ok(Vec::new());
    }
    let changes = with_dependencies(&plan.services);
    let is_blocked =
        |change: &&ServiceChange| !change.transferred_ports.is_empty() || takes_volume(change, &plan.removed);
    if changes.is_empty()
        || !changes.iter().any(is_blocked) && dry_run::accepts_before_pruning(context, plan, &changes).await?
    {
        return Ok(changes);
    }
    context.console.write_error_line("warning: services are removed before the jobs have run, since a dependency takes over a volume, port or route");
    Ok(Vec::new())
}

/// Returns `true` for a job without a schedule.
pub(super) fn runs_once(spec: &ServiceSpec) -> bool {
    (spec.mode.replicated_job.is_some() || spec.mode.global_job.is_some())
        && !spec.labels.contains_key(label::SCHEDULE.name)
}

/// Returns the jobs on which services depend, and the changed services on which these jobs depend. An update that is
/// pending from an earlier release is replaced at the same time, since the success of the jobs would start it.
fn with_dependencies(changes: &[ServiceChange]) -> Vec<&ServiceChange> {
    let edges = write_order::dependencies(changes);
    let mut queue: Vec<usize> =
        edges.iter().map(|(_, to)| *to).filter(|to| runs_once(&changes[*to].spec)).collect();
    if !queue.is_empty() {
        let is_pending = |index: &usize| {
            changes[*index].current.as_ref().is_some_and(|service| service.pending_update.is_some())
        };
        queue.extend((0..changes.len()).filter(is_pending));
    }
    let mut found = BTreeSet::new();
    while let Some(index) = queue.pop() {
        if found.insert(index) {
            queue.extend(edges.iter().filter(|(from, _)| *from == index).map(|(_, to)| *to));
        }
    }
    found
        .into_iter()
        .map(|index| &changes[index])
        .filter(|change| change.is_written() || runs_once(&change.spec))
        .collect()
}

/// Returns `true` if a service, such as a renamed database, begins to use a volume of a removed one.
fn takes_volume(change: &ServiceChange, removed: &[Service]) -> bool {
    let present = change.current.as_ref().map(|service| volume_names(&service.spec)).unwrap_or_default();
    let added = &volume_names(&change.spec) - &present;
    !runs_once(&change.spec) && removed.iter().any(|service| !volume_names(&service.spec).is_disjoint(&added))
}
