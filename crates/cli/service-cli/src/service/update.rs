//! `service update`

use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, retry_on_conflict};
use engine_json::{Service, ServiceSpec};
use flags::service::UpdateFlags;

use super::create::network_id;
use super::{
    ConvergeOptions, RegistryOptions, UpdateKind, converge, environment_variable, fetch_existing, image,
    mounted_image, post_update, rollback, schedule, secret, update_route,
};
use crate::risk::RiskOptions;

/// The time in which a user at a terminal can cancel a run. A prompt would block scripts that run in a terminal.
const CANCEL_PERIOD: Duration = Duration::from_secs(10);

/// Arguments of `service update`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The service's name or id
    service: String,
    /// Roll back to the previous specification
    #[arg(long)]
    rollback: bool,
    /// Do not fail this update if its version answers requests worse, as a maintenance page does
    #[arg(long)]
    skip_request_check: bool,
    #[command(flatten)]
    change: UpdateFlags,
    #[command(flatten)]
    registry: RegistryOptions,
    #[command(flatten)]
    waiting: ConvergeOptions,
    #[command(flatten)]
    risks: RiskOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let name = &arguments.service;
    let service = fetch_existing(context, name).await?;
    if arguments.rollback {
        if changed_spec(context, &service, &arguments.change).await? != service.spec {
            bail!("other flags may not be combined with --rollback");
        }
        return rollback::roll_back(context, name, &arguments.risks, &arguments.waiting).await;
    }
    if arguments.change.runs_job_implicitly(&service.spec) {
        announce_run(context, &service.spec.name).await;
    }
    let mut known = Some(service);
    let wait = retry_on_conflict(async || {
        let service = match known.take() {
            Some(service) => service,
            None => fetch_existing(context, name).await?,
        };
        // A revision of another command after this baseline makes the write conflict.
        let mut wait = converge::Wait::before(context, "update", name, &arguments.waiting).await?;
        if !update(context, &service, &arguments).await? {
            wait.mark_as_retry();
        }
        anyhow::Ok(wait)
    })
    .await?;
    context.console.write_line(name)?;
    wait.run(context).await
}

async fn changed_spec(context: &Context, service: &Service, change: &UpdateFlags) -> Result<ServiceSpec> {
    let mut spec = service.spec.clone();
    change.apply(&mut spec, &environment_variable)?;
    networks(context, &mut spec, change).await?;
    Ok(spec)
}

/// Applies the flags to this version of the service. Returns `true` if they change its spec.
async fn update(context: &mut Context, service: &Service, arguments: &Arguments) -> Result<bool> {
    let mut spec = changed_spec(context, service, &arguments.change).await?;
    secret::resolve(context, &mut spec).await?;
    let mut unresolved_image = None;
    if arguments.change.has_image() && !arguments.registry.no_resolve_image {
        unresolved_image = image::pin_digest(context, &mut spec).await?;
    }
    if arguments.change.adds_image_mount() && !arguments.registry.no_resolve_image {
        mounted_image::pin(context, &mut spec, Some(&service.spec)).await?;
    }
    arguments.risks.accept(&mut spec);
    // Otherwise the update would stop tasks whose replacements cannot pull the tag.
    if unresolved_image.as_ref().is_some_and(|unresolved| unresolved.is_pinned_in(&service.spec)) {
        spec.task_template.container_spec.get_or_insert_default().image = service.spec.image().to_owned();
    }
    let kind =
        if arguments.registry.with_registry_auth { UpdateKind::ChangeWithAuth } else { UpdateKind::Change };
    let route = update_route(service, &spec, kind);
    let route = if arguments.skip_request_check { route.with("skipRequestCheck", "true") } else { route };
    post_update(context, route, &spec).await?;
    schedule::print_preview(context, &spec, Some(service));
    unresolved_image.iter().for_each(|unresolved| unresolved.warn_of_update(context, Some(&service.spec)));
    Ok(spec != service.spec)
}

/// Warns that the removal of a schedule runs the job, before anything is changed.
async fn announce_run(context: &mut Context, name: &str) {
    context.console.write_error_line(&format!(
        "WARNING: without its schedule, {name} is a plain job and runs now; --schedule-paused stops a schedule without a run"
    ));
    if context.console.is_input_terminal() && context.console.is_error_terminal() {
        let seconds = CANCEL_PERIOD.as_secs();
        context.console.write_error_line(&format!(
            "Press Ctrl-C within {seconds} s to cancel; --force skips this wait."
        ));
        tokio::time::sleep(CANCEL_PERIOD).await;
    }
}

async fn networks(context: &Context, spec: &mut ServiceSpec, change: &UpdateFlags) -> Result<()> {
    let networks = &mut spec.task_template.networks;
    for name in change.removed_networks() {
        let id = network_id(context, name).await?;
        networks.retain(|attachment| attachment.target != id && attachment.target != *name);
    }
    for added in change.added_networks() {
        let mut network = added.clone();
        network.target = network_id(context, &added.target).await?;
        if networks.iter().any(|attachment| attachment.target == network.target) {
            bail!("service is already attached to network {}", added.target);
        }
        networks.push(network);
        networks.sort_by(|a, b| a.target.cmp(&b.target));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
