//! Derives the outcome of separate writes from services and their tasks.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use client::Context;
use engine_json::{Service, Task};

use crate::service::converge::failure::Failures;
use crate::service::converge::{check_update_failure, dependencies, is_rolling_back, last_output};
use crate::stack::prepare::ServiceChange;
use crate::stack::progress::{Awaited, Convergence, Expectation, POLL, StackProgress, unfinished};

/// Waits for the changed services of a deployment. It also waits for those whose earlier deployment has failed or not
/// ended, since its repetition must not count as a success.
pub(super) async fn until_deployed(
    context: &mut Context,
    stack: &str,
    changes: &[&ServiceChange],
    changed: &[String],
    is_quiet: bool,
) -> Result<()> {
    let kept = changes.iter().filter(|change| !changed.contains(&change.spec.name));
    let unfinished =
        unfinished(context, stack, kept.filter_map(|change| change.current.as_ref()).collect()).await?;
    if changed.is_empty() && unfinished.is_empty() {
        return Ok(());
    }
    let awaited = changes
        .iter()
        .map(|change| (change.spec.name.clone(), Expectation::Deployed { before: change.current.as_ref() }))
        .filter(|(name, _)| changed.contains(name) || unfinished.contains(name));
    until_converged(context, stack, &Awaited(awaited.collect()), is_quiet).await
}

/// Waits for the services that a rollback has restored.
pub(in crate::stack) async fn until_rolled_back(
    context: &mut Context,
    stack: &str,
    names: Vec<String>,
    is_quiet: bool,
) -> Result<()> {
    let awaited = names.into_iter().map(|name| (name, Expectation::Existing));
    until_converged(context, stack, &Awaited(awaited.collect()), is_quiet).await
}

/// Waits until the named services run and have been stable for the monitor period of their update settings. If
/// the tasks of a slot keep failing, prints the last log lines and returns an error.
async fn until_converged(
    context: &mut Context,
    stack: &str,
    awaited: &Awaited<'_>,
    is_quiet: bool,
) -> Result<()> {
    let mut progress = StackProgress::new(stack, is_quiet);
    let mut failures = Failures::default();
    let mut deployed = BTreeMap::new();
    loop {
        progress.poll(context, awaited).await?;
        if let Some(name) = awaited.first_missing(&progress.services) {
            bail!("service {name} was removed before this deployment had converged");
        }
        check_failures(context, &progress.services, &progress.tasks, &mut failures).await?;
        for service in &progress.services {
            check_not_superseded(
                deployed.entry(service.spec.name.clone()).or_insert_with(|| service.clone()),
                service,
            )?;
        }
        match progress.draw(context, awaited).await? {
            Convergence::Incomplete => tokio::time::sleep(POLL).await,
            Convergence::Stable => return progress.finish(context, awaited).await,
            Convergence::Impossible(failure) => bail!(failure),
        }
    }
}

/// Fails with the last output of a service that has failed. It reports the cause rather than the services that wait for it.
async fn check_failures(
    context: &mut Context,
    services: &[Service],
    tasks: &[Task],
    failures: &mut Failures,
) -> Result<()> {
    for service in services.iter().filter(|service| service.pending_update.is_none()) {
        let name = &service.spec.name;
        if let Err(error) = check_update_failure(service) {
            last_output::print_cause(context, service).await;
            bail!("{error}; see `drover service why {name}`{}", dependencies::consequences(services));
        }
        if let Some(failure) = failures.record(service, tasks) {
            last_output::print(context, name, failure.task).await;
            bail!("{}{}", failure.describe(service), dependencies::consequences(services));
        }
    }
    // The outcome of a rollback comes first, so that the stack is stable when the command ends.
    if services.iter().any(is_rolling_back) {
        return Ok(());
    }
    dependencies::check(context, services, failures).await
}

/// Fails if somebody has replaced the version that is awaited, since the success of another version proves nothing.
fn check_not_superseded(deployed: &Service, current: &Service) -> Result<()> {
    if deployed.spec.task_template != current.spec.task_template && !is_rolling_back(current) {
        bail!(
            "service {} was updated by another command before this deployment had converged",
            current.spec.name
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deployment_fails_if_another_version_replaces_its_own() {
        let service = |image: &str, replicas: u32| -> Service {
            let task = serde_json::json!({"ContainerSpec": {"Image": image}});
            let spec =
                serde_json::json!({"TaskTemplate": task, "Mode": {"Replicated": {"Replicas": replicas}}});
            serde_json::from_value(serde_json::json!({"Spec": spec})).unwrap()
        };

        assert!(check_not_superseded(&service("a", 1), &service("a", 2)).is_ok());
        assert!(check_not_superseded(&service("a", 1), &service("b", 1)).is_err());
    }
}
