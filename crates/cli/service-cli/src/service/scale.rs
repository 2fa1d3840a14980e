//! `service scale`

use anyhow::{Result, anyhow, bail};
use clap::Args;
use client::{Context, ExitError, combine_failures, retry_on_conflict};
use engine_json::{Service, ServiceSpec};

use super::converge::Wait;
use super::{ConvergeOptions, UpdateKind, fetch_existing, submit_update};
use crate::risk::RiskOptions;

/// Arguments of `service scale`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Services and their numbers of replicas
    #[arg(value_name = "SERVICE=REPLICAS", required = true)]
    scales: Vec<String>,
    #[command(flatten)]
    waiting: ConvergeOptions,
    #[command(flatten)]
    risks: RiskOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let scales = arguments.scales.iter().map(|text| parse_scale(text)).collect::<Result<Vec<_>>>()?;
    let mut failures: Vec<String> = Vec::new();
    let mut scaled: Vec<(&str, Wait<'_>)> = Vec::new();
    for (name, replicas) in scales {
        match start(context, name, replicas, &arguments).await {
            Ok(wait) => scaled.push((name, wait)),
            Err(error) => failures.push(format!("{name}: {error:#}")),
        }
    }
    for (name, wait) in scaled {
        if let Err(error) = wait.run(context).await {
            if error.is::<ExitError>() {
                failures.iter().for_each(|failure| context.console.write_error_line(failure));
                return Err(error);
            }
            failures.push(format!("{name}: {error:#}"));
        }
    }
    combine_failures(&failures)
}

async fn start<'a>(
    context: &mut Context,
    name: &'a str,
    replicas: &str,
    arguments: &'a Arguments,
) -> Result<Wait<'a>> {
    let replicas = parse_replicas(replicas)?;
    let wait = Wait::before(context, "scale", name, &arguments.waiting).await?;
    retry_on_conflict(async || scale(context, name, replicas, &arguments.risks).await).await?;
    Ok(wait)
}

fn parse_scale(text: &str) -> Result<(&str, &str)> {
    let parts = text.split_once('=').filter(|(name, replicas)| !name.is_empty() && !replicas.is_empty());
    parts.ok_or_else(|| anyhow!("invalid scale specifier '{text}'.\nSee 'drover service scale --help'."))
}

fn parse_replicas(replicas: &str) -> Result<u64> {
    replicas.parse().map_err(|_| anyhow!("invalid replicas value {replicas}: it must be a whole number"))
}

fn scaled_spec(service: &Service, replicas: u64, risks: &RiskOptions) -> Result<ServiceSpec> {
    let mut spec = service.spec.clone();
    match (&mut spec.mode.replicated, &mut spec.mode.replicated_job) {
        (Some(mode), _) => mode.replicas = Some(replicas),
        (None, Some(job)) => job.total_completions = Some(replicas),
        (None, None) => bail!("scale can only be used with replicated or replicated-job mode"),
    }
    risks.accept(&mut spec);
    Ok(spec)
}

async fn scale(context: &mut Context, name: &str, replicas: u64, risks: &RiskOptions) -> Result<()> {
    let service = fetch_existing(context, name).await?;
    let spec = scaled_spec(&service, replicas, risks)?;
    let state = service.update_status.as_ref().map(|status| status.state.as_str());
    let is_paused = matches!(state, Some("paused" | "rollback_paused"));
    // An update without a change would resume a paused one. A pending spec may have another count than the running one.
    if spec != service.spec || service.pending_update.is_some() || !is_paused {
        submit_update(context, &service, &spec, UpdateKind::Change).await?;
    }
    context.console.write_line(&format!("{name} scaled to {replicas}"))?;
    if replicas == 0 && spec.autoscale_bounds().is_some_and(|bounds| bounds.min == 0) {
        context.console.write_error_line(&format!(
            "WARNING: {name} scales from zero, so the next request starts it again. To keep it stopped, run \
             `drover service update --autoscale none {name}`, which starts one replica, and scale it to 0 again"
        ));
    }
    Ok(())
}
