//! Automatic rollbacks, and the risks of a manual one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{
    ContainerSpec, Labels, Mount, MountKind, Release, ReleaseKind, RevisionAction, RevisionState, Service,
    ServiceSpec, Timestamp, Verdict, VerdictState,
};
use problem::{Command, Detected, Kind, Object, Problem, Remedy, Severity, milliseconds, name_some};
use safety::RiskFacts;
use store::View;

use crate::change;
use crate::migration::UndoneMigration;
use crate::replicas::{Replicas, has_writable_mount};

const REPORT_PERIOD_MILLISECONDS: i64 = 24 * 3600 * 1000;
/// The time in which the rollback of a stack follows that of its service.
const DELAY: Duration = problem::latency::checked_delay(Duration::from_secs(2));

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
    cause.extend(exit_status(view, service));
    Some(
        detected(Object::service(service), cause, &format!("`drover service history {}`", service.spec.name))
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
    let mut cause = format!(
        "revision {} of stack {stack} was rolled back automatically: {}: {}",
        release.number?, failure.service, failure.reason
    );
    cause.extend(exit_status(view, service).filter(|_| service.spec.name == failure.service));
    Some(detected(Object::service(service), cause, &format!("`drover stack history {stack}`")).since(at))
}

fn detected(object: Object, cause: String, history: &str) -> Detected {
    let text = format!("the new version is not deployed: deploy a correction. {history} lists the revisions");
    Detected::new(Kind::RolledBack, Severity::Warning, object, cause, Remedy::advice(text))
}

/// Returns the exit status of a task of the update that was rolled back, as the end of a cause.
fn exit_status(view: &View, service: &Service) -> Option<String> {
    let start = view.revisions_of_service(service.id).nth_back(1)?.at;
    let failed = view.tasks_of_service(service.id).filter(|it| {
        it.has_failed() && it.spec_version != service.spec_version && it.meta.created_at >= start
    });
    let status = failed.max_by_key(|it| it.meta.created_at)?.status.container?.exit_code;
    (status > 0).then(|| format!("; the program exited with {}", crate::exit_status::describe(status.into())))
}

/// Returns the verdict of the update that has brought the errors, also if later updates have kept them.
pub(crate) fn regression<'a>(replicas: &Replicas<'a>) -> Option<&'a Verdict> {
    let check = &replicas.service.request_check;
    let current = check
        .of_version(replicas.service.spec_version)
        .filter(|it| it.is_failing || it.state == VerdictState::Worse)?;
    let earlier = std::iter::successors(Some(current), |it| {
        check.of_version(it.baseline).filter(|_| it.old.errors > 0)
    });
    let first = earlier.take(check.verdicts.len()).find(|it| has_baseline_answered(it));
    let first = first.filter(|it| it.version == current.version || it.state != VerdictState::Passed);
    first.or(Some(current).filter(|it| it.state == VerdictState::Worse))
}

fn has_baseline_answered(verdict: &Verdict) -> bool {
    verdict.old.errors.saturating_mul(20) < verdict.old.requests
}

/// Returns the last spec that is known to have worked, with its revision unless the cluster stores none.
fn target(replicas: &Replicas<'_>) -> Option<(ServiceSpec, Option<u32>)> {
    let (view, service, origin) = (replicas.view, replicas.service, regression(replicas));
    let Some(latest) = service.revisions.requested() else {
        let (spec, version) = service.rollback_target()?;
        return origin.is_none_or(|it| it.baseline == version).then_some((spec, None));
    };
    let verdicts = &service.request_check.verdicts;
    let has_failed = |number: u32| {
        verdicts.iter().any(|it| it.revision == number && (it.is_failing || it.state == VerdictState::Worse))
    };
    let failed = Vec::from_iter(
        view.revisions_of_service(service.id).filter(|it| it.id.number == latest || has_failed(it.id.number)),
    );
    let revision = view.revisions_of_service(service.id).rfind(|it| {
        it.id.number < origin.map_or(latest, |verdict| verdict.revision)
            && it.state == RevisionState::Succeeded
            && failed.iter().all(|other| other.spec.task != it.spec.task)
    })?;
    Some((revision.spec.clone(), Some(revision.id.number)))
}

/// Returns advice, followed by the rollback to the [`target`].
pub(crate) fn remedy(replicas: &Replicas<'_>, advice: &str) -> Remedy {
    let (service, name) = (replicas.service, replicas.name());
    if let Some(undone) = UndoneMigration::in_stack_of(replicas.view, service) {
        return undone.remedy();
    }
    let origin = regression(replicas);
    let verdict = service.request_check.of_version(service.spec_version).filter(|it| it.is_failing);
    let has_failed_before = origin.is_none() && verdict.is_some_and(|it| it.old.errors > 0);
    let Some((ref spec, number)) = target(replicas).filter(|_| !has_failed_before) else {
        return Remedy::advice(format!(
            "{advice}; `drover service history {name}` lists the revisions for a rollback"
        ));
    };
    // The revisions of its stack have other numbers.
    let to = number
        .map(|number| format!(" to revision {number} of `drover service history {name}`"))
        .unwrap_or_default();
    let text = format!("{advice}; a rollback of the service{to} undoes the update");
    if let Some(others) = origin.or(verdict).and_then(|it| change::released_with(replicas, it.revision)) {
        return Remedy::new(
            text,
            format!("the cause may be in {others}, which the previous version may not fit"),
        );
    }
    if origin.or(verdict).is_some_and(|it| it.state != VerdictState::Worse || !has_baseline_answered(it)) {
        return Remedy::new(text, "the previous version may fail too");
    }
    let changed = changed_settings(&service.spec, spec);
    let risk = (!changed.is_empty()).then(|| format!("the rollback changes {}", name_some(changed)));
    Remedy { risk, ..Remedy::advice(text) }
        .command(Command::Rollback { service: name.to_owned(), revision: number })
}

/// Returns what a rollback to this spec may do to the data of a service, or to its restrictions.
pub(crate) fn risk(view: &View, service: &Service, previous: &ServiceSpec) -> Option<String> {
    if may_have_changed_data(view, service) {
        return Some("the previous version runs on the data that the new one has written".to_owned());
    }
    let facts = RiskFacts { is_rollback: true, ..RiskFacts::default() };
    if let Some(open) = safety::risks(view, previous, &facts).first() {
        return Some(format!("the rollback has the risk {}", open.finding.risk));
    }
    let mut notes = safety::notes(view, previous, &facts).into_iter();
    if let Some(note) = notes.find(|note| note.is_new) {
        return Some(note.finding.text);
    }
    (!has_same_settings(&service.spec, previous))
        .then(|| "a rollback also undoes settings such as labels, ports, mounts or privileges".to_owned())
}

/// Returns the names of the variables, and the targets of the configs and image mounts, that differ. Values may be secret.
fn changed_settings<'a>(present: &'a ServiceSpec, previous: &'a ServiceSpec) -> BTreeSet<&'a str> {
    let (present, previous) = (&present.task.container, &previous.task.container);
    let mut names = BTreeSet::new();
    for (a, b) in [(present, previous), (previous, present)] {
        names.extend(a.env.iter().filter(|it| !b.env.contains(it)).filter_map(|it| it.split('=').next()));
        let configs = a.secrets.iter().filter(|it| it.kind == model::SecretKind::Config);
        names.extend(configs.filter(|it| !b.secrets.contains(it)).map(|it| it.target.as_str()));
        let images = a.mounts.iter().filter(|it| matches!(it.kind, MountKind::Image { .. }));
        names.extend(images.filter(|it| !b.mounts.contains(it)).map(|it| it.target.as_str()));
    }
    names
}

/// Returns `true` if the service writes to a mount, or if a job of its stack or of its dependencies may be a migration.
fn may_have_changed_data(view: &View, service: &Service) -> bool {
    let spec = &service.spec;
    let mut of_stack = spec.stack().into_iter().flat_map(|stack| view.services_of_stack(stack));
    has_writable_mount(service)
        || spec.labels.extensions().dependencies.iter().any(|it| it.condition == model::Condition::Completed)
        || of_stack.any(|other| other.spec.mode.is_job() && other.spec.schedule().is_none())
}

/// Returns `true` if both differ only in the version of the program and in its resources. Whatever else differs may be
/// a protection.
fn has_same_settings(a: &ServiceSpec, b: &ServiceSpec) -> bool {
    let settings = |spec: &ServiceSpec| {
        let ContainerSpec { image, command, args, env, dir, healthcheck, secrets, .. } =
            ContainerSpec::default();
        let mounts = spec.task.container.mounts.iter().map(without_image).collect();
        let container = spec.task.container.clone();
        let container =
            ContainerSpec { image, command, args, env, dir, healthcheck, secrets, mounts, ..container };
        // Docker's own labels name the image.
        let mut labels =
            Labels::from_iter(spec.labels.iter().map(|(key, value)| (key.clone(), value.clone())));
        labels.retain(|key, _| !key.starts_with("com.docker.") && key != label::SILENCE.name);
        let placement = spec.task.placement.as_ref().map(|it| it.constraints.clone()).unwrap_or_default();
        (container, labels, placement, spec.task.networks.clone(), spec.endpoint.clone())
    };
    settings(a) == settings(b)
}

/// The files of an image, such as those of the project, are part of a version and no data.
fn without_image(mount: &Mount) -> Mount {
    let mut mount = mount.clone();
    if matches!(mount.kind, MountKind::Image { .. }) {
        mount.source.clear();
    }
    mount
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_configs_and_project_files_are_named() {
        let old = testkit::notation::parse("web").services().next().unwrap().spec.clone();
        let mut new = old.clone();
        new.task.container.secrets.push(model::SecretMount {
            kind: model::SecretKind::Config,
            id: model::SecretId::from_bits(1),
            name: "a".into(),
            target: "/a".into(),
            uid: 0,
            gid: 0,
            mode: 0o444,
        });
        new.task.container.mounts.push(Mount {
            kind: MountKind::Image { subpath: String::new() },
            source: "b".into(),
            target: "/b".into(),
            read_only: true,
            consistency: String::new(),
        });

        assert_eq!(changed_settings(&new, &old), ["/a", "/b"].into());
        assert!(changed_settings(&new, &new).is_empty());
    }
}
