//! The runs of a scheduled job.

use std::num::NonZeroU32;

use crate::{JobSchedule, OverlapPolicy, Service, Timestamp};

/// The number of a run within its service.
pub type RunNumber = NonZeroU32;

/// The progress of a scheduled job.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ScheduleStatus {
    /// The expression and time zone to which `recorded_until` refers; empty while the schedule is paused.
    pub schedule: String,
    /// The time up to which each due time has got its run. It is written together with these runs, so that a new
    /// leader neither repeats nor omits one.
    pub recorded_until: Timestamp,
    /// The unfinished runs and the latest finished ones, oldest first.
    pub runs: Vec<Run>,
    /// The highest number ever assigned.
    pub last_number: u32,
    pub totals: RunTotals,
    /// The end of the latest completed run.
    pub last_success_at: Option<Timestamp>,
}

/// The number of finished runs by result, including those that are no longer listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RunTotals {
    pub completed: u64,
    pub failed: u64,
    pub timed_out: u64,
    pub replaced: u64,
    pub skipped: u64,
}

/// One execution of a scheduled job, or consecutive due times that were skipped for the same reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub number: RunNumber,
    /// The due time, or the time of a manual request.
    pub due_at: Timestamp,
    /// The last of several skipped due times; otherwise `due_at`.
    pub last_due_at: Timestamp,
    /// The number of due times. A lower bound from [`Self::COUNTED_MAX`] on.
    pub count: u64,
    pub is_manual: bool,
    pub state: RunState,
    /// The time at which the first tasks were created.
    pub started_at: Option<Timestamp>,
    /// The end of the last task.
    pub finished_at: Option<Timestamp>,
    /// 0 for a completed run; otherwise that of the first task that did not complete, if its container has exited.
    pub exit_code: Option<i32>,
    /// The cause of a failure; empty otherwise.
    pub error: String,
}

/// The state of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunState {
    /// Waits for earlier runs, or for the dependencies of the service.
    Queued,
    /// Has tasks, which may still wait for a node.
    Running,
    Stopping(StopReason),
    Completed,
    Failed,
    Stopped(StopReason),
    Skipped(SkipReason),
}

/// The reason why the managers stop a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopReason {
    TimeLimit,
    Replaced,
}

/// The reason why a run never started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SkipReason {
    #[error("the previous run had not ended")]
    Overlap,
    #[error("the queue was full")]
    QueueFull,
    #[error("it could not start before its deadline")]
    Deadline,
    #[error("the cluster had no leader, or its clock jumped")]
    Missed,
    #[error("a later run replaced it before its start")]
    Superseded,
    #[error("the schedule was paused")]
    Paused,
}

impl RunState {
    /// Returns `true` if the run has started and not finished. At most one run of a service is active.
    pub fn is_active(self) -> bool {
        matches!(self, Self::Running | Self::Stopping(_))
    }

    /// Returns `true` if the state is final.
    pub fn is_finished(self) -> bool {
        self != Self::Queued && !self.is_active()
    }
}

impl Run {
    /// The number of missed due times that are counted after one outage. Counting has to compute each of them.
    pub const COUNTED_MAX: usize = 1_000;
}

impl ScheduleStatus {
    /// The maximum number of queued runs.
    pub const QUEUE_MAX: usize = 10;
    /// The number of finished runs that are kept with their tasks, and also that of the entries for skipped ones.
    pub const HISTORY_MAX: usize = 10;

    /// Appends a queued run.
    pub fn push(&mut self, due_at: Timestamp) -> &mut Run {
        let number = RunNumber::new(self.last_number.wrapping_add(1)).unwrap_or(RunNumber::MIN);
        self.last_number = number.get();
        self.runs.push(Run {
            number,
            due_at,
            last_due_at: due_at,
            count: 1,
            is_manual: false,
            state: RunState::Queued,
            started_at: None,
            finished_at: None,
            exit_code: None,
            error: String::new(),
        });
        self.runs.last_mut().expect("a run was just appended")
    }

    /// Returns the reason why the overlap policy admits no further run now, if there is one.
    pub fn obstacle(&self, policy: OverlapPolicy) -> Option<SkipReason> {
        use OverlapPolicy::{Queue, Replace, Skip};
        let states = || self.runs.iter().map(|run| run.state);
        match policy {
            Skip => states().any(|state| !state.is_finished()).then_some(SkipReason::Overlap),
            Queue | Replace => {
                let queued = states().filter(|state| *state == RunState::Queued).count();
                (queued >= Self::QUEUE_MAX).then_some(SkipReason::QueueFull)
            }
        }
    }
}

impl JobSchedule {
    /// Returns the value for [`ScheduleStatus::schedule`].
    pub fn key(&self) -> String {
        if self.is_paused {
            String::new()
        } else {
            format!("{} {}", self.times.expression(), self.times.zone())
        }
    }

    /// Returns the due times after `time`, of which a paused schedule has none.
    pub fn due_after(&self, time: Timestamp) -> impl Iterator<Item = Timestamp> {
        let seconds = (!self.is_paused).then(|| self.times.after(time.0.div_euclid(1_000_000_000)));
        seconds.into_iter().flatten().map_while(|seconds| seconds.checked_mul(1_000_000_000).map(Timestamp))
    }
}

impl Service {
    /// Returns the time after which due times have no run yet. A new, changed or resumed schedule applies from the time
    /// at which it was written.
    pub fn runs_recorded_until(&self, schedule: &JobSchedule) -> Timestamp {
        match self.schedule_status.as_deref() {
            Some(status) if status.schedule == schedule.key() => status.recorded_until,
            Some(status) => status.recorded_until.max(self.meta.updated_at),
            None => self.meta.updated_at,
        }
    }

    /// Returns the first due time without a run. It is in the past while the cluster has no leader.
    pub fn next_due_at(&self) -> Option<Timestamp> {
        let schedule = self.spec.schedule()?;
        schedule.due_after(self.runs_recorded_until(schedule)).next()
    }
}
