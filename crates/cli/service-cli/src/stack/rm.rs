//! `stack rm`

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use client::{Context, Route, combine_failures, percent_encode};
use engine_json::container::VolumesRemoved;
use engine_json::{Node, Risk, SecretKind, Service, StackObjects, Task};

use super::only_copies::may_be_only_copy;
use super::state;
use super::{release, stack_filter};
use crate::risk::{RiskOptions, RiskReport};

/// The polling interval while tasks stop.
const POLL: Duration = Duration::from_millis(100);
/// The terminal states of tasks.
const TERMINAL_STATES: [&str; 6] = ["complete", "shutdown", "failed", "rejected", "remove", "orphaned"];

/// Arguments of `stack rm`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names of stacks
    #[arg(value_name = "STACK", required = true)]
    stacks: Vec<String>,
    /// Remove all services at once, and do not wait. By default, a service stops before the services that it depends on
    /// are removed, and the command waits for all tasks
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    detach: Option<bool>,
    /// Also delete the volumes that the stacks have created, on all nodes, once their tasks have ended. External volumes,
    /// those of other services, and host directories stay
    #[arg(short, long)]
    volumes: bool,
    #[command(flatten)]
    pub(super) risks: RiskOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut removed = Vec::new();
    for stack in &arguments.stacks {
        let state = state::fetch(context, stack).await?;
        removed.extend(state.services.iter().map(|service| service.id.clone()));
    }
    let risks = arguments.risks.check_removal(context, removed).await?;
    let keeps_only_copies = !arguments.risks.accept_risk.contains(&Risk::OwnedSecret);
    let (mut failures, mut emptied) = (Vec::new(), Vec::new());
    for stack in &arguments.stacks {
        cancel_releases(context, stack).await;
        let current_state = state::fetch(context, stack).await?;
        if current_state.is_empty() {
            if !arguments.volumes {
                context.console.write_error_line(&format!("Nothing found in stack: {stack}"));
            }
            emptied.push(stack);
            continue;
        }
        let failures_before = failures.len();
        remove_services(
            context,
            stack,
            &current_state.services,
            &risks,
            arguments.detach == Some(true),
            &mut failures,
        )
        .await?;
        remove_secrets_and_networks(context, &current_state, keeps_only_copies, &mut failures).await?;
        if failures.len() > failures_before {
            failures.push(format!("Failed to remove some resources from stack: {stack}"));
            continue;
        }
        if arguments.detach != Some(true) || arguments.volumes {
            wait_until_stopped(context, stack, &current_state.services.iter().collect::<Vec<_>>()).await?;
        }
        emptied.push(stack);
    }
    // Last, because one of the stacks may mount a volume of another.
    if arguments.volumes {
        for stack in emptied {
            remove_volumes(context, stack, &mut failures).await?;
        }
    }
    combine_failures(&failures)
}

async fn remove_volumes(context: &mut Context, stack: &str, failures: &mut Vec<String>) -> Result<()> {
    let route = Route::new(format!("/drover/stacks/{}/remove-volumes", percent_encode(stack)));
    let result: VolumesRemoved = context.engine.post(route, &serde_json::json!({})).await?;
    if result == VolumesRemoved::default() {
        context.console.write_error_line(&format!("No volumes found in stack: {stack}"));
    }
    for copy in result.removed {
        context.console.write_line(&format!("Removed volume {copy}"))?;
    }
    for warning in result.warnings {
        context.console.write_error_line(&format!("warning: {warning}"));
    }
    failures.extend(result.errors.iter().map(|error| format!("Failed to remove volume {error}")));
    Ok(())
}

/// Cancels the releases that could create services during the removal. If that fails, they end with the last service.
async fn cancel_releases(context: &Context, stack: &str) {
    let Ok(Some(releases)) = release::list(context, stack).await else { return };
    // The end of a release would start the next one.
    for release in releases.iter().rev().filter(|it| !it.state.has_ended()) {
        let _ = release::cancel(context, release).await;
    }
}

/// Removes services in reverse dependency order, each after the services that depend on it have stopped.
async fn remove_services(
    context: &mut Context,
    stack: &str,
    services: &[Service],
    risks: &RiskReport,
    is_detached: bool,
    failures: &mut Vec<String>,
) -> Result<()> {
    let mut remaining: Vec<&Service> = services.iter().collect();
    let failures_before = failures.len();
    while !remaining.is_empty() {
        let (independent, depended_on) = split_by_dependents(remaining);
        for service in &independent {
            let route = risks.removal_route(Route::new(format!("/services/{}", service.id)));
            remove(context, "service", route, &service.spec.name, failures).await?;
        }
        if !depended_on.is_empty() && !is_detached {
            // A service that was not removed never stops, and still needs its dependencies.
            if failures.len() > failures_before {
                let names: Vec<&str> = depended_on.iter().map(|service| service.spec.name.as_str()).collect();
                failures.push(format!("Kept, because other services depend on them: {}", names.join(", ")));
                break;
            }
            wait_until_stopped(context, stack, &independent).await?;
        }
        remaining = depended_on;
    }
    Ok(())
}

/// Splits services into those that no other one depends on, and the rest. In a dependency cycle, all can be removed.
fn split_by_dependents(services: Vec<&Service>) -> (Vec<&Service>, Vec<&Service>) {
    let labels = services.iter().map(|service| engine_json::ServiceLabels::from(service.spec.labels.clone()));
    let needs = labels.flat_map(|labels| labels.extensions().dependencies.clone());
    let names: BTreeSet<String> = needs.map(|needed| needed.service).collect();
    let (depended_on, independent): (Vec<_>, Vec<_>) =
        services.into_iter().partition(|service| names.contains(&service.spec.name));
    if independent.is_empty() { (depended_on, independent) } else { (independent, depended_on) }
}

/// Removes secrets, configs and networks.
async fn remove_secrets_and_networks(
    context: &mut Context,
    current_state: &StackObjects,
    keeps_only_copies: bool,
    failures: &mut Vec<String>,
) -> Result<()> {
    for kind in [SecretKind::Secret, SecretKind::Config] {
        for secret in current_state.secrets_of_kind(kind) {
            let is_imported = secret.spec.labels.contains_key(label::IMPORT_ID.name);
            if is_imported || keeps_only_copies && may_be_only_copy(current_state, kind, secret) {
                let name = &secret.spec.name;
                let reason = if is_imported { "was imported from Swarm" } else { "may have no other copy" };
                let line =
                    format!("Keeping {kind} {name}, which {reason}: `drover {kind} rm {name}` removes it");
                context.console.write_line(&line)?;
                continue;
            }
            let route = Route::new(format!("/{}s/{}", kind.as_str(), secret.id));
            remove(context, kind.as_str(), route, &secret.spec.name, failures).await?;
        }
    }
    for network in &current_state.networks {
        let route = Route::new(format!("/networks/{}", network.id));
        remove(context, "network", route, &network.name, failures).await?;
    }
    Ok(())
}

async fn remove(
    context: &mut Context,
    kind: &str,
    route: Route,
    name: &str,
    failures: &mut Vec<String>,
) -> Result<()> {
    context.console.write_line(&format!("Removing {kind} {name}"))?;
    match context.engine.delete(route).await {
        Ok(_) => {}
        // An object that was removed concurrently is not an error.
        Err(error) if error.is_not_found() => {}
        Err(error) => failures.push(format!("Failed to remove {kind} {name}: {error}")),
    }
    Ok(())
}

/// Waits until no task of these services runs on a node that is up.
async fn wait_until_stopped(context: &Context, stack: &str, services: &[&Service]) -> Result<()> {
    loop {
        let tasks: Vec<Task> =
            context.engine.get(Route::new("/tasks").with_filters(&stack_filter(stack))).await?;
        let belongs_to_services = |task: &&Task| services.iter().any(|service| service.id == task.service_id);
        let running = tasks
            .iter()
            .filter(belongs_to_services)
            .filter(|task| !TERMINAL_STATES.contains(&task.status.state.as_str()));
        let mut nodes: BTreeSet<&str> = running.map(|task| task.node_id.as_str()).collect();
        if !nodes.is_empty() {
            let all_nodes: Vec<Node> = context.engine.get(Route::new("/nodes")).await?;
            all_nodes.iter().filter(|node| node.status.state == "down").for_each(|node| {
                nodes.remove(node.id.as_str());
            });
        }
        if nodes.is_empty() {
            return Ok(());
        }
        tokio::time::sleep(POLL).await;
    }
}
