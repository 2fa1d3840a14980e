//! `stack deploy`

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use anyhow::{Result, ensure};
use build_cli::TagMode;
use clap::Args;
use client::{Context, Error, Route, credentials};
use engine_json::{
    ObjectKind, PlanAction, PlanStep, PlannedMount, Release, ReleaseAction, ReleaseState, RouteSummary,
    StackDeployment, StackPlan, StackRequest,
};
use format::escape;
use http::StatusCode;

use super::options::DeployOptions;
use super::planning::{Planning, print_changes, print_new};
use super::wait::{self, ReleaseWait};
use super::{git, progress, release};
use crate::difference::without_archives;
use crate::service::converge::until_interrupted;

/// The number of times that a deployment plans again because of simultaneous ones.
const RETRIES_MAX: usize = 10;

/// Arguments of `stack deploy`.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    pub(super) options: DeployOptions,
    /// Do not wait for the outcome of the release
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    detach: Option<bool>,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
    /// Send the registry credentials in ~/.docker/config.json to the cluster
    #[arg(long)]
    with_registry_auth: bool,
    /// Deploy only if the stack is unchanged since `stack plan` printed this index
    #[arg(long, value_name = "INDEX")]
    check_index: Option<String>,
    /// A description of the release, for `stack history`
    #[arg(short, long, value_name = "TEXT")]
    message: Option<String>,
    /// What follows if the release fails; by default, the setting of the compose file or of the cluster
    #[arg(long, value_name = "ACTION", value_parser = ["pause", "rollback"])]
    failure_action: Option<String>,
    /// Do not fail this release because of its responses, as for a maintenance page
    #[arg(long)]
    skip_request_check: bool,
    /// Supersede all earlier releases, and stop the jobs that would delay this one; a migration may be left half applied
    #[arg(long)]
    stop_jobs: bool,
}

impl Arguments {
    fn is_detached(&self) -> bool {
        self.detach.unwrap_or(false)
    }

    fn complete(&self, request: &mut StackRequest, commit: String) {
        request.check_index.clone_from(&self.check_index);
        let release = &mut request.release;
        release.id = release::new_id();
        release.message = self.message.clone().unwrap_or_default();
        release.commit = commit;
        release.skip_request_check = self.skip_request_check;
        release.stop_jobs = self.stop_jobs;
        release.remove_first = self.is_detached();
        if let Some(action) = &self.failure_action {
            release.failure_action.clone_from(action);
        }
        for service in release.services.iter_mut().filter(|_| self.with_registry_auth) {
            service.registry_auth = credentials::auth_header(service.spec.image());
        }
    }
}

/// A committed deployment.
struct Deployment {
    plan: StackPlan,
    result: StackDeployment,
    /// The TCP ports in the files, each with its service.
    ports: Vec<String>,
    /// Set if it has succeeded without a change, and its services are known to have converged.
    is_settled: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let (began, options) = (Instant::now(), &arguments.options);
    let mut planning = Planning::load(context, options).await?;
    let commit = git::commit(planning.directory()).await?;
    arguments.complete(&mut planning.request, commit.unwrap_or_default());
    planning
        .build(context, options.build_node.as_deref(), options.build_log(arguments.quiet), TagMode::Assign)
        .await?;
    let mut retries = 0;
    let deployment = loop {
        match Box::pin(submit(context, &arguments, &mut planning)).await {
            Err(error) if is_conflict(&error) && retries < RETRIES_MAX => retries += 1,
            result => break result?,
        }
    };
    let command = wait::resume_command(&planning.stack.name, &deployment.result.release.id);
    let result = until_interrupted(context, &command, tokio::signal::ctrl_c(), async |context| {
        follow(context, &arguments, &deployment, began).await
    })
    .await;
    print_new(context, &deployment.plan.notes, &deployment.plan.repeated);
    result
}

fn is_conflict(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(Error::ErrorResponse { status: StatusCode::CONFLICT, .. }))
}

/// Gets the plan, uploads its archives, and lets the manager commit it.
async fn submit(context: &mut Context, arguments: &Arguments, planning: &mut Planning) -> Result<Deployment> {
    let stack = &planning.stack.name.clone();
    let plan = planning.fetch_after_adoption(context).await?;
    let shown = planning.request.expected.replace(plan.effects());
    if shown.is_none() || !plan.refusals.is_empty() {
        planning.report(context, &plan)?;
    }
    ensure!(plan.missing_builds.is_empty(), "{}", plan.missing_builds.join("\n"));
    if shown != planning.request.expected {
        print_changes(context, &plan, planning.directory(), arguments.quiet).await;
        print_mounts(context, &plan)?;
    }
    planning.archives.upload(context, &plan.archives).await?;
    // The progress of an unchanged stack does not depend on its release, so it is read in the same round trip.
    let convergence = async {
        let services = plan.steps.iter().filter(|step| step.kind == ObjectKind::Service);
        if services.clone().any(|step| step.action != PlanAction::Keep) || arguments.is_detached() {
            return false;
        }
        let names = services.map(|step| step.name.clone()).collect();
        progress::unfinished_by_name(context, stack, &names).await.is_ok_and(|it| it.is_empty())
    };
    let (result, has_converged) = tokio::join!(release::deploy(context, planning), convergence);
    let result = result?;
    let is_settled = has_converged
        && result.release.state == ReleaseState::Succeeded
        && result.release.services.iter().all(|service| service.action == ReleaseAction::Keep);
    Ok(Deployment { plan, result, ports: published_ports(&planning.request), is_settled })
}

/// Such a port has no URL: neither its protocol nor the address by which clients reach the nodes is known.
fn published_ports(request: &StackRequest) -> Vec<String> {
    let mut names = Vec::new();
    for spec in request.release.services.iter().map(|service| &service.spec) {
        let ports = spec.endpoint_spec.iter().flat_map(|endpoint| &endpoint.ports);
        let tcp = ports.filter(|port| port.published_port != 0 && matches!(&*port.protocol, "" | "tcp"));
        names.extend(tcp.map(|port| format!("{} ({})", port.published_port, spec.name)));
    }
    names
}

/// Returns the mounts of the project's files that are new, or whose settings or files change.
fn changed_mounts(step: &PlanStep) -> impl Iterator<Item = &PlannedMount> {
    let difference = step.fields.iter().find(|it| it.field.ends_with(".Mounts"));
    let [old, new] = difference.map(|it| [&it.from, &it.to].map(without_archives)).unwrap_or_default();
    step.project_mounts.iter().filter(move |mount| {
        let is_added = new.iter().any(|it| it.target == mount.target && !old.contains(it));
        step.action == PlanAction::Create || is_added || !mount.changes.is_empty()
    })
}

fn print_mounts(context: &mut Context, plan: &StackPlan) -> Result<()> {
    let mut sources: BTreeMap<_, BTreeSet<&String>> = BTreeMap::new();
    for mount in plan.steps.iter().flat_map(changed_mounts) {
        sources.entry((&mount.source, &mount.description)).or_default().extend(&mount.changes);
    }
    // A mount also has the changes of the mounts in it.
    let mut printed = BTreeSet::new();
    for ((source, description), mut changes) in sources {
        changes.retain(|change| printed.insert(*change));
        context.console.write_line(&format!("Mounting {source}: {description}"))?;
        for change in format::abridged(changes.into_iter().cloned().collect()) {
            context.console.write_line(&format!("  {change}"))?;
        }
    }
    Ok(())
}

/// Reports a committed release, and waits for it if that is asked for.
async fn follow(
    context: &mut Context,
    arguments: &Arguments,
    deployment: &Deployment,
    began: Instant,
) -> Result<()> {
    let StackDeployment { written, release, warnings, pruned } = &deployment.result;
    let stack = &release.stack;
    print_objects(context, written)?;
    let mut wait = ReleaseWait::of_deployment(stack, arguments.quiet);
    wait.report_writes(context, release)?;
    for lines in release.services.iter().map(|service| &service.warnings).chain([warnings]) {
        print_new(context, lines, &deployment.plan.repeated);
    }
    print_objects(context, pruned)?;
    if !arguments.is_detached() {
        let ended = match deployment.is_settled {
            true => release.clone(),
            false => wait.run(context, release.clone()).await?,
        };
        if !arguments.quiet {
            print_result(context, &ended, &deployment.ports, began).await;
        }
    } else if release.state == ReleaseState::Failed {
        let warning =
            format!("WARNING: the release has failed: {}: {}", release.failed_service, release.reason);
        context.console.write_error_line(&escape::line(&warning));
    } else if !release::is_written(release) {
        let (status, command) = (release::waiting_line(release), wait::resume_command(stack, &release.id));
        context.console.write_line(&format!("{status}; `{command}` shows its outcome"))?;
    }
    Ok(())
}

fn print_objects(context: &mut Context, steps: &[PlanStep]) -> Result<()> {
    for step in steps {
        let object = step.kind.key(&step.name);
        context.console.write_line(&match step.action {
            PlanAction::Create => format!("Creating {object}"),
            PlanAction::Update => format!("Updating {object}"),
            PlanAction::Remove => format!("Removing {object}"),
            PlanAction::Keep => {
                format!("Keeping {object} until a later --prune: {}", step.warnings.join("; "))
            }
        })?;
    }
    Ok(())
}

/// The release has succeeded, so that a failure to read the routes is no error.
async fn print_result(context: &mut Context, release: &Release, ports: &[String], began: Instant) {
    let routes: Vec<RouteSummary> =
        context.engine.get(Route::new("/drover/routes")).await.unwrap_or_default();
    let (stack, seconds) = (&release.stack, began.elapsed().as_secs());
    let mut outcome = match release.revision {
        Some(number) => format!("Deployed {stack} as revision {number} in {seconds} s"),
        None => format!("Stack {stack} is up to date"),
    };
    let (mut unchanged_urls, mut lines) = (Vec::new(), Vec::new());
    for route in routes.iter().filter(|route| release.services.iter().any(|it| it.name == route.service_name))
    {
        let state = if !route.problems.is_empty() {
            route.problems.join("; ")
        } else if route.port_closed {
            format!("no replica listens on port {}", route.target_port)
        } else if release.revision.is_none() {
            unchanged_urls.push(route.url.as_str());
            continue;
        } else {
            "ready".to_owned()
        };
        lines.push(format!("  {}: {state}", route.url));
    }
    if release.revision.is_some() && !ports.is_empty() {
        lines.push(format!("  published ports: {}", format::abridged(ports.to_vec()).join(", ")));
    }
    if !unchanged_urls.is_empty() {
        outcome = format!("{outcome} at {}", unchanged_urls.join(" "));
    }
    for line in std::iter::once(&outcome).chain(&lines) {
        context.console.write_error_line(&escape::line(line));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_mounts_that_are_new_or_change_are_printed() {
        let upload = |target: &str, digit: &str| {
            let source = format!("project.invalid/shop@sha256:{}", digit.repeat(64));
            json!({"Type": "image", "Source": source, "Target": target})
        };
        let volume = json!({"Type": "volume", "Source": "shop_a", "Target": "/a"});
        let running = json!([upload("/a", "1"), upload("/b", "1")]);
        for (action, from, changes, expected) in [
            (PlanAction::Create, running.clone(), &[][..], "/a /b"),
            (PlanAction::Update, running, &[], ""),
            (PlanAction::Update, json!([upload("/a", "2"), upload("/b", "2")]), &["changed ./a"], "/a"),
            (PlanAction::Update, json!([upload("/a", "1")]), &[], "/b"),
            (PlanAction::Update, json!([volume, upload("/b", "1")]), &[], "/a"),
        ] {
            let to = json!([upload("/a", "1"), upload("/b", "1")]);
            let mut step = PlanStep::new(action, ObjectKind::Service, "shop_web");
            step.fields.push(engine_json::Difference { field: "ContainerSpec.Mounts".into(), from, to });
            step.project_mounts =
                from_value(json!([{"Target": "/a", "Changes": changes}, {"Target": "/b"}])).unwrap();

            let printed = Vec::from_iter(changed_mounts(&step).map(|mount| mount.target.as_str()));

            assert_eq!(printed.join(" "), expected, "{step:?}");
        }
    }
}
