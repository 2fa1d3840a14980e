//! Scheduled jobs, which have one run at a time.
//!
//! A run is stored in its service, in the same plan as its first tasks. If two leaders plan the same due time, the
//! second plan is based on an outdated version of the service, and is rejected.

mod due_times;
mod history;
mod run;

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    JobSchedule, OverlapPolicy, Run, RunState, ScheduleStatus, Service, ServiceId, SkipReason, StopCause,
    StopReason, Task, TaskId, TaskState, Timestamp,
};
use store::{Draft, Env, ServiceExtent, Touched};

use crate::job::attempts;

/// The planning state of one scheduled job.
struct JobPlan<'a, 'e> {
    draft: &'a mut Draft,
    service: &'a Arc<Service>,
    schedule: &'a JobSchedule,
    excess_tasks: &'a BTreeSet<TaskId>,
    env: &'a mut Env<'e>,
}

/// Plans a service with a schedule. An update neither starts nor stops a run.
pub(crate) fn plan(
    draft: &mut Draft,
    service: &Arc<Service>,
    excess_tasks: &BTreeSet<TaskId>,
    env: &mut Env<'_>,
) {
    let Some(schedule) = service.spec.schedule() else { return };
    let mut job = JobPlan { draft, service, schedule, excess_tasks, env };
    let mut status = service.schedule_status.clone().unwrap_or_default();
    let finished_before =
        status.runs.iter().filter(|run| run.state.is_finished()).map(|run| run.number).collect();

    // Runs that are over must not count as an overlap.
    job.advance_runs(&mut status);
    if due_times::record(&mut job, &mut status) {
        job.advance_runs(&mut status);
    }
    history::add_to_totals(&mut status, &finished_before);
    history::trim(&mut status);
    history::remove_unlisted_tasks(&mut job, &status);

    if service.schedule_status.as_ref() != Some(&status) {
        draft.put(Service { schedule_status: Some(status), ..Service::clone(service) });
    }
}

/// Drops the runs of a job whose schedule was removed.
pub(crate) fn drop_obsolete_status(draft: &mut Draft, id: ServiceId) {
    let Some(service) = draft.view().service(id) else { return };
    if service.schedule_status.is_some() && service.spec.schedule().is_none() {
        draft.put(Service { schedule_status: None, ..Service::clone(service) });
    }
}

impl JobPlan<'_, '_> {
    /// Advances the unfinished runs, oldest first.
    fn advance_runs(&mut self, status: &mut ScheduleStatus) {
        // A rehearsal records its due times as skipped, so that none is left to catch up on at its end.
        let is_paused = self.schedule.is_paused || self.draft.view().is_rehearsal();
        for run in status.runs.iter_mut().filter(|run| run.state == RunState::Queued) {
            if is_paused && !run.is_manual {
                run.state = RunState::Skipped(SkipReason::Paused);
            } else if self.is_late(run) {
                run.state = RunState::Skipped(SkipReason::Deadline);
            }
        }
        if self.schedule.overlap == OverlapPolicy::Replace {
            for run in status.runs.iter_mut().filter(|run| !run.state.is_finished()).rev().skip(1) {
                if run.state == RunState::Queued {
                    run.state = RunState::Skipped(SkipReason::Superseded);
                } else if run.state == RunState::Running {
                    run.state = RunState::Stopping(StopReason::Replaced);
                }
            }
        }
        for run in &mut status.runs {
            if run.state == RunState::Queued && self.can_start_run() {
                (run.state, run.started_at) = (RunState::Running, Some(self.env.now));
            }
            if run.state.is_active() {
                run::advance(self, run);
            }
            if !run.state.is_finished() {
                break;
            }
        }
    }

    /// A task outside of the active run can be one from before the schedule, or one whose node has returned.
    fn can_start_run(&mut self) -> bool {
        let tasks: Vec<_> = self.draft.view().tasks_of_service(self.service.id).cloned().collect();
        !self.service.is_awaiting_dependencies() && attempts::have_stopped(self.draft, &tasks, self.env.now)
    }

    fn is_late(&mut self, run: &Run) -> bool {
        let deadline = self.schedule.start_deadline.filter(|_| !run.is_manual);
        deadline.is_some_and(|deadline| self.wait_until(run.due_at.plus(deadline)))
    }

    /// Returns `true` if the time has come, and otherwise schedules a pass for it.
    fn wait_until(&mut self, time: Timestamp) -> bool {
        if time > self.env.now {
            self.draft.wake_at(time, Touched::for_service(self.service.id, ServiceExtent::Whole));
        }
        time <= self.env.now
    }

    /// Returns the tasks that are not being removed.
    fn tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.draft
            .view()
            .tasks_of_service(self.service.id)
            .filter(|task| task.desired_state < TaskState::Remove)
    }

    fn tasks_of(&self, run: &Run) -> Vec<Arc<Task>> {
        self.tasks().filter(|task| task.run == Some(run.number)).cloned().collect()
    }

    /// Advances the desired state of a task to `Shutdown` or `Remove`.
    fn stop(&mut self, task: &Task, desired_state: TaskState) {
        if task.desired_state < desired_state {
            let mut task = task.clone();
            task.request_stop(desired_state, StopCause::Cluster);
            self.draft.put(task);
        }
    }
}
