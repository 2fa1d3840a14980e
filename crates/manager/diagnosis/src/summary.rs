//! The state of a service in one word.

use model::{Mode, Service, Task, TaskState, Timestamp};
use problem::{Kind, Problem, Severity};
use store::View;

use crate::replicas::{Replicas, is_refused};
use crate::restart::is_periodic;
use crate::{listener, placement};

/// The state of a service or job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum ServiceState {
    Healthy,
    /// Replicas start, or are updated.
    Deploying,
    /// It serves, and has a problem or lacks replicas.
    Degraded,
    Crashing,
    /// Replicas run, and clients do not reach them.
    Unreachable,
    /// It waits for a node, a volume or a dependency.
    Pending,
    /// It is scaled to zero.
    Stopped,
    /// A job has tasks left.
    Running,
    Completed,
    /// Its tasks cannot start, or have failed for good.
    Failed,
    Scheduled,
    /// The schedule of a job is paused.
    Paused,
}

impl ServiceState {
    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// What lists show about a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Summary {
    pub state: ServiceState,
    /// The restarts of its replicas since their last update.
    pub restarts: u64,
    /// The end of a job, or of its last run.
    pub finished_at: Option<Timestamp>,
}

impl Summary {
    /// Summarizes a service with the open problems that concern it. It is not healthy while there is one, except for a
    /// rollback, which concerns a version that runs no more.
    pub fn of(view: &View, service: &Service, problems: &[&Problem]) -> Self {
        let replicas = Replicas::of(view, service);
        let is_job = service.spec.mode.is_job();
        let by_tasks = if is_job { job_state(&replicas) } else { service_state(&replicas) };
        let state = match problems.iter().find_map(|problem| implied_state(problem)) {
            Some(state) => state,
            None if by_tasks == ServiceState::Healthy
                && problems.iter().any(|it| !it.is(Kind::RolledBack)) =>
            {
                ServiceState::Degraded
            }
            None => by_tasks,
        };
        let has_ended = is_job && replicas.live().next().is_none();
        let last_end = || replicas.tasks.iter().filter(|_| has_ended).map(|task| task.status.at).max();
        Self {
            state,
            restarts: replicas.slots().map(|slot| u64::from(slot[0].restarts.total)).sum(),
            finished_at: service.last_result().and_then(|run| run.finished_at).or_else(last_end),
        }
    }
}

fn implied_state(problem: &Problem) -> Option<ServiceState> {
    match (Kind::parse(&problem.kind)?, problem.severity) {
        (Kind::CrashLoop | Kind::OutOfMemory | Kind::Unhealthy, _) => Some(ServiceState::Crashing),
        (Kind::JobFailed, _)
        | (
            Kind::ImageUnavailable | Kind::StartFailed | Kind::NotRestarted | Kind::UpdatePaused,
            Severity::Critical,
        ) => Some(ServiceState::Failed),
        (
            Kind::NotListening | Kind::PortUnavailable | Kind::ContainerPaused | Kind::RequestsFailing,
            Severity::Critical,
        ) => Some(ServiceState::Unreachable),
        (Kind::StartStalled, Severity::Critical) => Some(ServiceState::Pending),
        _ => None,
    }
}

fn service_state(replicas: &Replicas<'_>) -> ServiceState {
    let service = replicas.service;
    let current: Vec<&Task> = replicas.slots().map(|slot| slot[0]).collect();
    let is_complete = |task: &&Task| task.desired_state.is_stop() && replicas.has_finished(task);
    // A standby replica runs without being ready.
    let missing = || {
        current.iter().copied().filter(|task| !(task.is_live() && task.is_in_service() || is_complete(task)))
    };
    let is_between_runs =
        |slot: &[&Task]| slot[0].is_live() && slot.get(1).is_some_and(|last| is_periodic(replicas, last));
    let is_serving = replicas.live().any(Task::is_ready);
    if service.spec.replicas() == Some(0) {
        ServiceState::Stopped
    } else if !is_serving && is_waiting(replicas) {
        ServiceState::Pending
    } else if !current.is_empty() && current.iter().all(is_complete) {
        ServiceState::Completed
    } else if !is_serving && !current.is_empty() && replicas.slots().all(is_between_runs) {
        ServiceState::Scheduled
    } else if replicas.is_update_paused()
        || missing().any(|task| !task.is_live() || task.restarts.consecutive > 0)
    {
        ServiceState::Degraded
    } else if service.is_rolling_out()
        || service.pending_update().is_some_and(|pending| !pending.has_failed())
    {
        ServiceState::Deploying
    } else if missing().any(is_refused) || missing().any(Task::is_out_of_service) {
        ServiceState::Degraded
    } else if !is_serving
        || listener::is_awaited(replicas)
        || missing().next().is_some()
        || service.spec.replicas() > Some(current.len() as u64)
    {
        ServiceState::Deploying
    } else {
        ServiceState::Healthy
    }
}

fn job_state(replicas: &Replicas<'_>) -> ServiceState {
    let service = replicas.service;
    if let Some(schedule) = service.spec.schedule().filter(|_| service.active_run().is_none()) {
        return match (service.last_result().is_some_and(|run| run.state.is_failure()), schedule.is_paused) {
            (true, _) => ServiceState::Failed,
            (false, true) => ServiceState::Paused,
            (false, false) => ServiceState::Scheduled,
        };
    }
    let (completed, others): (Vec<_>, Vec<_>) =
        replicas.slots().partition(|slot| slot.iter().any(|task| task.status.state == TaskState::Complete));
    let total = match service.spec.mode {
        Mode::ReplicatedJob { total_completions, .. } => total_completions,
        Mode::Replicated { .. } | Mode::Global | Mode::GlobalJob => 1,
    };
    if others.is_empty() && completed.len() as u64 >= total {
        ServiceState::Completed
    } else if is_waiting(replicas) {
        ServiceState::Pending
    } else if !others.is_empty()
        && service.active_run().is_none()
        && others.iter().all(|slot| slot[0].desired_state.is_stop())
    {
        ServiceState::Failed
    } else {
        ServiceState::Running
    }
}

/// Returns `true` if no task can start.
fn is_waiting(replicas: &Replicas<'_>) -> bool {
    replicas.service.is_awaiting_dependencies()
        || !replicas.service.spec.mode.has_slots() && replicas.slots().next().is_none()
        || replicas.live().next().is_some()
            && replicas
                .slots()
                .filter(|slot| slot[0].is_live())
                .all(|slot| placement::is_waiting(replicas, slot))
}
