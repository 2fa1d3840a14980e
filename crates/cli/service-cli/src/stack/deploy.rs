//! `stack deploy`

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Result, bail, ensure};
use clap::Args;
use client::{Context, Route, credentials};
use engine_json::{
    Release, ReleaseAction, ReleaseRequest, ReleaseServiceRequest, ReleaseState, RouteSummary, ServiceSpec,
};
use format::escape;

use super::objects::{self, CreatedIds, KnownObjects};
use super::prepare::{BuiltProject, DeployOptions, DeploymentPlan, ServiceChange, without_output};
use super::prune::{self, WaitPolicy};
use super::state::StackState;
use super::wait::{self, AwaitedStage, ReleaseWait};
use super::{progress, release, summary, write_order};
use crate::service::converge::until_interrupted;
use crate::service::image::image_of;

/// Arguments of `stack deploy`.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    pub(super) options: DeployOptions,
    /// Do not wait until the services have converged; by default, the command waits if its output is a terminal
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
    fn is_detached(&self, context: &Context) -> bool {
        self.detach.unwrap_or(!context.console.is_terminal())
    }

    fn failure_action<'a>(&'a self, plan: &'a DeploymentPlan) -> Option<&'a str> {
        self.failure_action.as_deref().or(plan.stack.failure_action.as_deref())
    }
}

struct CommittedRelease {
    release: Release,
    /// Set if it has succeeded without a change, and its services are known to have converged.
    is_settled: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let began = Instant::now();
    let commit = arguments.options.commit().await.unwrap_or_default();
    let (project, mut state) = arguments.options.load(context, arguments.quiet).await?;
    let request = ReleaseRequest {
        id: release::new_id(),
        message: arguments.message.clone().unwrap_or_default(),
        commit,
        skip_request_check: arguments.skip_request_check,
        stop_jobs: arguments.stop_jobs,
        ..ReleaseRequest::default()
    };
    let mut known = KnownObjects::new(&arguments.options.stack, &state);
    let (plan, committed) = loop {
        let result = submit(context, &arguments, &project, state, &request, &mut known).await;
        if result.is_ok() || arguments.check_index.is_some() {
            break result?;
        }
        let Some(present) = known.state_for_retry(context).await else { break result? };
        state = present;
        context.console.write_error_line("Another command has changed the stack: planning again");
    };
    let command = wait::resume_command(&committed.release.stack, &committed.release.id);
    let result = until_interrupted(context, &command, tokio::signal::ctrl_c(), async |context| {
        follow(context, &arguments, &plan, committed, began).await
    })
    .await;
    plan.risks.warn(context);
    result
}

/// Plans a deployment, writes what its services refer to, and commits its release.
async fn submit(
    context: &mut Context,
    arguments: &Arguments,
    project: &BuiltProject,
    state: StackState,
    request: &ReleaseRequest,
    known: &mut KnownObjects<'_>,
) -> Result<(DeploymentPlan, CommittedRelease)> {
    let stack = &arguments.options.stack;
    let silent = without_output(context);
    let planning = Box::pin(arguments.options.plan(context, project, state, arguments.quiet));
    let (plan, releases) = tokio::join!(planning, release::list(&silent, stack));
    let plan = plan?;
    let missing_builds = plan.missing_builds();
    ensure!(missing_builds.is_empty(), "{}", missing_builds.join("\n"));
    ensure!(
        arguments.check_index.as_ref().is_none_or(|index| *index == plan.fingerprint),
        "stack {stack} has changed since it was planned: look at `stack plan` again"
    );
    let Some(releases) = releases? else {
        bail!(
            "{}: `drover info` shows what that waits for. Until then, deploy with the former client or with `docker stack deploy`",
            release::UNSUPPORTED
        );
    };
    warn_of_older_commit(context, arguments, &request.commit, &releases).await;
    if !arguments.quiet && !plan.current.services.is_empty() {
        print_changes(context, &plan);
    }
    plan.files.upload(context).await?;
    let ids = objects::write(context, &plan, known).await?;
    let request = complete_request(request.clone(), arguments, &plan, &ids);
    let committed = Box::pin(commit_release(context, arguments, &plan, &request)).await?;
    Ok((plan, committed))
}

async fn warn_of_older_commit(
    context: &mut Context,
    arguments: &Arguments,
    commit: &str,
    releases: &[Release],
) {
    let Some(running) = releases.iter().rfind(|release| release.state == ReleaseState::Succeeded) else {
        return;
    };
    if !commit.is_empty() && running.commit != commit && arguments.options.lacks_commit(&running.commit).await
    {
        let line = format!(
            "warning: this checkout ({commit}) lacks the commit {}, which {} has deployed",
            running.commit, running.user
        );
        context.console.write_error_line(&escape::line(&line));
    }
}

/// Standard output keeps the lines of Docker, which scripts read.
fn print_changes(context: &mut Context, plan: &DeploymentPlan) {
    for change in plan.services.iter().filter(|change| change.is_written()) {
        for line in summary::changes(change.current.as_ref().map(|service| &service.spec), &change.spec) {
            context.console.write_error_line(&line);
        }
    }
}

/// The release has succeeded, so that a failure to read the routes is no error.
async fn print_result(context: &mut Context, release: &Release, began: Instant) {
    let routes: Vec<RouteSummary> =
        context.engine.get(Route::new("/drover/routes")).await.unwrap_or_default();
    for line in summary::result(release, began.elapsed(), &routes) {
        context.console.write_error_line(&line);
    }
}

/// Commits a release. The tasks of an unchanged stack do not depend on it, so they are read in the same round trip.
async fn commit_release(
    context: &Context,
    arguments: &Arguments,
    plan: &DeploymentPlan,
    request: &ReleaseRequest,
) -> Result<CommittedRelease> {
    let stack = &arguments.options.stack;
    let has_changes = !plan.removed.is_empty() || plan.services.iter().any(ServiceChange::is_written);
    let names: BTreeSet<String> = plan.services.iter().map(|change| change.spec.name.clone()).collect();
    let convergence = async {
        if has_changes || arguments.is_detached(context) {
            return anyhow::Ok(false);
        }
        // An error must not cancel the other request. The wait repeats these reads.
        Ok(progress::unfinished_by_name(context, stack, &names).await.is_ok_and(|it| it.is_empty()))
    };
    let (release, has_converged) = tokio::try_join!(release::create(context, stack, request), convergence)?;
    let is_settled = has_converged
        && release.state == ReleaseState::Succeeded
        && release.services.iter().all(|service| service.action == ReleaseAction::Keep);
    Ok(CommittedRelease { release, is_settled })
}

fn complete_request(
    request: ReleaseRequest,
    arguments: &Arguments,
    plan: &DeploymentPlan,
    ids: &CreatedIds,
) -> ReleaseRequest {
    let service = |change: &ServiceChange| {
        let auth = arguments.with_registry_auth.then(|| credentials::auth_header(image_of(&change.spec)));
        let desired = plan.stack.services.iter().find(|service| service.spec.name == change.spec.name);
        let unchanged = change.current.as_ref().filter(|_| change.differences.is_empty());
        ReleaseServiceRequest {
            spec: objects::with_ids(&change.spec, ids),
            registry_auth: auth.unwrap_or_default(),
            keep_replicas: desired.is_some_and(|service| !service.has_replicas()),
            unchanged_at: unchanged.map(|service| service.version.index),
        }
    };
    ReleaseRequest {
        failure_action: arguments.failure_action(plan).unwrap_or_default().to_owned(),
        services: write_order::sorted(&plan.services).map(service).collect(),
        remove_first: arguments.detach == Some(true),
        remove: plan.removed.iter().map(|service| service.spec.name.clone()).collect(),
        ..request
    }
}

/// Reports a committed release, waits for it if that is asked for, and removes the objects that it no longer uses.
async fn follow(
    context: &mut Context,
    arguments: &Arguments,
    plan: &DeploymentPlan,
    CommittedRelease { release, is_settled }: CommittedRelease,
    began: Instant,
) -> Result<()> {
    let stack = &arguments.options.stack;
    let mut wait = ReleaseWait::new(stack, Some(plan), arguments.quiet);
    wait.report_writes(context, &release).await?;
    print_warnings(context, plan, &release);
    if arguments.detach != Some(true) && has_pruned_before_migration(plan, &release) {
        context.console.write_error_line("warning: services are removed before the jobs have run, since a dependency takes over a volume, port or route");
    }
    if objects::has_unused_versions(plan) && !release::is_another_unwritten(context, &release).await {
        objects::remove_unused_versions(context, stack, plan).await;
    }
    let is_detached = arguments.is_detached(context);
    if !is_detached {
        if !is_settled {
            let ended = wait.run(context, release.clone(), AwaitedStage::Ended).await?;
            if !arguments.quiet {
                print_result(context, &ended, began).await;
            }
        }
    } else if arguments.detach.is_none() && !plan.removed.is_empty() && !release::is_written(&release) {
        // Scripts rely on pruned services being gone when the command ends.
        wait.run(context, release.clone(), AwaitedStage::Written).await?;
    } else if release.state == ReleaseState::Failed {
        let warning =
            format!("WARNING: the release has failed: {}: {}", release.failed_service, release.reason);
        context.console.write_error_line(&escape::line(&warning));
    } else if !release::is_written(&release) {
        let (status, command) = (release::waiting_line(&release), wait::resume_command(stack, &release.id));
        context.console.write_line(&format!("{status}; `{command}` shows its outcome"))?;
    }
    if is_detached && arguments.detach.is_none() {
        progress::warn_of_pending_updates(context, stack, &plan.services).await;
    }
    if !plan.orphans.is_empty() && release::is_another_unwritten(context, &release).await {
        let line = "Keeping networks, secrets and configs until a later --prune: another release is queued";
        return Ok(context.console.write_line(line)?);
    }
    let policy = if is_detached { WaitPolicy::Never } else { WaitPolicy::UntilTasksStop };
    prune::remove(context, stack, &plan.orphans, policy).await
}

/// Returns `true` if a new release has removed a service already, although it runs a job on which others depend.
fn has_pruned_before_migration(plan: &DeploymentPlan, release: &Release) -> bool {
    let runs_once = |spec: &ServiceSpec| {
        (spec.mode.replicated_job.is_some() || spec.mode.global_job.is_some())
            && !spec.labels.contains_key(label::SCHEDULE.name)
    };
    let removed = release.services.iter().filter(|service| service.action == ReleaseAction::Remove);
    let mut removed = removed.filter_map(|service| plan.current.service(&service.name));
    let mut awaited = write_order::dependencies(&plan.services).into_iter().map(|(_, to)| &plan.services[to]);
    removed.any(|service| !runs_once(&service.spec))
        && awaited.any(|change| change.is_written() && runs_once(&change.spec))
}

fn print_warnings(context: &mut Context, plan: &DeploymentPlan, release: &Release) {
    for service in release.services.iter().filter(|service| !service.warnings.is_empty()) {
        let Some(change) = plan.services.iter().find(|change| change.spec.name == service.name) else {
            continue;
        };
        let warnings = unreported(Some(service.warnings.clone()), &change.spec);
        for warning in warnings.iter().filter(|warning| !plan.risks.covers(warning)) {
            context.console.write_error_line(warning);
        }
    }
}

/// Returns the daemon's warnings except those about labels, which were printed with their places in the files.
fn unreported(warnings: Option<Vec<String>>, spec: &ServiceSpec) -> Vec<String> {
    let reported = spec.label_warnings();
    warnings.into_iter().flatten().filter(|warning| !reported.contains(warning)).collect()
}
