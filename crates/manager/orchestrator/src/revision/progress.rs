//! The progress and the outcome of a command that has created, updated, rolled back or scaled a service.
//!
//! They follow from the view and the time of the command, so that any manager reports them, and nothing is stored. The
//! failures and the monitor period are those by which revisions and releases are judged.

use std::sync::Arc;
use std::time::Duration;

use model::{
    Failure, FailureCause, Mode, RevisionState, Service, Task, TaskId, TaskState, Timestamp, UpdateState,
    UpdateStatus, Wait,
};
use store::View;

use crate::readiness::FURTHER_PORTS_TIMEOUT;
use crate::revision::{FAILURES_MAX, attempt, failure, outcome};
use crate::rollout::running_since;
use crate::scope::Scope;
use crate::slots::{Slot, Slots};

/// The watch of replicas that are added during an unfinished update, whose monitor period concerns another version. It is
/// Docker's default, within which its client also displays them as running.
const ADDED_MONITOR: Duration = Duration::from_secs(5);

/// What a command has asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// A creation or an update, which a rollback fails.
    Update,
    /// An update that changes nothing, and so asks again for an earlier one.
    Retry,
    Rollback,
    Scale,
}

/// How far a command has got.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Phase {
    /// Its update waits for dependencies.
    Waiting,
    Starting,
    RollingBack,
    /// The replicas run, and are watched for at least this time.
    Verifying(Duration),
    /// A new replica does not listen yet. It may be a standby, so this ends after a time.
    AwaitingPorts,
    Succeeded,
    Failed(Failure),
}

/// The state of a command and of the replicas of its service.
#[derive(Debug, Clone)]
pub struct Progress {
    pub phase: Phase,
    /// The task that represents each slot, if it has one.
    pub tasks: Vec<Arc<Task>>,
    /// The number of those that run or have finished.
    pub done: u64,
    pub wanted: u64,
    /// The new tasks that do not listen yet.
    pub unready: Vec<Arc<Task>>,
    /// Set if only added replicas count, since the service has an unfinished update.
    pub ignores_update: bool,
}

/// Returns a time after all that has happened to a service. It comes from the log, as do those with which it is compared.
pub fn baseline(view: &View, service: &Service) -> Timestamp {
    let times = view
        .tasks_of_service(service.id)
        .map(|task| task.meta.created_at)
        .chain(view.latest_revision(service.id).map(|revision| revision.at))
        .chain(service.update_status.as_ref().and_then(|status| status.started_at))
        .chain(service.pending_update().map(|pending| pending.since));
    times.max().unwrap_or(service.meta.created_at).plus(Duration::from_nanos(1))
}

/// Judges a command. `since` is the [`baseline`] before its write.
pub fn progress(
    view: &View,
    service: &Service,
    operation: Operation,
    since: Timestamp,
    now: Timestamp,
) -> Progress {
    let ignores_update = !service.spec.mode.is_job()
        && match operation {
            Operation::Scale => service.has_pending_update() || service.is_rolling_out(),
            Operation::Update => has_only_tuned(view, service, since),
            Operation::Retry | Operation::Rollback => false,
        };
    let status = service.update_status.as_ref().filter(|_| !ignores_update);
    let evaluation = Evaluation { view, service, operation, since, now, ignores_update, status };
    let slots = Slots::of(view, service, Scope::All);
    let replicas = Replicas::of(&evaluation, &slots);
    Progress {
        phase: evaluation.phase(&slots, &replicas),
        tasks: replicas.tasks().cloned().collect(),
        done: replicas.tasks().filter(|task| evaluation.is_done(task, &replicas)).count() as u64,
        wanted: replicas.wanted,
        unready: replicas.tasks().filter(|task| evaluation.is_unready(task)).cloned().collect(),
        ignores_update,
    }
}

/// Returns `true` if a change has left an unfinished update as it is, as scaling does.
fn has_only_tuned(view: &View, service: &Service, since: Timestamp) -> bool {
    if let Some(pending) = service.pending_update() {
        return pending.since < since;
    }
    service.is_rolling_out()
        && service.update_status.as_ref().is_some_and(|status| status.started_at < Some(since))
        && view.latest_revision(service.id).is_none_or(|revision| revision.at < since)
}

/// The slots that have a task with the awaited spec.
struct Replicas<'a> {
    slots: Vec<(&'a Slot, &'a Arc<Task>)>,
    wanted: u64,
    /// The earliest time from which one of them has been ready.
    served_since: Option<Timestamp>,
}

impl<'a> Replicas<'a> {
    fn of(evaluation: &Evaluation<'_>, all: &'a Slots) -> Self {
        let slots: Vec<_> =
            all.iter().filter_map(|(_, slot)| Some((slot, evaluation.task_of(slot)?))).collect();
        let wanted = match evaluation.service.spec.mode {
            _ if evaluation.service.spec.schedule().is_some() => 0,
            Mode::Replicated { replicas } => replicas,
            Mode::ReplicatedJob { total_completions, .. } => total_completions,
            Mode::Global if slots.is_empty() => {
                crate::eligible_nodes(evaluation.view, evaluation.service).len() as u64
            }
            Mode::Global | Mode::GlobalJob => slots.len().max(1) as u64,
        };
        let ready = slots.iter().filter(|(_, task)| task.is_live() && task.is_ready());
        let served_since = ready.map(|(_, task)| running_since(task)).min();
        Self { slots, wanted, served_since }
    }

    fn tasks(&self) -> impl Iterator<Item = &'a Arc<Task>> {
        self.slots.iter().map(|(_, task)| *task)
    }
}

/// A command on a service, and the state in which its progress is evaluated.
struct Evaluation<'a> {
    view: &'a View,
    service: &'a Service,
    operation: Operation,
    since: Timestamp,
    now: Timestamp,
    ignores_update: bool,
    /// The status of the update, unless the command ignores that.
    status: Option<&'a UpdateStatus>,
}

impl Evaluation<'_> {
    fn phase(&self, slots: &Slots, replicas: &Replicas<'_>) -> Phase {
        if self.ignores_update {
            return self.phase_of_added(slots, replicas);
        }
        if let Some(pending) = self.service.pending_update() {
            return self.failure_of_dependency(pending).map_or(Phase::Waiting, Phase::Failed);
        }
        if self.service.spec.schedule().is_some() {
            return Phase::Succeeded;
        }
        if self.is_in(UpdateState::RollbackStarted) {
            return Phase::RollingBack;
        }
        if let Some(failure) = self.failure_of_update() {
            return Phase::Failed(failure);
        }
        let is_updating = self.is_in(UpdateState::Updating);
        let mut awaited = replicas.slots.clone();
        awaited.retain(|(_, task)| !self.may_lack_room(task, replicas));
        let done = awaited.iter().filter(|(_, task)| self.is_done(task, replicas)).count();
        let without_room = replicas.slots.len() - awaited.len();
        if ((done + without_room) as u64) < replicas.wanted {
            let failure = failure::of_tasks(self.view, self.service, Scope::All, self.since);
            // An update reacts to failures by itself.
            return failure.filter(|_| !is_updating).map_or(Phase::Starting, Phase::Failed);
        }
        if self.service.spec.mode.is_job() {
            return Phase::Succeeded;
        }
        let monitor = outcome::monitor(self.service);
        // A write that starts no task gets the same time to take effect.
        let has_new_task = replicas.tasks().any(|task| self.is_new(task));
        let earliest = if has_new_task { Timestamp(0) } else { self.service.meta.updated_at.plus(monitor) };
        if has_new_task
            && self.operation != Operation::Scale
            && let Some((time, failure)) = outcome::unreachable_failure(self.view, self.service)
        {
            return if time <= self.now {
                Phase::Failed(failure)
            } else {
                Phase::Verifying(time.duration_since(self.now))
            };
        }
        match self.watch(&awaited, replicas, monitor, earliest) {
            Phase::Succeeded | Phase::AwaitingPorts if is_updating => Phase::Verifying(Duration::ZERO),
            phase => phase,
        }
    }

    /// Judges the slots that the command has added, whatever their version.
    fn phase_of_added(&self, slots: &Slots, replicas: &Replicas<'_>) -> Phase {
        let is_added = |slot: &Slot| slot.tasks().iter().all(|task| self.is_new(task));
        let mut added = replicas.slots.clone();
        added.retain(|(slot, task)| is_added(slot) && self.is_done(task, replicas));
        let former = slots.iter().filter(|(_, slot)| !is_added(slot)).count();
        if (former + added.len()) as u64 >= replicas.wanted {
            return self.watch(&added, replicas, ADDED_MONITOR, Timestamp(0));
        }
        let failure = slots.iter().filter(|(_, slot)| is_added(slot)).find_map(|(_, slot)| {
            let task = slot.tasks().iter().find(|task| task.has_failed())?;
            let is_retried = slot.desired_tasks().next().is_some();
            (!is_retried || task.restarts.consecutive + 1 >= FAILURES_MAX).then(|| Failure {
                cause: FailureCause::Tasks,
                message: format!("an added replica fails: {}", task.status.err),
                task: Some(task.id),
            })
        });
        failure.map_or(Phase::Starting, Phase::Failed)
    }

    /// Returns the phase of replicas that run, which is no success before `earliest`.
    fn watch(
        &self,
        awaited: &[(&Slot, &Arc<Task>)],
        replicas: &Replicas<'_>,
        monitor: Duration,
        earliest: Timestamp,
    ) -> Phase {
        let mut end = earliest;
        for (slot, task) in awaited {
            let Some(mut proven_at) = attempt::proven_at(slot, self.since, monitor) else {
                return Phase::Starting;
            };
            // Beside a replica that serves, the time that a first attempt has needed to listen counts too.
            let had_to_listen = task.expected_ports.as_ref().is_some_and(|ports| !ports.required.is_empty());
            if had_to_listen
                && task.restarts.consecutive == 0
                && let Some(served_since) = replicas.served_since
            {
                proven_at = proven_at.min(task.meta.created_at.max(served_since).plus(monitor));
            }
            end = end.max(proven_at);
        }
        let may_listen =
            |task: &Task| self.is_unready(task) && running_since(task).plus(FURTHER_PORTS_TIMEOUT) > self.now;
        if end > self.now {
            Phase::Verifying(end.duration_since(self.now))
        } else if awaited.iter().any(|(_, task)| may_listen(task)) {
            Phase::AwaitingPorts
        } else {
            Phase::Succeeded
        }
    }

    /// Returns the failure of the update or of the revision that the command has started.
    fn failure_of_update(&self) -> Option<Failure> {
        if self.operation == Operation::Scale || self.is_in(UpdateState::Updating) {
            return None;
        }
        let last_failed = || last_failed_task(self.view, self.service, self.since);
        let own = || self.view.revisions_of_service(self.service.id).filter(|it| it.at >= self.since);
        if let Some(status) = self.status
            && status.state == UpdateState::RollbackCompleted
            && status.started_at >= Some(self.since)
            && self.operation != Operation::Rollback
        {
            // A forced update has no revision that keeps the reason.
            let stored = own().find_map(|revision| {
                let RevisionState::Failed(failure) = &revision.state else { return None };
                Some(failure)
            });
            let message = stored.map_or(&status.message, |failure| &failure.message).clone();
            let named = stored.and_then(|failure| failure.task).filter(|id| self.view.task(*id).is_some());
            let task = named.or_else(last_failed);
            return Some(Failure { cause: FailureCause::RolledBack, message, task });
        }
        let failure = failure::of_update(self.view, self.service).or_else(|| {
            let message = match attempt::state(self.view, own().next()?.id, self.now)? {
                RevisionState::Failed(failure) => return Some(failure),
                RevisionState::Cancelled => "its update was cancelled",
                RevisionState::Superseded => "another command has changed the service",
                RevisionState::Waiting | RevisionState::RollingOut | RevisionState::Succeeded => return None,
            };
            Some(Failure { cause: FailureCause::Unknown, message: message.into(), task: None })
        })?;
        let named = failure.task.filter(|id| self.view.task(*id).is_some());
        Some(Failure { task: named.or_else(last_failed), ..failure })
    }

    /// The update itself waits as long as a dependency is retried, which may be forever.
    fn failure_of_dependency(&self, pending: &Wait) -> Option<Failure> {
        if pending.has_failed() {
            let dependency = pending.failures().find_map(|it| self.view.service_by_name(&it.service));
            let task = dependency.and_then(|it| last_failed_task(self.view, it, Timestamp(0)));
            return Some(Failure { cause: FailureCause::Paused, message: pending.status().message, task });
        }
        pending.blockers.iter().find_map(|blocker| {
            let dependency = self.view.service_by_name(&blocker.service)?;
            let (reason, task) = failure::of_any_slot(self.view, dependency)?;
            let message = format!("it waits for {}: {reason}", blocker.service);
            Some(Failure { cause: FailureCause::Dependency, message, task: Some(task) })
        })
    }

    /// Returns the task that represents a slot.
    fn task_of<'s>(&self, slot: &'s Slot) -> Option<&'s Arc<Task>> {
        // A completed update has skipped the slots that still have another version.
        let is_any_version = self.ignores_update || self.has_completed();
        let is_current = |task: &&Arc<Task>| {
            is_any_version
                || self.service.is_current_task(task) && task.spec_version == self.service.spec_version
        };
        let is_complete = |task: &&Arc<Task>| task.status.state == TaskState::Complete;
        if self.service.spec.mode.is_job() {
            let tasks = || slot.tasks().iter().filter(is_current);
            return tasks().find(is_complete).or_else(|| tasks().next());
        }
        let is_reachable = |task: &&Arc<Task>| task.node.is_none_or(|node| self.view.is_node_up(node));
        let desired = slot.desired_tasks().filter(is_current).find(is_reachable);
        desired.or_else(|| slot.newest().filter(is_current).filter(is_complete))
    }

    /// Returns `true` if a task runs or has finished. One that waits for a port may be a standby that never listens, so
    /// it counts if another one is ready and no update is in progress.
    fn is_done(&self, task: &Task, replicas: &Replicas<'_>) -> bool {
        if task.status.state == TaskState::Complete {
            // A replacement is created in the same pass that stops a task.
            return task.is_job || task.desired_state.is_stop();
        }
        let may_be_standby = replicas.served_since.is_some()
            && !self.status.is_some_and(|status| status.state.is_in_progress());
        !task.is_job
            && (task.desired_state, task.status.state) == (TaskState::Running, TaskState::Running)
            && (may_be_standby || !task.is_awaiting_ports())
    }

    /// Returns `true` for a replica without a node or an address that is not awaited, since the command has not added it.
    fn may_lack_room(&self, task: &Task, replicas: &Replicas<'_>) -> bool {
        let is_refused = task.status.state <= TaskState::Pending && !task.status.err.is_empty();
        let is_former = self.status.is_none() && !self.is_new(task) && replicas.served_since.is_some();
        is_refused
            && !task.is_job
            && self.operation != Operation::Scale
            && (self.has_completed() || is_former)
    }

    /// The tasks of a completed update have had their time to listen.
    fn is_unready(&self, task: &Task) -> bool {
        self.is_new(task) && task.is_live() && task.is_awaiting_ports() && !self.is_in(UpdateState::Completed)
    }

    fn is_new(&self, task: &Task) -> bool {
        task.meta.created_at >= self.since
    }

    fn is_in(&self, state: UpdateState) -> bool {
        self.status.is_some_and(|status| status.state == state)
    }

    fn has_completed(&self) -> bool {
        self.status.is_some_and(|status| status.state.is_completed())
    }
}

fn last_failed_task(view: &View, service: &Service, since: Timestamp) -> Option<TaskId> {
    let failed = view.tasks_of_service(service.id).filter(|task| task.has_failed());
    let last = failed.max_by_key(|task| task.meta.created_at)?;
    (last.meta.created_at >= since).then_some(last.id)
}
