//! The tasks of a node, whose containers start and stop in no time, and the reports about them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{ContainerStatus, Listeners, PortSet, Task, TaskId, TaskState, TaskStatus, Timestamp};
use wire::pb;

/// The time for which an agent waits until no node routes traffic to a stopping task.
const ENDPOINT_REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The port on which all containers listen.
const PORT: u16 = 8080;

#[derive(Default)]
pub struct Tasks {
    by_id: BTreeMap<TaskId, SimulatedTask>,
    unsent: BTreeSet<TaskId>,
    last_batch: u64,
    is_batch_in_flight: bool,
    stored_running: usize,
}

struct SimulatedTask {
    desired: TaskState,
    /// The log index and the time at which the desired state was received.
    desired_since: (u64, Timestamp),
    state: TaskState,
    state_since: Timestamp,
}

impl Tasks {
    /// Returns the number of tasks that were running when the managers had last stored all statuses.
    pub fn stored_running(&self) -> usize {
        self.stored_running
    }

    pub fn put(&mut self, task: &Task, log_index: u64, now: Timestamp) {
        let (desired, desired_since) = (task.desired_state, (log_index, now));
        let new = SimulatedTask { desired, desired_since, state: task.status.state, state_since: now };
        let known = self.by_id.entry(task.id).or_insert(new);
        if known.desired != desired {
            (known.desired, known.desired_since) = (desired, desired_since);
        }
    }

    pub fn retain(&mut self, is_assigned: impl Fn(TaskId) -> bool) {
        self.by_id.retain(|id, _| is_assigned(*id));
        self.unsent.retain(|id| is_assigned(*id));
    }

    /// Moves each task one step towards its desired state. Returns `true` if any has moved.
    pub fn advance(&mut self, applied_by_all: u64, now: Timestamp) -> bool {
        let mut has_moved = false;
        for (id, task) in &mut self.by_id {
            if let Some(state) = task.next_state(applied_by_all, now) {
                (task.state, task.state_since) = (state, now);
                self.unsent.insert(*id);
                has_moved = true;
            }
        }
        has_moved
    }

    /// Returns the unsent statuses, unless a batch is in flight.
    pub fn next_batch(&mut self) -> Option<pb::StatusReports> {
        if self.is_batch_in_flight || self.unsent.is_empty() {
            return None;
        }
        self.is_batch_in_flight = true;
        self.last_batch += 1;
        let reports = std::mem::take(&mut self.unsent).into_iter().map(|id| pb::StatusReport {
            task: Some(id.into()),
            status: Some((&self.by_id[&id].status()).into()),
        });
        Some(pb::StatusReports { sequence: self.last_batch, reports: reports.collect() })
    }

    pub fn acknowledge(&mut self, batch: u64) {
        self.is_batch_in_flight &= batch != self.last_batch;
        if !self.is_batch_in_flight && self.unsent.is_empty() {
            self.stored_running = self.by_id.values().filter(|task| task.state == TaskState::Running).count();
        }
    }

    /// Queues all statuses for a new session.
    pub fn resend(&mut self) {
        self.unsent = self.by_id.keys().copied().collect();
        (self.last_batch, self.is_batch_in_flight) = (0, false);
    }
}

impl SimulatedTask {
    fn next_state(&self, applied_by_all: u64, now: Timestamp) -> Option<TaskState> {
        let next = if self.desired.is_stop() {
            let (log_index, since) = self.desired_since;
            let is_withdrawn =
                applied_by_all >= log_index || now.duration_since(since) >= ENDPOINT_REMOVAL_TIMEOUT;
            (self.state != TaskState::Running || is_withdrawn).then_some(TaskState::Shutdown)?
        } else if self.state < TaskState::Preparing {
            TaskState::Preparing
        } else {
            self.desired.min(TaskState::Running)
        };
        (next > self.state).then_some(next)
    }

    fn status(&self) -> TaskStatus {
        let is_running = self.state == TaskState::Running;
        let message = if is_running { "started" } else { self.state.as_str() };
        let container = ContainerStatus { pid: if is_running { 12_345 } else { 0 }, exit_code: 0 };
        let listeners = || Arc::new(Listeners { open: PortSet::from_iter([PORT]), ..Listeners::default() });
        TaskStatus {
            container: (self.state >= TaskState::Ready).then_some(container),
            listeners: is_running.then(listeners),
            ..TaskStatus::new(self.state, self.state_since, message)
        }
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(0);

    /// Returns a task that has just been assigned.
    pub fn task(desired_state: TaskState) -> Task {
        let id = Some(TaskId::from_bits(1).into());
        let status = Some((&TaskStatus::new(TaskState::Assigned, NOW, "")).into());
        let meta = Some(pb::Meta::default());
        let task = pb::Task { id, service: id, meta, spec_version: 1, status, ..pb::Task::default() };
        Task { desired_state, ..task.try_into().unwrap() }
    }

    fn step(tasks: &mut Tasks, applied_by_all: u64) -> Option<pb::TaskState> {
        tasks.advance(applied_by_all, NOW);
        Some(tasks.next_batch()?.reports[0].status.as_ref()?.state())
    }

    #[test]
    fn task_is_reported_one_batch_at_a_time_and_stops_after_its_withdrawal() {
        let mut tasks = Tasks::default();

        tasks.put(&task(TaskState::Running), 1, NOW);
        assert_eq!([step(&mut tasks, 0), step(&mut tasks, 0)], [Some(pb::TaskState::Preparing), None]);
        tasks.acknowledge(1);
        assert_eq!((step(&mut tasks, 0), tasks.stored_running()), (Some(pb::TaskState::Running), 0));
        tasks.resend();
        assert_eq!(step(&mut tasks, 0), Some(pb::TaskState::Running));
        tasks.acknowledge(1);
        assert_eq!(tasks.stored_running(), 1);
        tasks.put(&task(TaskState::Shutdown), 7, NOW);
        assert_eq!([step(&mut tasks, 6), step(&mut tasks, 7)], [None, Some(pb::TaskState::Shutdown)]);
    }
}
