//! Routes that restore from a target: first the cluster state, then images and volumes.

mod state;

use backup_schedule::restore_plan::{self, RemovedStack, Scope, Steps};
use backup_schedule::{BackupSelector, Manifest};
use control::{AwaitedReplicas, Control, OperationClient, Outcomes, Restored};
use engine_json::{BackupEntry, OperationProgress, RestoreReport, StateRestoreRequest, Time};
use model::{BackupTarget, CutoverStep, RestoreKind, VolumeAction};

use super::backup_target::current_view;
use super::route_table::Routes;
use super::volume_move::{client_state, to_progress};
use super::volume_restore::destination;
use crate::api_http::operation::{self, OnDisconnect};
use crate::permission::Permission;
use crate::request::{App, Query, RouteResult};
use crate::{ApiError, respond};

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Administer, StateRestoreRequest::PATH, state::restore)
        .get(Permission::Administer, "/drover/backups/restore", preview)
        .post(Permission::Administer, "/drover/backups/restore", restore)
}

async fn preview(app: App, query: Query) -> RouteResult {
    let (scope, at, target) = parse_request(&app, &query).await?;
    let (backups, view) = (app.backend.backups()?, current_view(&app).await?);
    let (manifests, unreadable) = backups.list_all(&target).await?;
    let at = whole_run(at, &manifests)?;
    let removed = backups.find_removed_stack(&view, &manifests, &scope, &at).await?;
    let steps = Steps::plan(&view, (&manifests, &unreadable), (&scope, &at), removed.as_ref());
    let mut report = RestoreReport { remaining: steps.refused.clone(), ..RestoreReport::default() };
    let mut entries = Vec::new();
    for step in &steps.steps {
        if let VolumeAction::Restore(restore) = &step.action {
            let node = destination(&app, &view, restore).await;
            entries.extend(steps.describe(&view, step, node, &mut report));
        }
    }
    entries.extend(removed.as_ref().map(RemovedStack::describe));
    restore_plan::groups(&view, &manifests, (&scope, &at), removed.as_ref(), &mut report);
    let notes = report.notes.into_iter().chain(report.remaining);
    entries.extend(notes.map(|details| BackupEntry { details, ..BackupEntry::default() }));
    Ok(respond::ok(&entries))
}

async fn restore(app: App, query: Query) -> RouteResult {
    let ((scope, at, target), control) = (parse_request(&app, &query).await?, app.control()?);
    Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
        let progress = |step: CutoverStep| reporter.report(to_progress(step));
        // A user who has chosen the wrong stack can interrupt the command.
        let on_disconnect =
            if scope == Scope::Unavailable { OnDisconnect::Continue } else { OnDisconnect::Cancel };
        let state = || client_state(&app, &reporter, on_disconnect);
        let client = OperationClient { progress: &progress, state: &state };
        // What an earlier `--all` restores is not restored again.
        let is_recovery = |action: &VolumeAction| matches!(action, VolumeAction::Restore(restore) if restore.kind == RestoreKind::ReplaceUnavailable);
        control.wait_for_operations(|it| scope == Scope::Unavailable && is_recovery(it), client).await?;
        reporter.report(OperationProgress::new("backups", "reading the list"));
        let backups = app.backend.backups()?;
        let (manifests, unreadable) = backups.list_all(&target).await?;
        let at = whole_run(at, &manifests)?;
        let notes = control.replace_lost_nodes().await?;
        let view = control.linearizable_view().await?;
        let removed = backups.find_removed_stack(&view, &manifests, &scope, &at).await?;
        let steps = Steps::plan(&view, (&manifests, &unreadable), (&scope, &at), removed.as_ref());
        let mut report = RestoreReport { notes, remaining: Vec::new(), rehearsal: view.is_rehearsal() };
        let replicas = execute(&control, steps, client, &mut report).await?;
        // What lacks a backup has to go to the nodes that were just chosen, unless it was created there.
        restore_plan::groups(
            &control.linearizable_view().await?,
            &manifests,
            (&scope, &at),
            removed.as_ref(),
            &mut report,
        );
        finish(&control, &scope, replicas, client, &mut report).await;
        Ok(report)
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

/// Executes the steps, also after one has failed, so that one damaged backup does not delay the others.
async fn execute(
    control: &Control,
    Steps { steps, refused }: Steps,
    client: OperationClient<'_>,
    report: &mut RestoreReport,
) -> Result<AwaitedReplicas, ApiError> {
    let actions = steps.iter().map(|step| step.action.clone()).collect();
    let mut replicas = AwaitedReplicas::default();
    report.remaining.extend(refused);
    let Outcomes { operations, earlier_notes } = control.run_operations(actions, client).await?;
    for (step, operation) in steps.into_iter().zip(operations) {
        if let Some(failure) = operation.failure() {
            report.remaining.push(step.describe_failure(&failure.message));
            continue;
        }
        if let Some(restored) = Restored::of(&control.view(), &operation) {
            report.notes.push(step.describe_success(&restored.node));
            report.notes.extend(restored.notes);
            replicas.merge(restored.replicas);
        }
        report.notes.extend(step.notes);
    }
    report.notes.extend(earlier_notes);
    // Both releases of a removed stack fail for the same reason.
    let mut seen = std::collections::BTreeSet::new();
    report.remaining.retain(|line| seen.insert(line.clone()));
    Ok(replicas)
}

/// Reports the services that do not run, for which the restore of a stack waits first.
async fn finish(
    control: &Control,
    scope: &Scope,
    mut replicas: AwaitedReplicas,
    client: OperationClient<'_>,
    report: &mut RestoreReport,
) {
    match scope {
        Scope::Unavailable => {
            report.notes.extend(control::unreplaced_services(&control.view()));
            if report.rehearsal || !report.remaining.is_empty() {
                report.remaining.extend(control::unmet_constraints(&control.view()));
            }
        }
        Scope::Stack(stack) if report.remaining.is_empty() => {
            report.notes.extend(replicas.remove_blocked(&control.view()));
            let started = control.wait_for_replicas(&replicas, stack, client.progress).await;
            report.remaining.extend(started.err().map(|error| error.message));
        }
        Scope::Stack(_) => {}
    }
}
