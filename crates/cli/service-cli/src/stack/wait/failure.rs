//! The report of a release that has not succeeded.

use client::Context;
use engine_json::{Release, Service};
use format::escape;

use crate::service::converge::failure::{has_failed, is_restarted_by_default};
use crate::service::converge::{dependencies, last_output, poll};

/// Prints the last log lines of the task that has failed a release. A later release may have replaced its version.
pub(super) async fn print_output(context: &mut Context, release: &Release) {
    let Ok(service) = poll::service(context, &release.failed_service).await else { return };
    let tasks = poll::tasks(context, poll::service_filter(&service)).await.unwrap_or_default();
    let failed = tasks.iter().filter(|task| {
        task.status.timestamp >= release.created_at && (has_failed(task) || is_restarted_by_default(task))
    });
    let named = tasks.iter().find(|task| release.reason.contains(&task.id));
    if let Some(task) = named.or_else(|| failed.max_by_key(|task| task.created_at)) {
        last_output::print_with_error(context, &service, task).await;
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
        return format!("the release has failed{}", cause(release));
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
    if is_rolled_back {
        return format!("{subject}: {reason}; see `drover service logs {name}`");
    }
    let consequences = dependencies::consequences(services);
    let mut lines = vec![format!("{subject}: {reason}; see `drover service why {name}`{consequences}")];
    if release.failure_action == "rollback" {
        lines.push(format!(
            "stack {0} was not rolled back; see `drover stack rollback --dry-run {0}`",
            release.stack
        ));
    }
    lines.join("\n")
}
