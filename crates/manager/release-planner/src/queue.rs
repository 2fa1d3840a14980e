//! What a release waits for before its start, and between its steps.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{
    Condition, Release, ReleaseKind, ReleaseOperation, ReleaseState, ReleaseStep, RevisionAction,
    RevisionState, Service, ServiceSpec, Task, TaskState, Timestamp,
};
use orchestrator::revision;
use store::{Draft, Env, Touched, View};

use crate::step;

/// The time for the leader to plan a write: to create the tasks of a job, or to release a port.
const PLANNING_TIMEOUT: Duration = Duration::from_secs(10);
/// The time without progress after which a queued release supersedes a running one.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest expected pause between two removals of `docker stack rm`.
const REMOVAL_PAUSE_MAX: Duration = Duration::from_secs(3);

/// Returns `true` while a removal may be one of a series, during which no step or rollback may create a service.
pub(crate) fn is_being_removed(view: &View, stack: &str, now: Timestamp) -> bool {
    view.removals_of_stack(stack)
        .any(|it| it.action == RevisionAction::Remove && now < it.at.plus(REMOVAL_PAUSE_MAX))
}

/// Returns what delays the start or the next step of a release, in words that follow "waits for".
pub fn release_wait_reason(view: &View, release: &Release, now: Timestamp) -> Option<String> {
    if release.state == ReleaseState::Queued {
        return start_blocker(view, release, now);
    }
    let step = release.steps.first()?;
    let job =
        awaited_migration(view, release, now).or_else(|| removed_running_job(view, &release.stack, step));
    Some(match job {
        Some(job) => format!("job {} to end", job.spec.name),
        None => format!("other services to be updated before {}", step.name),
    })
}

/// Returns the reason why a release may not start. Rollbacks never wait.
pub(crate) fn start_blocker(view: &View, release: &Release, now: Timestamp) -> Option<String> {
    if release.kind != ReleaseKind::Deploy {
        return None;
    }
    if let Some(job) = running_migration(view, release, now) {
        return Some(format!("job {} to end", job.spec.name));
    }
    // It may still complete, and must then not be repeated.
    if let Some(job) = view.services_of_stack(&release.stack).find(|job| is_stopping_job(view, job)) {
        return Some(format!("job {} to stop", job.spec.name));
    }
    // After a migration, its dependents are updated before the next migration runs.
    let has_queued = view.release(release.id).is_some();
    let blocks = |other: &&Arc<Release>| match other.state {
        ReleaseState::Queued => other.sequence < release.sequence,
        ReleaseState::Running => {
            (has_queued || matches!(other.kind, ReleaseKind::AutomaticRollback { .. }))
                && !is_stalled(view, other, now, STALL_TIMEOUT)
        }
        ReleaseState::Succeeded
        | ReleaseState::Failed
        | ReleaseState::Cancelled
        | ReleaseState::Superseded => false,
    };
    view.releases_of_stack(&release.stack).find(blocks).map(|other| format!("release {} to end", other.id))
}

/// Returns a running job that the release would stop, or on which the services of a running release depend.
fn running_migration(view: &View, release: &Release, now: Timestamp) -> Option<Arc<Service>> {
    let services = || view.services_of_stack(&release.stack);
    let changed = || release.steps.iter().filter(|step| step::is_change(view, release, step));
    let is_awaited = |job: &Service| {
        let blocked = services().filter(|service| service.is_blocked());
        let mut awaited = blocked.flat_map(|service| dependencies(service.requested_spec()));
        awaited.any(|name| name == job.spec.name)
            && view.releases_of_stack(&release.stack).any(|other| other.state == ReleaseState::Running)
    };
    active_jobs(view, &release.stack, now).into_iter().find(|job| {
        changed().any(|step| step.name == job.spec.name) || (is_awaited(job) && changed().next().is_some())
    })
}

/// Returns the jobs without a schedule that run, or are about to.
pub(crate) fn active_jobs(view: &View, stack: &str, now: Timestamp) -> Vec<Arc<Service>> {
    let services = view.services_of_stack(stack);
    services.filter(|job| is_running_job(view, job) || is_starting_job(view, job, now)).cloned().collect()
}

/// Returns `true` for a migration, and for a job that a remaining step changes or removes.
pub(crate) fn is_obstacle(view: &View, release: &Release, job: &Service) -> bool {
    let name = &job.spec.name;
    needs_completion(view, release, name)
        || release.steps.iter().any(|step| step.name == *name && step::is_change(view, release, step))
}

/// Returns `true` during the grace period of a job that a user has stopped.
pub(crate) fn is_stopping_job(view: &View, job: &Service) -> bool {
    view.tasks_of_service(job.id).any(|task| {
        orchestrator::is_stopped_by_user(task)
            && task.is_stopping()
            && task.node.is_some_and(|node| view.is_node_up(node))
    })
}

pub(crate) fn is_running_job(view: &View, job: &Service) -> bool {
    is_unscheduled_job(&job.spec)
        && view
            .tasks_of_service(job.id)
            .any(|task| task.is_live() && task.desired_state > TaskState::Ready && task.may_be_running())
}

/// Returns `true` if the leader may be starting the first task of a job at this moment.
fn is_starting_job(view: &View, job: &Service, now: Timestamp) -> bool {
    is_unscheduled_job(&job.spec)
        && is_being_planned(job, now)
        && state_of(view, job, now) == Some(RevisionState::RollingOut)
        && view.tasks_of_service(job.id).all(|task| task.status.state != TaskState::Pending)
}

fn is_being_planned(service: &Service, now: Timestamp) -> bool {
    now < service.meta.updated_at.plus(PLANNING_TIMEOUT)
}

/// Returns `true` if neither a release nor a task for which it waits has changed for this time, beyond `monitor` and `delay`.
pub(crate) fn is_stalled(view: &View, release: &Release, now: Timestamp, timeout: Duration) -> bool {
    let has_progress = |service: &Arc<Service>| {
        let configs = service.spec.update.iter().chain(&service.spec.rollback);
        let pause = configs.map(|it| it.delay.saturating_add(it.monitor.unwrap_or_default())).max();
        let timeout = timeout.saturating_add(pause.unwrap_or_default());
        view.tasks_of_service(service.id).any(|task| now.duration_since(task.meta.updated_at) < timeout)
    };
    let is_unfinished = |service: &&Arc<Service>| {
        state_of(view, service, now).is_some_and(|it| !it.is_final())
            || !revision::replica_state(view, service, release.meta.created_at, now).is_final()
    };
    // The dependents of a job that has just ended have no changed task yet.
    let mut observed =
        services_of(view, release).filter(|it| is_unscheduled_job(&it.spec) || is_unfinished(it));
    now.duration_since(release.meta.updated_at) >= timeout && !observed.any(has_progress)
}

/// Returns `true` while a job of a release runs, or a node pulls an image, waits for a health check or stops a task. These
/// write no status.
pub(crate) fn has_working_task(view: &View, release: &Release) -> bool {
    let is_working = |task: &Arc<Task>| {
        let is_starting = matches!(task.status.state, TaskState::Preparing | TaskState::Starting);
        let is_stopping = task.is_stopping() && task.may_be_running();
        (is_starting || is_stopping) && task.node.is_some_and(|node| view.is_node_up(node))
    };
    services_of(view, release).any(|service| {
        is_running_job(view, service)
            || orchestrator::awaited_image(view, service).is_some_and(|image| image.failure.is_none())
            || view.tasks_of_service(service.id).any(is_working)
    })
}

/// Returns a job that has to succeed before the next step.
pub(crate) fn awaited_migration<'a>(
    view: &'a View,
    release: &'a Release,
    now: Timestamp,
) -> Option<&'a Arc<Service>> {
    release.steps.first().filter(|step| step.awaits_migrations)?;
    services_of(view, release).find(|job| {
        is_unscheduled_job(job.requested_spec()) && state_of(view, job, now) != Some(RevisionState::Succeeded)
    })
}

/// Returns `true` if a service or a remaining step depends on the completion of a job.
pub(crate) fn needs_completion(view: &View, release: &Release, job: &str) -> bool {
    let specs = view
        .services()
        .map(|it| it.requested_spec())
        .chain(release.steps.iter().filter_map(ReleaseStep::spec));
    let mut all = specs.flat_map(|spec| &spec.labels.extensions().dependencies);
    all.any(|it| it.condition == Condition::Completed && it.service.eq_ignore_ascii_case(job))
}

/// Returns the job that a step removes, while a task of it runs.
pub(crate) fn removed_running_job<'a>(
    view: &'a View,
    stack: &str,
    step: &ReleaseStep,
) -> Option<&'a Arc<Service>> {
    step::current(view, stack, step)
        .filter(|job| step.operation == ReleaseOperation::Remove && is_running_job(view, job))
}

/// Returns `true` if the service of an earlier step may still give up a port, route or volume that the next one needs.
pub(crate) fn may_get_resources(view: &View, release: &Release, now: Timestamp) -> bool {
    let wanted =
        release.steps.first().and_then(ReleaseStep::spec).into_iter().flat_map(|it| &it.endpoint.ports);
    let wanted: BTreeSet<u16> = wanted.map(|port| port.published).collect();
    services_of(view, release).any(|service| match service.pending_update() {
        Some(pending) => !pending.has_failed(),
        None => {
            service.endpoint.ports.iter().any(|port| wanted.contains(&port.published))
                && (is_being_planned(service, now) || is_allocation_due(view, service, now))
        }
    })
}

/// Returns `true` if the next pass changes the ports of a service. After a time without a leader, it is late.
fn is_allocation_due(view: &View, service: &Service, now: Timestamp) -> bool {
    // The draft is discarded, so its ids only have to differ.
    let (mut draft, mut last_id) = (Draft::new(view.clone()), 0_u128);
    let mut next_id = || {
        last_id += 1;
        last_id
    };
    allocator::plan(&mut draft, &Touched::Everything, &mut Env::new(now, &mut next_id));
    draft.view().service(service.id).is_some_and(|planned| planned.endpoint.ports != service.endpoint.ports)
}

/// Returns the services of the executed steps.
pub(crate) fn services_of<'a>(
    view: &'a View,
    release: &'a Release,
) -> impl Iterator<Item = &'a Arc<Service>> {
    release.services.iter().filter_map(|result| view.service(result.revision.service))
}

pub(crate) fn state_of(view: &View, service: &Service, now: Timestamp) -> Option<RevisionState> {
    revision::state(view, revision::requested(view, service), now)
}

pub(crate) fn is_unscheduled_job(spec: &ServiceSpec) -> bool {
    spec.mode.is_job() && spec.schedule().is_none()
}

pub(crate) fn dependencies(spec: &ServiceSpec) -> impl Iterator<Item = &str> {
    spec.labels.extensions().dependencies.iter().map(|dependency| dependency.service.as_str())
}
