//! Routes that make, verify and remove backups now.

use backup_schedule::{Outcome, Step};
use engine_json::OperationProgress;
use store::{Coverage, Uncovered, View};

use super::backup_target::{configured, current_view};
use super::route_table::Routes;
use crate::ApiError;
use crate::api_http::operation::{self, OnDisconnect};
use crate::permission::Permission;
use crate::request::{App, Query, RouteResult};

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Write, "/drover/backups/run", run)
        .post(Permission::Administer, "/drover/backups/verify", verify)
        .post(Permission::Administer, "/drover/backups/remove", remove)
}

async fn run(app: App, query: Query) -> RouteResult {
    configured(&current_view(&app).await?)?;
    let (control, backups, stack) = (app.control()?, app.backend.backups()?, stack(&query));
    let names_run = query.flag("run");
    // Only the wait is cancelled: the leader executes the run.
    Ok(operation::respond(OnDisconnect::Cancel, move |reporter| async move {
        let report = |step: Step| reporter.report(progress(step));
        let outcomes = backups.run(&control, stack.as_deref(), &report).await?;
        // The exit status is about volumes and the state, on which scripts rely.
        let (directories, outcomes): (Vec<_>, Vec<_>) =
            outcomes.into_iter().partition(|it| it.error.is_some() && model::is_host_directory(&it.subject));
        for warning in warnings(&control.view(), stack.as_deref(), directories) {
            reporter.report(OperationProgress::new("warning", warning));
        }
        let mut saved = succeeded("backup", outcomes)?;
        // A stack without volumes has saved only the state.
        let stack = stack.filter(|_| saved.len() > 1);
        // The backups exist, even if the target cannot be listed now.
        if names_run && let Ok(Some(run)) = backups.newest_run(&control.view(), stack.as_deref()).await {
            saved.push(format!("run {run}"));
        }
        Ok::<_, ApiError>(saved)
    }))
}

async fn verify(app: App, query: Query) -> RouteResult {
    configured(&current_view(&app).await?)?;
    let (control, backups, stack) = (app.control()?, app.backend.backups()?, stack(&query));
    Ok(operation::respond(OnDisconnect::Cancel, move |reporter| async move {
        let report = move |step: Step| reporter.report(progress(step));
        let outcomes = backups.verify(&control, stack.as_deref(), &report).await?;
        succeeded("verification", outcomes)
    }))
}

async fn remove(app: App, query: Query) -> RouteResult {
    configured(&current_view(&app).await?)?;
    let (control, backups) = (app.control()?, app.backend.backups()?);
    let volumes: Vec<String> = query.all("volume").to_vec();
    Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
        let report = move |step: Step| reporter.report(progress(step));
        backups.remove(&control, &volumes, &report).await?;
        Ok::<_, ApiError>(volumes)
    }))
}

/// Describes the data of a run that was not saved.
fn warnings(view: &View, stack: Option<&str>, failed: Vec<Outcome>) -> Vec<String> {
    let mut unsaved = Coverage::unsaved(view);
    unsaved.retain(|mount| stack.is_none() || mount.stack.as_deref() == stack);
    let failed =
        failed.into_iter().map(|it| format!("{} is not saved: {}", it.subject, it.error.unwrap_or_default()));
    let unsaved = unsaved.into_iter().map(|Uncovered { name, service, reason, .. }| {
        format!(
            "{name} of service {} is not saved: it is {reason}; see `drover why`",
            service.unwrap_or_default()
        )
    });
    failed.chain(unsaved).collect()
}

fn stack(query: &Query) -> Option<String> {
    Some(query.text("stack").to_owned()).filter(|stack| !stack.is_empty())
}

fn progress(step: Step) -> OperationProgress {
    let Step { subject, action, done_bytes, total_bytes } = step;
    OperationProgress { subject, action, done_bytes, total_bytes }
}

/// Returns the subjects if all have succeeded, so that no client takes a partial result for a success.
fn succeeded(operation: &str, outcomes: Vec<Outcome>) -> Result<Vec<String>, ApiError> {
    if outcomes.is_empty() {
        return Err(ApiError::not_found(format!(
            "there is nothing for a {operation}: see `drover backup ls`"
        )));
    }
    let failure = |outcome: &Outcome| Some(format!("\n  {}: {}", outcome.subject, outcome.error.as_ref()?));
    let failures: Vec<String> = outcomes.iter().filter_map(failure).collect();
    if failures.is_empty() {
        return Ok(outcomes.into_iter().map(|outcome| outcome.subject).collect());
    }
    let (failed, total) = (failures.len(), outcomes.len());
    Err(ApiError::internal(format!("the {operation} failed for {failed} of {total}:{}", failures.concat())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_failed_subject_fails_the_operation() {
        let saved = || Outcome { subject: "a".into(), error: None };
        let failed = Outcome { subject: "b".into(), error: Some("full".into()) };

        assert_eq!(succeeded("backup", vec![saved()]).unwrap(), ["a"]);
        assert_eq!(
            succeeded("backup", vec![saved(), failed]).unwrap_err().message,
            "the backup failed for 1 of 2:\n  b: full"
        );
        assert!(succeeded("verification", Vec::new()).is_err());
    }
}
