//! The report of a release that has not succeeded.

use client::Context;
use engine_json::{Release, Service};
use format::escape;

use crate::service::converge::last_output::{self, has_failed};
use crate::service::converge::poll;
use crate::stack::restart_hint::is_restarted_by_default;

/// Prints the last log lines of the task that has failed a release. A later release may have replaced its version.
pub(super) async fn print_output(context: &mut Context, release: &Release) {
    let service = poll::service(context, &release.failed_service).await.ok();
    let tasks = match &service {
        Some(service) => poll::tasks(context, poll::service_filter(service)).await.unwrap_or_default(),
        None => Vec::new(),
    };
    let id = release.failed_task.as_deref();
    let named = tasks.iter().find(|task| Some(task.id.as_str()) == id);
    // The history of a replica has later tasks with the same failure.
    let has_history = service.as_ref().is_some_and(|it| it.job_status.is_none());
    let failed = tasks.iter().filter(|task| {
        task.status.timestamp >= release.created_at && (has_failed(task) || is_restarted_by_default(task))
    });
    let last = failed.max_by_key(|task| task.created_at).filter(|_| has_history || id.is_none());
    if let Some((service, task)) = service.as_ref().zip(named.or(last)) {
        last_output::print_with_error(context, service, task).await;
    } else if let Some(id) = id {
        last_output::print_archived(context, &release.failed_service, id).await;
    }
}

/// Returns the stored service and reason, each after a colon.
pub(super) fn cause(release: &Release) -> String {
    let parts = [&release.failed_service, &release.reason].into_iter().filter(|part| !part.is_empty());
    parts.flat_map(|part| [": ".into(), escape::line(part)]).collect()
}

/// Returns the stored reason of a failure, and its consequences for these services.
pub(super) fn describe(release: &Release, services: &[Service]) -> String {
    let (name, reason) = (&release.failed_service, escape::line(&release.reason));
    let Some(service) = services.iter().find(|service| service.spec.name == *name) else {
        return format!("the release has failed{}{}", cause(release), rollback_advice(release));
    };
    let is_rolled_back = !release.rollback_id.is_empty();
    let subject = match service.update_status.as_ref().map(|status| status.state.as_str()) {
        _ if service.job_status.is_some() => format!("job {name} has failed"),
        _ if is_rolled_back => format!("service {name} has failed"),
        Some("paused") => "service update paused".to_owned(),
        Some("rollback_paused") => "service rollback paused".to_owned(),
        Some("rollback_completed") => "service rolled back".to_owned(),
        Some(_) => format!("service {name} has failed"),
        None => format!("service {name} does not stay up"),
    };
    let summary = crate::service::converge::with_reason(&subject, &reason);
    // The log of a job has only its latest run.
    let task = release.failed_task.as_deref().filter(|_| service.job_status.is_some());
    let logs = format!("`drover service logs {}`", task.unwrap_or(name));
    if is_rolled_back {
        return format!("{summary}; see {logs}");
    }
    let pending = services.iter().filter(|service| service.pending_update.is_some());
    let consequences: String = pending
        .flat_map(|service| ["\n", service.spec.name.as_str(), " keeps its previous version"])
        .collect();
    let further = if task.is_some() { format!(" and {logs}") } else { String::new() };
    format!("{summary}; see `drover service why {name}`{further}{consequences}{}", rollback_advice(release))
}

/// Returns a further line for a failure that no rollback has followed.
fn rollback_advice(release: &Release) -> String {
    if !release.rollback_id.is_empty() {
        return String::new();
    }
    if release.failure_action == "rollback" && !release.is_default_action {
        let reason = match release
            .services
            .iter()
            .all(|it| matches!(it.action, engine_json::ReleaseAction::Keep))
        {
            true => "this release has changed nothing",
            false => {
                "no earlier success has specs that would undo the changes of this release without a refused risk"
            }
        };
        format!(
            "\nstack {0} was not rolled back, since {reason}; see `drover stack rollback --dry-run {0}`",
            release.stack
        )
    } else if release.failure_action != "rollback" && release.revision.is_some_and(|number| number > 1) {
        format!(
            "\n`drover stack rollback {}` restores the last successful release, if there is one",
            release.stack
        )
    } else {
        String::new()
    }
}
