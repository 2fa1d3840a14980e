//! Routes that restore from a target: first the cluster state, then images and volumes.

mod plan;
mod removed_stack;
mod state;

use std::time::Duration;

use backup_schedule::{BackupSelector, Manifest};
use control::{AwaitedReplicas, Control, CutoverStep, StackPart};
use engine_json::{BackupEntry, OperationProgress, RestoreReport, StateRestoreRequest, Time};
use model::BackupTarget;
use node_client::backup::{IMAGE_REPOSITORY, Progress};
use store::View;

use self::plan::{Group, Scope};
use self::removed_stack::RemovedStack;
use super::backup_target::current_view;
use super::route_table::Routes;
use super::volume_move::to_progress;
use super::volume_restore::{describe_restore, restore_backup};
use crate::api_http::operation::{self, OnDisconnect, Reporter};
use crate::permission::Permission;
use crate::request::{App, Query, RouteResult};
use crate::{ApiError, respond};

/// The time for which a failed restore waits until the replicas have their former copies again.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(60);

/// A restore continues after an interruption of its client. A repetition has to plan with its result.
static RUNNING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Administer, StateRestoreRequest::PATH, state::restore)
        .get(Permission::Administer, "/drover/backups/restore", preview)
        .post(Permission::Administer, "/drover/backups/restore", restore)
}

async fn preview(app: App, query: Query) -> RouteResult {
    let (scope, at, target) = parse_request(&app, &query).await?;
    let (backups, view) = (app.backend.backups()?, current_view(&app).await?);
    let (manifests, _) = backups.list_all(&target).await?;
    let (at, mut report) = (whole_run(at, &manifests)?, RestoreReport::default());
    let groups = plan::groups(&view, &manifests, &scope, &at, &mut report);
    let mut entries = Vec::from_iter(groups.iter().flat_map(|it| describe_restore(&view, &it.manifest, "")));
    let removed = RemovedStack::find(&backups, &view, &manifests, &scope, &at).await?;
    report
        .remaining
        .extend(plan::describe_unsaved_stack(&view, &manifests, &scope).filter(|_| removed.is_none()));
    entries.extend(removed.as_ref().map(RemovedStack::describe));
    let notes = report.notes.into_iter().chain(report.remaining);
    entries.extend(notes.map(|details| BackupEntry { details, ..BackupEntry::default() }));
    Ok(respond::ok(&entries))
}

async fn restore(app: App, query: Query) -> RouteResult {
    let ((scope, at, target), control) = (parse_request(&app, &query).await?, app.control()?);
    let on_disconnect = match scope {
        Scope::Unavailable => OnDisconnect::Continue,
        // A user who has chosen the wrong stack can interrupt the command.
        Scope::Stack(_) => OnDisconnect::Cancel,
    };
    Ok(operation::respond(on_disconnect, move |reporter| async move {
        if RUNNING.try_lock().is_err() {
            reporter.report(OperationProgress::new("backups", "waiting for an earlier restore"));
        }
        let _running = RUNNING.lock().await;
        Recovery { app, control, target, reporter }.run(&scope, at).await
    }))
}

async fn parse_request(app: &App, query: &Query) -> Result<(Scope, BackupSelector, BackupTarget), ApiError> {
    let scope = match query.text("stack") {
        "" => Scope::Unavailable,
        stack => Scope::Stack(stack.to_owned()),
    };
    let at = parse_at(query.text("at"))?;
    let target = app.control()?.linearizable_view().await?.backup_target().cloned();
    let target = target.ok_or_else(|| {
        ApiError::bad_request("the cluster has no backup target: see `drover backup target set`")
    })?;
    Ok((scope, at, target))
}

fn whole_run(at: BackupSelector, manifests: &[Manifest]) -> Result<BackupSelector, ApiError> {
    at.with_whole_run(manifests).ok_or_else(|| {
        ApiError::bad_request(
            "the target has no backup with that id, or several: see `drover backup ls --all`",
        )
    })
}

pub(super) fn parse_at(text: &str) -> Result<BackupSelector, ApiError> {
    BackupSelector::parse(text, Time::now()).ok_or_else(|| {
        ApiError::bad_request(format!(
            "{text:?} is not an age such as 2h, a date or time such as 2027-01-02 16:10, or an id of `drover backup ls --all`"
        ))
    })
}

/// A restore in a running cluster.
struct Recovery {
    app: App,
    control: Control,
    target: BackupTarget,
    reporter: Reporter,
}

impl Recovery {
    /// Continues after the failure of a part, so that one damaged backup does not delay the others.
    async fn run(&self, scope: &Scope, at: BackupSelector) -> Result<RestoreReport, ApiError> {
        self.reporter.report(OperationProgress::new("backups", "reading the list"));
        let backups = self.app.backend.backups()?;
        let (manifests, unreadable) = backups.list_all(&self.target).await?;
        let at = whole_run(at, &manifests)?;
        let notes = self.control.replace_lost_nodes().await?;
        let view = self.control.linearizable_view().await?;
        let mut report = RestoreReport { notes, remaining: Vec::new(), rehearsal: view.is_rehearsal() };
        let removed = RemovedStack::find(&backups, &view, &manifests, scope, &at).await?;
        report
            .remaining
            .extend(plan::describe_unsaved_stack(&view, &manifests, scope).filter(|_| removed.is_none()));
        let needs_images = report.rehearsal || *scope == Scope::Unavailable;
        let state = plan::state_manifest(&view, &manifests).filter(|_| needs_images);
        if let Some(manifest) = removed.as_ref().map(|it| &it.manifest).or(state) {
            if let Err(error) = self.restore_images(manifest).await {
                report.remaining.push(format!("images: {}", error.message));
            }
            let missing = manifest.state().into_iter().flat_map(|state| &state.missing_images);
            report.notes.extend(missing.map(|image| format!("the backup lacks the image {image}")));
        }
        let mut replicas = AwaitedReplicas::default();
        let groups = plan::groups(&view, &manifests, scope, &at, &mut RestoreReport::default());
        let mut dump_services = Vec::from_iter(groups.iter().flat_map(Group::dump_services));
        for mut group in groups {
            // Groups with dumps come last, and need their services.
            if let Some(stack) = removed.as_ref().filter(|_| group.has_dump() && !dump_services.is_empty()) {
                let names = std::mem::take(&mut dump_services);
                stack
                    .restore(&self.control, StackPart::DumpServices(&names), &self.reporter, &mut report)
                    .await;
            }
            if let Err(error) = backup_schedule::check_choice(&group.manifest, &at, &unreadable) {
                report.remaining.push(format!("{}: {error}", group.names()));
                continue;
            }
            group.follow_bindings(&self.control.view());
            match self.restore_group(&group, scope, &mut replicas).await {
                Ok(notes) => report.notes.extend(notes),
                Err(error) => report.remaining.push(format!("{}: {}", group.names(), error.message)),
            }
        }
        if let Some(stack) = removed {
            stack.restore(&self.control, StackPart::All, &self.reporter, &mut report).await;
        }
        // What lacks a backup has to go to the nodes that were just chosen, unless it was created there.
        plan::groups(&self.control.linearizable_view().await?, &manifests, scope, &at, &mut report);
        if *scope == Scope::Unavailable {
            report.notes.extend(control::unreplaced_services(&self.control.view()));
            self.control.remove_replaced_nodes().await?;
            if report.rehearsal || !report.remaining.is_empty() {
                report.remaining.extend(control::unmet_constraints(&self.control.view()));
            }
        }
        if let Scope::Stack(stack) = scope
            && report.remaining.is_empty()
        {
            report.notes.extend(replicas.remove_blocked(&self.control.view()));
            let progress = |step: CutoverStep| self.reporter.report(to_progress(step));
            let started = self.control.wait_for_replicas(&replicas, stack, &progress).await;
            report.remaining.extend(started.err().map(|error| error.message));
        }
        Ok(report)
    }

    async fn restore_images(&self, manifest: &Manifest) -> Result<(), ApiError> {
        let Some(state) = manifest.state().filter(|state| !state.images.is_empty()) else { return Ok(()) };
        let repository = self.app.backend.backups()?.repository(&self.target, IMAGE_REPOSITORY).await?;
        let progress = |step: Progress| {
            self.reporter.report(
                OperationProgress::new(step.subject, step.action)
                    .with_bytes(step.done_bytes, step.total_bytes),
            );
        };
        let result = self
            .app
            .nodes
            .restore_all_images(&self.control.view(), &repository, &state.images, &progress)
            .await;
        self.control.retry_all_keepers().await?;
        result.map_err(|error| ApiError::internal(format::error_chain(&error)))
    }

    async fn restore_group(
        &self,
        group: &Group,
        scope: &Scope,
        replicas: &mut AwaitedReplicas,
    ) -> Result<Vec<String>, ApiError> {
        let view = self.control.linearizable_view().await?;
        // Earlier groups may have taken hours.
        if *scope == Scope::Unavailable && !group.copies.iter().all(|copy| copy.is_unavailable(&view)) {
            return Err(ApiError::bad_request("its node has returned, or another command has restored it"));
        }
        let node = control::restore_destination(&view, &group.copies).map(|node| node.id.to_string());
        let node =
            node.ok_or_else(|| ApiError::bad_request(plan::describe_unplaced(&view, &group.copies)))?;
        let progress = |step: CutoverStep| self.reporter.report(to_progress(step));
        let restored = restore_backup(&self.app, &self.target, &group.manifest, &node, &progress).await;
        if restored.is_err() && !group.has_cutover(&view) {
            // The report and a repetition would take the rollback for another operation.
            let mut views = self.control.proposer().views();
            let ended = views.wait_for(|view: &View| !group.has_cutover(view));
            let _is_late = tokio::time::timeout(ROLLBACK_TIMEOUT, ended).await.is_err();
        }
        let restored = restored?;
        replicas.merge(restored.replicas);
        let instant = group.manifest.instant.to_fixed_width();
        let summary = format!("restored {} on node {}, as of {instant:.19}Z", group.names(), restored.node);
        Ok([summary].into_iter().chain(restored.notes).collect())
    }
}
