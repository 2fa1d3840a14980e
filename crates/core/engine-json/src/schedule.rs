//! Schedules and runs of jobs; an extension to Docker's API.

use std::cmp::Reverse;

use model::TaskState;
use serde::{Deserialize, Serialize};

use crate::Time;
use crate::omitempty::{empty, nanoseconds};

/// The schedule of a job as it takes effect, and its progress.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ScheduleStatus {
    pub expression: String,
    pub time_zone: String,
    /// `skip`, `queue` or `replace`.
    pub overlap: String,
    /// The deadline for late starts, in nanoseconds.
    pub deadline: Option<i64>,
    /// The time limit of a run, in nanoseconds.
    pub timeout: Option<i64>,
    pub paused: bool,
    pub next_run_at: Option<Time>,
    /// The state of the latest run that has completed, failed or timed out.
    #[serde(skip_serializing_if = "empty")]
    pub last_result: String,
    pub last_success_at: Option<Time>,
}

/// One execution of a scheduled job, or consecutive due times that were skipped for the same reason.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Run {
    pub number: u32,
    pub due_at: Time,
    pub last_due_at: Time,
    /// The number of due times.
    pub count: u64,
    pub manual: bool,
    pub state: String,
    pub started_at: Option<Time>,
    pub finished_at: Option<Time>,
    pub exit_code: Option<i32>,
    /// The reason for the state, or what a task waits for.
    pub message: String,
    /// The ids of the tasks: those that have not completed first, then the newest first.
    pub tasks: Vec<String>,
}

/// The response to a request for a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RunCreated {
    pub number: u32,
}

impl ScheduleStatus {
    /// Returns the status of a service, if it is a scheduled job.
    pub fn of(service: &model::Service) -> Option<Self> {
        let model::JobSchedule {
            times,
            overlap,
            start_deadline,
            time_limit,
            is_paused,
            allows_manual_runs: _,
            catch_up_runs: _,
        } = service.spec.schedule()?;
        Some(Self {
            expression: times.expression().to_string(),
            time_zone: times.zone().to_string(),
            overlap: overlap.as_str().to_owned(),
            deadline: start_deadline.map(nanoseconds),
            timeout: time_limit.map(nanoseconds),
            paused: *is_paused,
            next_run_at: service.next_due_at().map(Time::from),
            last_result: service.last_result().map_or("", |run| run.state.as_str()).to_owned(),
            last_success_at: service
                .schedule_status
                .as_ref()
                .and_then(|status| status.last_success_at)
                .map(Time::from),
        })
    }
}

impl Run {
    /// Converts a run. `tasks` are those of its service.
    pub fn new<'t>(run: &model::Run, tasks: impl Iterator<Item = &'t model::Task>) -> Self {
        let mut tasks: Vec<_> = tasks
            .filter(|task| task.run == Some(run.number) && task.desired_state < TaskState::Remove)
            .collect();
        tasks.sort_by_key(|task| (task.status.state == TaskState::Complete, Reverse(task.meta.created_at)));
        let waiting =
            tasks.iter().find(|task| task.status.state < TaskState::Running && !task.status.err.is_empty());
        let waiting = waiting.filter(|_| run.state == model::RunState::Running);
        Self {
            number: run.number.get(),
            due_at: run.due_at.into(),
            last_due_at: run.last_due_at.into(),
            count: run.count,
            manual: run.is_manual,
            state: run.state.as_str().to_owned(),
            started_at: run.started_at.map(Time::from),
            finished_at: run.finished_at.map(Time::from),
            exit_code: run.exit_code,
            message: waiting.map_or_else(|| run.reason(), |task| task.status.err.to_string()),
            tasks: tasks.iter().map(|task| task.id.to_string()).collect(),
        }
    }
}
