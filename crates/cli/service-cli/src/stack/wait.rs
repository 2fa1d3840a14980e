//! `stack wait`, and the wait of other commands for their release. Managers decide its outcome.

mod failure;
mod killed;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, bail};
use clap::Args;
use client::Context;
use engine_json::{ProgressPhase, Release, ReleaseAction, ReleaseService, ReleaseState, Revision, Service};

use super::progress::{self, POLL, StackProgress};
use super::release;
use crate::revision;
use crate::service::converge::remedies::Remedies;
use crate::service::converge::{poll, until_interrupted};
use crate::service::verdict;

/// Arguments of `stack wait`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the stack
    stack: String,
    /// The revision or id of a release; by default, the latest one of a user
    release: Option<String>,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let Arguments { stack, release: name, quiet } = arguments;
    let releases = release::select(context, &stack, name.as_deref()).await;
    if name.is_none() {
        let revisions = revision::recorded(context, &stack).await.unwrap_or_default();
        for line in later_revision_warnings(&revisions, releases.as_deref().unwrap_or_default()) {
            context.console.write_error_line(&line);
        }
    }
    let releases = releases?;
    // The success of an automatic rollback must not hide the failure that has caused it.
    let latest = releases.iter().rfind(|it| releases.iter().all(|failed| failed.rollback_id != it.id));
    until_ended(context, &stack, &latest.context("the stack has no release")?.id, quiet).await
}

/// Names the latest revision of each service that another command has changed after the last release.
fn later_revision_warnings(revisions: &[Revision], releases: &[Release]) -> Vec<String> {
    let released = releases.iter().filter_map(|release| release.revision).max();
    let later =
        revisions.iter().filter(|it| it.stack_revision > released && it.action != "automatic rollback");
    let mut lines = BTreeMap::new();
    for Revision { stack_revision, spec, outcome, .. } in later {
        let (number, name) = (stack_revision.unwrap_or_default(), &spec.name);
        let change = format!("revision {number} has changed {name} outside of a release");
        lines.insert(name, format!("WARNING: {change}, so this command ignores its outcome: {outcome}"));
    }
    lines.into_values().collect()
}

/// Waits for a release, and fails unless it succeeds.
pub(super) async fn until_ended(context: &mut Context, stack: &str, id: &str, is_quiet: bool) -> Result<()> {
    until_interrupted(context, &resume_command(stack, id), tokio::signal::ctrl_c(), async |context| {
        let release = release::fetch(context, stack, id).await?;
        ReleaseWait::new(stack, is_quiet).run(context, release).await.map(drop)
    })
    .await
}

pub(super) fn resume_command(stack: &str, id: &str) -> String {
    format!("drover stack wait {stack} {id}")
}

/// The wait for one release.
pub(super) struct ReleaseWait<'a> {
    stack: &'a str,
    /// Set if this command has deployed the release.
    is_deployment: bool,
    is_quiet: bool,
    /// The services whose writes are reported.
    reported: BTreeSet<String>,
    /// The unchanged services that have yet to be examined.
    kept: BTreeSet<String>,
    /// The last line that has said what visitors get.
    serving_line: String,
    progress: StackProgress<'a>,
}

impl<'a> ReleaseWait<'a> {
    fn new(stack: &'a str, is_quiet: bool) -> Self {
        Self {
            stack,
            is_deployment: false,
            is_quiet,
            reported: BTreeSet::new(),
            kept: BTreeSet::new(),
            serving_line: String::new(),
            progress: StackProgress::new(stack, is_quiet),
        }
    }

    pub(super) fn of_deployment(stack: &'a str, is_quiet: bool) -> Self {
        Self { is_deployment: true, ..Self::new(stack, is_quiet) }
    }

    /// Notes the services that were written since the last call. A deployment prints them.
    pub(super) fn report_writes(&mut self, context: &mut Context, release: &Release) -> Result<()> {
        let mut lines = Vec::new();
        for service in &release.services {
            let name = &service.name;
            let Some(line) = write_line(service).filter(|_| self.reported.insert(name.clone())) else {
                continue;
            };
            lines.push(line);
            match service.action {
                ReleaseAction::Create | ReleaseAction::Update => {
                    self.progress.awaited.insert(name.clone());
                }
                ReleaseAction::Keep => {
                    self.kept.insert(name.clone());
                }
                ReleaseAction::Remove | ReleaseAction::Cancel | ReleaseAction::Undecided => {}
            }
        }
        if !self.is_deployment {
            return Ok(());
        }
        if lines.len() > 1 && release.services.iter().all(|service| service.action == ReleaseAction::Keep) {
            let names: Vec<&str> = release.services.iter().map(|service| service.name.as_str()).collect();
            lines = vec![format!("Keeping services {}", names.join(", "))];
        }
        for line in lines {
            self.progress.display.erase(&mut context.console)?;
            context.console.write_line(&line)?;
        }
        Ok(())
    }

    /// Adds the unchanged services that lack replicas to the awaited ones.
    async fn await_unfinished(&mut self, context: &Context) -> Result<()> {
        let names = std::mem::take(&mut self.kept);
        if names.is_empty() {
            return Ok(());
        }
        self.progress.awaited.extend(progress::unfinished_by_name(context, self.stack, &names).await?);
        Ok(())
    }

    /// Displays the progress until the release ends. Fails unless it succeeds.
    pub(super) async fn run(&mut self, context: &mut Context, release: Release) -> Result<Release> {
        let release = self.follow(context, release).await?;
        let (stack, name) = (self.stack, release::name(&release));
        if release.state == ReleaseState::Failed {
            self.print_serving(context, &release.id).await;
        }
        self.print_verdicts(context, &release).await;
        match release.state {
            ReleaseState::Succeeded => self.report_success(context, &release).await.map(|()| release),
            ReleaseState::Queued | ReleaseState::Running => Ok(release),
            ReleaseState::Failed => {
                let message = self.explain_failure(context, &release).await?;
                self.print_serving(context, &release.id).await;
                bail!(message)
            }
            ReleaseState::Cancelled | ReleaseState::Superseded => {
                bail!(
                    "release {name} of stack {stack} was {}{}",
                    release.state.as_str(),
                    failure::cause(&release)
                )
            }
        }
    }

    /// Prints what visitors get, unless the last such line still holds.
    async fn print_serving(&mut self, context: &mut Context, id: &str) {
        let Ok(Release { visitors, .. }) = release::fetch(context, self.stack, id).await else { return };
        if !visitors.is_empty() && visitors != self.serving_line {
            context.console.write_error_line(&format::escape::line(&visitors));
            self.serving_line = visitors;
        }
    }

    /// Prints the request checks from the revisions of a release, since its services may have later ones by now.
    async fn print_verdicts(&self, context: &mut Context, release: &Release) {
        let Some(number) = release.revision else { return };
        let revisions = revision::recorded(context, self.stack).await.unwrap_or_default();
        for revision in revisions.into_iter().filter(|it| it.stack_revision == Some(number)) {
            let service = Service { spec: revision.spec, verdict: revision.verdict, ..Service::default() };
            if let Some(line) = verdict::line(&service) {
                context.console.write_error_line(&line);
            }
        }
    }

    async fn follow(&mut self, context: &mut Context, mut release: Release) -> Result<Release> {
        let mut remedies = Remedies::new();
        let mut waiting_line = String::new();
        loop {
            self.report_writes(context, &release)?;
            self.await_unfinished(context).await?;
            if release.state.has_ended() {
                self.progress.display.erase(&mut context.console)?;
                return Ok(release);
            }
            if !self.progress.awaited.is_empty() {
                self.progress.poll(context, release.created_at).await?;
                // A log keeps every line, so it gets the progress only when that explains a long wait.
                if context.console.is_terminal() || remedies.has_stalled() {
                    self.progress.draw(context)?;
                }
            }
            let StackProgress { display, services, .. } = &mut self.progress;
            if release.state != ReleaseState::Queued {
                remedies.print_if_due(context, display, services, &release.remedy).await?;
            } else if waiting_line != release::waiting_line(&release) {
                waiting_line = release::waiting_line(&release);
                display.print_line(&mut context.console, &waiting_line)?;
            }
            tokio::time::sleep(POLL).await;
            release = release::fetch(context, self.stack, &release.id).await?;
        }
    }

    /// Polls the services of an ended release, except for those that a later one has changed.
    async fn poll_own_services(&mut self, context: &mut Context, own: &Release) -> Result<()> {
        self.progress.poll(context, own.created_at).await?;
        let releases = poll::retry(|| release::list(context, self.stack)).await?.unwrap_or_default();
        let later = releases.iter().skip_while(|release| release.id != own.id).skip(1);
        for service in later.flat_map(|release| &release.services) {
            if !matches!(service.action, ReleaseAction::Keep | ReleaseAction::Undecided) {
                self.progress.awaited.remove(&service.name);
            }
        }
        let StackProgress { services, awaited, .. } = &mut self.progress;
        services.retain(|service| awaited.contains(&service.name));
        Ok(())
    }

    /// Reports a success, and warns of the services that lack replicas nevertheless.
    async fn report_success(&mut self, context: &mut Context, release: &Release) -> Result<()> {
        if self.progress.awaited.is_empty() && self.is_deployment {
            return Ok(());
        }
        self.poll_own_services(context, release).await?;
        self.progress.finish(context, release.created_at).await?;
        killed::warn(context, release).await;
        Ok(())
    }

    /// Returns the error message for a failed release. Its rollbacks come first, so that the stack is stable afterwards.
    async fn explain_failure(&mut self, context: &mut Context, release: &Release) -> Result<String> {
        let stack = self.stack;
        // Hints about the last tasks precede their output.
        self.poll_own_services(context, release).await?;
        failure::print_output(context, release).await;
        while self.progress.is_in(ProgressPhase::RollingBack) {
            if context.console.is_terminal() {
                self.progress.draw(context)?;
            }
            tokio::time::sleep(POLL).await;
            self.poll_own_services(context, release).await?;
        }
        self.progress.display.erase(&mut context.console)?;
        let services: Vec<Service> = progress::services(context, stack).await?;
        let message = failure::describe(release, &services);
        if release.rollback_id.is_empty() {
            return Ok(message);
        }
        let rollback = release::fetch(context, stack, &release.rollback_id).await?;
        let target = rollback.restored_revision.unwrap_or_default();
        context.console.write_line(&format!(
            "The release has failed: rolling back stack {stack} to revision {target}"
        ))?;
        let rollback = Self::new(stack, self.is_quiet).follow(context, rollback).await?;
        Ok(if rollback.state == ReleaseState::Succeeded {
            format!("{message}\nstack {stack} was rolled back to revision {target}")
        } else {
            let (state, cause) = (rollback.state.as_str(), failure::cause(&rollback));
            format!("{message}\nthe rollback to revision {target} has ended as {state}{cause}")
        })
    }
}

fn write_line(ReleaseService { name, id, action, .. }: &ReleaseService) -> Option<String> {
    match action {
        ReleaseAction::Create => Some(format!("Creating service {name}")),
        ReleaseAction::Update => Some(format!("Updating service {name} (id: {id})")),
        ReleaseAction::Keep => Some(format!("Keeping service {name} (id: {id})")),
        ReleaseAction::Remove => Some(format!("Removing service {name}")),
        ReleaseAction::Cancel | ReleaseAction::Undecided => None,
    }
}
