//! Updates, and the dependencies that they and first starts wait for.

use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::Finding;
use model::{
    BlockReason, Blocker, RevisionOutcome, RevisionState, Service, ServiceId, Task, Timestamp, UpdateState,
};
use orchestrator::{AwaitedImage, Copies};
use problem::node_report::Reports;
use problem::{Detected, Kind, Remedy, Severity};
use store::View;

use crate::Input;
use crate::conditions::{Conditions, finding};
use crate::failure::{Failure, advice};
use crate::replicas::Replicas;

/// The time in which the deployment of a stack creates or updates a dependency.
const DEPENDENCY_DELAY: Duration = Duration::from_secs(8);

pub(crate) fn examine(replicas: &Replicas<'_>, input: &Input<'_>, found: &mut Conditions) {
    let paused = paused(replicas, input.reports);
    found.note(|| pending(replicas).or_else(|| progress(replicas, paused.as_ref())));
    found.add(paused.into_iter().chain(blocked(replicas, input.now)));
}

/// Describes an update that is in progress, has this problem, or has completed without its image.
fn progress(replicas: &Replicas<'_>, paused: Option<&Detected>) -> Option<Finding> {
    let (service, status) = (replicas.service, replicas.service.update_status.as_ref()?);
    let image = orchestrator::awaited_image(replicas.view, service);
    let since = status.started_at.unwrap_or(service.meta.updated_at);
    let state = match status.state {
        UpdateState::Updating | UpdateState::RollbackStarted if image.is_some() => {
            return Some(finding("waiting for image", since, &image_wait(&image?), ""));
        }
        UpdateState::Updating => "updating",
        UpdateState::RollbackStarted => "rolling back",
        UpdateState::Paused => "update paused",
        UpdateState::RollbackPaused => "rollback paused",
        UpdateState::Completed | UpdateState::RollbackCompleted => {
            let AwaitedImage { name, failure: Some(failure) } = image? else { return None };
            let reason = format!("the old tasks still run because {}", failure.describe(&name));
            let help = advice(failure.cause, replicas.name(), &failure.node);
            return Some(finding("update not applied", service.meta.updated_at, &reason, &help));
        }
    };
    Some(finding(state, since, &status.message, &paused.map(help).unwrap_or_default()))
}

pub(crate) fn image_wait(image: &AwaitedImage) -> String {
    format!("the old tasks run until a node has image {}", image.name)
}

/// Returns the remedy of a paused update as one sentence.
pub(crate) fn help(paused: &Detected) -> String {
    match &paused.problem.remedy {
        Remedy { text, risk: Some(risk), proposal: None, .. } => format!("{text}, but {risk}"),
        Remedy { text, .. } => text.clone(),
    }
}

fn pending(replicas: &Replicas<'_>) -> Option<Finding> {
    let pending = replicas.service.pending_update()?;
    let state = if pending.has_failed() { "update paused" } else { "update pending" };
    // The most distant dependency is the one that the others wait for.
    let blocker = pending.failures().next().or(pending.blockers.last());
    let remedy = blocker.map(|it| dependency_advice(replicas.view, it)).unwrap_or_default();
    let help = format!(
        "{remedy}. The previous version runs meanwhile; a rollback of the service cancels the update"
    );
    Some(finding(state, pending.since, &pending.status().message, &help))
}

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
            Some(_) | None => (
                status.image_error.as_ref().unwrap_or(&status.message).clone(),
                "deploy a correction".to_owned(),
            ),
        },
    };
    let is_update = status.state == UpdateState::Paused;
    let remedy = match is_update && may_rollback_help(service) {
        true if status.image_error.is_some() && updated().next().is_none() => Remedy::advice(format!(
            "{advice}; `service update` continues, and a rollback of the service cancels the update"
        )),
        true => crate::rollback::remedy(replicas, &advice),
        false => Remedy::advice(format!(
            "{advice}; `service update` continues, and `drover service history {}` lists earlier versions",
            replicas.name()
        )),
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
fn may_rollback_help(service: &Service) -> bool {
    let Some((previous, version)) = service.previous_spec() else { return false };
    let mut forced = model::ServiceSpec::clone(&previous);
    forced.task.force_update = service.spec.task.force_update;
    // With another fallback, the previous version has not completed its update either.
    forced != service.spec
        && service.revisions.last_good.as_ref().is_none_or(|last_good| last_good.version == version)
        && !service.is_version_rejected(version)
        && !service.has_pending_update()
}

/// Returns the problem of a service that waits for a dependency which has failed or does not exist.
fn blocked(replicas: &Replicas<'_>, now: Timestamp) -> Option<Detected> {
    let service = replicas.service;
    let (subject, mut blockers) = match service.pending_update() {
        Some(pending) => ("its update", pending.blockers.clone()),
        None if service.is_awaiting_dependencies() => {
            ("it", orchestrator::start_blockers(replicas.view, service, now))
        }
        None => return None,
    };
    blockers.retain(|blocker| blocker.reason.is_failure());
    let text = dependency_advice(replicas.view, blockers.first()?);
    let remedy = Remedy::advice(text);
    let cause = format!("{subject} {}", Blocker::describe(&blockers));
    Some(
        replicas
            .problem(Kind::DependencyBlocked, replicas.severity(&[]), cause, remedy)
            .delay(DEPENDENCY_DELAY),
    )
}

fn dependency_advice(view: &View, Blocker { service, reason, revision: _, deadline: _ }: &Blocker) -> String {
    let job = view.service_by_name(service).filter(|job| job.spec.mode.is_job());
    let outcome = job.and_then(|job| view.latest_revision(job.id)).map(|revision| revision.outcome());
    if *reason == BlockReason::NotCompleted
        && let Some(job) = job
        && job.spec.stack().is_some()
        && view.tasks_of_service(job.id).any(|task| task.is_in_service())
    {
        return format!("wait for {service}, or if it hangs, stop it with `stack cancel --stop-jobs`");
    }
    match reason {
        BlockReason::Failed if outcome == Some(RevisionOutcome::Succeeded) => {
            format!("deploy again, since {service} has completed after all")
        }
        BlockReason::NotStarted
        | BlockReason::NotHealthy
        | BlockReason::NotCompleted
        | BlockReason::NotUpdated => {
            format!("the update then starts by itself: see `drover service why {service}`")
        }
        BlockReason::Failed | BlockReason::Paused | BlockReason::RolledBack => {
            format!("fix {service}, whose output `drover service logs {service}` shows, and deploy again")
        }
        BlockReason::Missing => format!("deploy {service}, or remove it from the dependencies"),
        BlockReason::Cancelled => "deploy again".to_owned(),
        BlockReason::NotDeployed => "wait until `docker stack deploy` has written all services".to_owned(),
        BlockReason::StillRunning => {
            format!("wait, or stop that run of {service} with `service update --force`")
        }
    }
}

/// Returns the reasons of all waiting services, such as `waits for shop_db to be healthy`.
pub fn waiting_services(view: &View, now: Timestamp) -> BTreeMap<ServiceId, String> {
    view.services_awaiting_dependencies()
        .filter_map(|service| Some((service.id, waiting_reason(view, service, now)?)))
        .collect()
}

/// Returns what a service waits for, or `None` if it may start.
pub(crate) fn waiting_reason(view: &View, service: &Service, now: Timestamp) -> Option<String> {
    let blockers = orchestrator::start_blockers(view, service, now);
    (!blockers.is_empty()).then(|| Blocker::describe(&blockers))
}
