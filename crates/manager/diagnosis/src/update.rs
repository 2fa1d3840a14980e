//! Updates and first starts that do not continue by themselves.

use std::time::Duration;

use model::{BlockReason, Blocker, RevisionOutcome, RevisionState, Service, Task, Timestamp, UpdateState};
use orchestrator::{AwaitedImage, Copies};
use problem::node_report::Reports;
use problem::{Detected, Kind, Remedy, Severity};

use crate::explanation::advice;
use crate::failure::Failure;
use crate::replicas::{REPLACES_TASKS, Replicas};

/// The time in which the deployment of a stack creates or updates a dependency.
const DEPENDENCY_DELAY: Duration = Duration::from_secs(8);

/// Returns the problem of a paused update or rollback, which includes the failure that has paused it.
pub(crate) fn paused(replicas: &Replicas<'_>, reports: &Reports) -> Option<Detected> {
    let service = replicas.service;
    let status = service.update_status.as_ref().filter(|status| status.state.is_paused())?;
    let updated = || replicas.tasks.iter().copied().filter(|task| task.spec_version == service.spec_version);
    let last = updated().filter(|task| task.has_ended_unexpectedly()).max_by_key(|task| task.status.at);
    let failure = last.map(|task| Failure::new(replicas, task));
    let awaited = updated().find(|task| task.is_live() && task.is_awaiting_ports()).map(Task::awaited_ports);
    let is_cancelled =
        replicas.view.latest_revision(service.id).is_some_and(|it| it.state == RevisionState::Cancelled);
    let (reason, advice) = match (&failure, awaited) {
        (Some(failure), _) => (failure.describe(), failure.remedy(reports).text),
        (None, _) if is_cancelled => (status.message.clone(), "deploy again".to_owned()),
        (None, Some(ports)) => {
            (format!("a new task does not listen on {ports}"), format!("make the program listen on {ports}"))
        }
        (None, None) => match orchestrator::awaited_image(replicas.view, service) {
            Some(AwaitedImage { name, failure: Some(failure) }) => {
                (failure.describe(&name), advice(failure.cause, replicas.name(), &failure.node))
            }
            None if status.image_error.is_some() && has_images(replicas) => {
                ("its image was missing, and is available now".to_owned(), "resume it".to_owned())
            }
            Some(_) | None => {
                (status.image_error.as_ref().unwrap_or(&status.message).clone(), "fix the cause".to_owned())
            }
        },
    };
    let is_update = status.state == UpdateState::Paused;
    let remedy = match is_update && may_rollback_help(service) {
        true if status.image_error.is_some() && updated().next().is_none() => Remedy::new(
            format!(
                "{advice}; `drover service update {0}` continues, and `drover service rollback {0}` cancels the update",
                replicas.name()
            ),
            REPLACES_TASKS,
        ),
        true => Remedy::new(
            format!("roll back, or {advice}"),
            "the previous version runs on the data that the new one has written",
        )
        .command(replicas.command("rollback", &[])),
        false => Remedy::new(
            format!(
                "{advice}; `drover service update {0}` continues, and `drover service history {0}` lists earlier versions",
                replicas.name()
            ),
            REPLACES_TASKS,
        ),
    };
    let cause = format!("its {} is paused: {reason}", if is_update { "update" } else { "rollback" });
    let restarted: Vec<_> =
        replicas.slots().map(|slot| slot[0]).filter(|task| task.restarts.consecutive > 0).collect();
    let restarts: u64 = restarted.iter().map(|task| u64::from(task.restarts.total)).sum();
    let is_stopped = service.spec.replicas() == Some(0);
    let severity = if is_stopped { Severity::Warning } else { replicas.severity(&restarted) };
    let problem = replicas
        .problem(Kind::UpdatePaused, severity, cause, remedy)
        .evidence([format!("restarts: {restarts}")]);
    Some(match failure {
        Some(failure) => failure.add_evidence(problem, reports),
        None => problem,
    })
}

/// Returns `true` if a node holds each image of the service.
fn has_images(replicas: &Replicas<'_>) -> bool {
    let mut images =
        replicas.view.kept_images_of(replicas.service.template_id(), &replicas.service.spec.task);
    images.all(|(_, image)| !Copies::of(replicas.view, image).holders.is_empty())
}

/// Returns `true` if a rollback restores a different spec that may have worked.
pub(crate) fn may_rollback_help(service: &Service) -> bool {
    let Some((previous, version)) = service.previous_spec() else { return false };
    let mut forced = previous.clone();
    forced.task.force_update = service.spec.task.force_update;
    // With another fallback, the previous version has not completed its update either.
    forced != service.spec
        && service.fallback.as_ref().is_none_or(|fallback| fallback.1 == version)
        && !service.is_version_rejected(version)
        && service.pending.is_none()
}

/// Returns the problem of a service that waits for a dependency which has failed or does not exist.
pub(crate) fn blocked(replicas: &Replicas<'_>, now: Timestamp) -> Option<Detected> {
    let service = replicas.service;
    let (subject, mut blockers) = match &service.pending {
        Some(pending) => ("its update", pending.blockers.clone()),
        None if service.is_awaiting_dependencies => {
            ("it", orchestrator::start_blockers(replicas.view, service, now))
        }
        None => return None,
    };
    blockers.retain(|blocker| blocker.reason.is_failure());
    let Blocker { service: dependency, reason, revision: _ } = blockers.first()?;
    let revision = replicas
        .view
        .service_by_name(dependency)
        .filter(|job| job.spec.mode.is_job())
        .and_then(|job| replicas.view.latest_revision(job.id));
    let has_completed = *reason == BlockReason::Failed
        && revision.is_some_and(|it| it.outcome() == RevisionOutcome::Succeeded);
    let text = match *reason == BlockReason::Missing {
        true => format!("deploy {dependency}, or remove it from the dependencies"),
        false if *reason == BlockReason::Cancelled => "deploy again".to_owned(),
        false if has_completed => format!("deploy again, since {dependency} has completed after all"),
        false => {
            format!("fix {dependency}, which `drover service why {dependency}` explains, and deploy again")
        }
    };
    let remedy = Remedy::new(text, format!("{subject} then starts by itself"));
    let cause = format!("{subject} {}", Blocker::describe(&blockers));
    Some(
        replicas
            .problem(Kind::DependencyBlocked, replicas.severity(&[]), cause, remedy)
            .delay(DEPENDENCY_DELAY),
    )
}
