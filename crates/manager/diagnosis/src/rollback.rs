//! Automatic rollbacks, and the risks of a manual one.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{
    Release, ReleaseKind, RevisionAction, RevisionState, STACK_LABEL, Service, ServiceSpec, Timestamp,
};
use problem::{Detected, Kind, Object, Problem, Remedy, Severity, milliseconds};
use store::View;

use crate::replicas::{Replicas, has_writable_mount};

const REPORT_PERIOD_MILLISECONDS: i64 = 24 * 3600 * 1000;
/// The time in which the rollback of a stack follows that of its service.
const DELAY: Duration = Duration::from_secs(2);

/// Returns the automatic rollbacks that no deployment has followed, whatever their age.
pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let is_requested =
        |it: &Release| it.number.is_some() && !matches!(it.kind, ReleaseKind::AutomaticRollback { .. });
    let latest = view
        .stacks_with_releases()
        .filter_map(|stack| view.releases_of_stack(stack).rfind(|it| is_requested(it)));
    let services = view.services().filter_map(|service| of_service(view, service));
    // The problem of a stack replaces that of the service which has failed.
    let all = services.chain(latest.filter_map(|release| of_stack(view, release)));
    all.map(|it| (it.problem.id.clone(), it.delay(DELAY))).collect::<BTreeMap<_, _>>().into_values().collect()
}

/// Returns `true` for a rollback that is too old to be reported.
pub(crate) fn has_expired(problem: &Problem, now: Timestamp) -> bool {
    problem.is(Kind::RolledBack) && milliseconds(now) - problem.since >= REPORT_PERIOD_MILLISECONDS
}

fn of_service(view: &View, service: &Service) -> Option<Detected> {
    let mut revisions = view.revisions_of_service(service.id).rev();
    // A failed rollback is paused, which is a problem of its own.
    let rollback = revisions
        .next()
        .filter(|it| it.action == RevisionAction::AutomaticRollback && !it.state.is_failure())?;
    let mut cause = "its update was rolled back automatically".to_owned();
    if let Some(RevisionState::Failed(failure)) = revisions.next().map(|it| &it.state) {
        cause = format!("{cause}: {}", failure.message);
    }
    Some(
        detected(Object::service(service), cause, &format!("service history {}", service.spec.name))
            .since(rollback.at),
    )
}

fn of_stack(view: &View, release: &Release) -> Option<Detected> {
    let (stack, failure) = (&release.stack, release.failure.as_ref().filter(|_| release.rollback.is_some())?);
    // The rollback removes a service that the release has added.
    let service = view
        .service_by_name(&failure.service)
        .or_else(|| view.services().find(|it| it.spec.stack() == Some(stack.as_str())))?;
    let at = release.meta.updated_at;
    if view.latest_revision(service.id).is_some_and(|it| {
        it.at > at && it.action != RevisionAction::Rollback && it.action != RevisionAction::AutomaticRollback
    }) {
        return None;
    }
    let cause = format!(
        "revision {} of stack {stack} was rolled back automatically: {}: {}",
        release.number?, failure.service, failure.reason
    );
    Some(detected(Object::service(service), cause, &format!("stack history {stack}")).since(at))
}

fn detected(object: Object, cause: String, history: &str) -> Detected {
    let text = format!(
        "the new version is not deployed: deploy a correction. `drover {history}` lists the revisions"
    );
    Detected::new(Kind::RolledBack, Severity::Warning, object, cause, Remedy::advice(text))
}

/// Returns what a rollback to this spec may do to the data of a service, or to its restrictions.
pub(crate) fn risk(replicas: &Replicas<'_>, previous: &ServiceSpec) -> Option<&'static str> {
    if may_have_changed_data(replicas) {
        return Some("the previous version runs on the data that the new one has written");
    }
    (!has_same_settings(&replicas.service.spec, previous))
        .then_some("a rollback also restores the previous labels, ports, networks and mounts")
}

/// Returns `true` if the service writes to a mount, or if a job of its stack or of its dependencies may be a migration.
fn may_have_changed_data(replicas: &Replicas<'_>) -> bool {
    let spec = &replicas.service.spec;
    let stack = spec.labels.get(STACK_LABEL);
    let mut jobs =
        replicas.view.services().filter(|it| it.spec.mode.is_job() && it.spec.schedule().is_none());
    has_writable_mount(replicas.service)
        || spec.labels.extensions().dependencies.iter().any(|it| it.condition == model::Condition::Completed)
        || (stack.is_some() && jobs.any(|job| job.spec.labels.get(STACK_LABEL) == stack))
}

/// Returns `true` if both admit the same clients to the same data. Docker's own labels name the image.
fn has_same_settings(a: &ServiceSpec, b: &ServiceSpec) -> bool {
    let mut keys = a.labels.keys().chain(b.labels.keys()).filter(|key| !key.starts_with("com.docker."));
    keys.all(|key| a.labels.get(key) == b.labels.get(key))
        && a.endpoint == b.endpoint
        && a.task.networks == b.task.networks
        && a.task.container.mounts == b.task.container.mounts
}
