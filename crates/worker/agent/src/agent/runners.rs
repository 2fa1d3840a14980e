//! Starts a runner for each assigned task, and follows their reports.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt;
use model::{TaskId, TaskState};
use tokio::sync::watch;
use wire::assignment::{AssignmentItem, ItemKey};

use super::Agent;
use crate::recovery::{cause_after_reboot, lose_prepared, recover_status};
use crate::runner::{self, Runner, StatusReport};
use crate::runtime::{ContainerPhase, TaskAssignment, TaskContainer};
use crate::task_assignment::{assigned_task, assigned_tasks, task_assignment, update_assignment};

/// The end of a runner.
pub(super) struct RunnerExit {
    task: TaskId,
    /// Set if the runner panicked. Its container was removed in this case.
    has_panicked: bool,
}

impl Agent {
    /// Returns the tasks that are assigned, or were so at the last reconciliation.
    pub(super) fn known_tasks(&self) -> BTreeSet<TaskId> {
        let former = self.assignments.keys().chain(self.state.statuses.keys()).copied();
        assigned_tasks(&self.state.items).chain(former).chain(self.volume_gate.tasks()).collect()
    }

    /// Starts a runner for each new task, sends the latest assignment to existing runners, and drops the assignments
    /// of removed tasks.
    pub(super) fn reconcile(&mut self, tasks: BTreeSet<TaskId>) {
        let items = self.state.items.clone();
        let is_desired =
            |id: &TaskId| assigned_task(&items, *id).is_some_and(|it| !it.desired_state.is_stop());
        self.volume_gate.update(&tasks, &items);
        for id in &tasks {
            self.update_local_status(*id);
            let Some(task) = assigned_task(&items, *id) else {
                self.assignments.remove(id);
                self.exited_tasks.remove(id);
                Arc::make_mut(&mut self.state).statuses.remove(id);
                continue;
            };
            match (self.assignments.get(&task.id), task_assignment(task, self.log_index, &items)) {
                (Some(sender), Some(assignment)) => update_assignment(sender, assignment),
                // The spec and networks are not needed to stop a task.
                (Some(sender), None) => {
                    let previous = sender.borrow().clone();
                    update_assignment(
                        sender,
                        TaskAssignment { task: task.clone(), log_index: self.log_index, ..previous },
                    );
                }
                (None, Some(assignment)) if self.may_have_run_already(&assignment) => {}
                // A previous container of the same task is removed first.
                (None, Some(assignment)) if !self.active_tasks.contains(&task.id) => {
                    self.start_runner(assignment)
                }
                (None, Some(_) | None) => {}
            }
        }
        self.leases.retain(is_desired);
    }

    /// Returns `true` if the task has to wait for the status that the managers have. After a power loss, the journal may
    /// show the task of a job as new although it has run. A task that is only to be prepared may be such a task.
    fn may_have_run_already(&self, assignment: &TaskAssignment) -> bool {
        assignment.log_index == 0
            && matches!(assignment.task.desired_state, TaskState::Ready | TaskState::Complete)
            && !self.existing_containers.contains_key(&assignment.task.id)
    }

    fn start_runner(&mut self, assignment: TaskAssignment) {
        let task = assignment.task.id;
        let mut status = assignment.task.status.clone();
        if let Some(saved) = self.state.statuses.get(&task)
            && saved.state >= status.state
        {
            status.clone_from(saved);
        }
        let container = self.existing_containers.remove(&task);
        let recovered_cause = cause_after_reboot(&assignment.task, container.as_ref())
            .filter(|_| self.runtime.has_host_restarted());
        let (phase, now) = (container.as_ref().map(|it| it.phase), (self.config.clock)());
        let mut is_changed = recover_status(&mut status, container, now);
        is_changed |= self.runtime.has_host_restarted() && lose_prepared(&mut status, phase, now);
        let lease = self.leases.add(&assignment);
        // The lease waits for the next write, also if the journal has the task already.
        self.is_dirty |= lease.is_some();
        let (sender, assignments) = watch::channel(assignment);
        let runner = Runner {
            runtime: self.runtime.clone(),
            assignments,
            status: status.clone(),
            recovered_cause,
            unresponsive_since: None,
            starting_at: None,
            local_restarts: Vec::new(),
            reports: self.reports.0.clone(),
            pending_exits: self.pending_exits.0.clone(),
            peers: self.peer_statuses.subscribe(),
            permits: self.permits.clone(),
            volume_gate: self.volume_gate.clone(),
            lease,
            applied_by_all: self.applied_by_all.subscribe(),
            networks: self.networks.subscribe(),
            clock: self.config.clock,
        };
        self.assignments.insert(task, sender);
        // After a restart, the runtime cannot tell a task that has ended before its start from one that will start.
        let holds_volumes = status.state.is_terminal() && phase == Some(ContainerPhase::Created);
        if is_changed {
            self.on_report(StatusReport { task, status });
        }
        self.spawn_runner(task, async move {
            if holds_volumes {
                runner.runtime.release(task).await;
            }
            runner.run().await;
        });
    }

    /// Removes containers whose tasks are not assigned to this node any more.
    pub(super) fn remove_orphaned_containers(&mut self) {
        let items = &self.state.items;
        let orphaned: Vec<TaskContainer> = self
            .existing_containers
            .extract_if(.., |task, _| !items.contains_key(&ItemKey::Task(*task)))
            .map(|(_, container)| container)
            .collect();
        for TaskContainer { task, phase: _ } in orphaned {
            tracing::info!(%task, "removing a container that no task owns");
            let runtime = self.runtime.clone();
            self.spawn_runner(task, async move { runner::remove_container(&*runtime, task).await });
        }
    }

    /// Spawns the work on a task. If it panics, the task's container is removed, so that it does not run unmanaged.
    fn spawn_runner(&mut self, task: TaskId, work: impl Future<Output = ()> + Send + 'static) {
        let runtime = self.runtime.clone();
        self.active_tasks.insert(task);
        self.runners.spawn(async move {
            let has_panicked = AssertUnwindSafe(work).catch_unwind().await.is_err();
            if has_panicked {
                tracing::error!(%task, "the work on a task panicked; removing its container");
                let _panicked_again =
                    AssertUnwindSafe(runner::remove_container(&*runtime, task)).catch_unwind().await;
            }
            RunnerExit { task, has_panicked }
        });
    }

    pub(super) fn on_report(&mut self, report: StatusReport) {
        // The runner of a withdrawn assignment reports the stop of its container. If the task has been assigned again
        // meanwhile, that status would end it.
        if !self.assignments.contains_key(&report.task) {
            return;
        }
        Arc::make_mut(&mut self.state).statuses.insert(report.task, report.status.clone());
        self.exited_tasks.remove(&report.task);
        self.update_local_status(report.task);
        self.is_dirty = true;
        if let Some(manager) = &mut self.session {
            manager.report(report.task, report.status);
        }
    }

    pub(super) fn drain_reports(&mut self) {
        while let Ok(report) = self.reports.1.try_recv() {
            self.on_report(report);
        }
    }

    pub(super) fn on_runner_exit(&mut self, result: Result<RunnerExit, tokio::task::JoinError>) {
        let RunnerExit { task, has_panicked } = match result {
            Ok(exit) => exit,
            // Panics are caught inside, and the work is not aborted before the main loop has ended.
            Err(error) => return tracing::error!(%error, "the work on a task was aborted"),
        };
        // Its last reports must not be taken for those of the next runner.
        self.drain_reports();
        self.active_tasks.remove(&task);
        if has_panicked {
            self.report_panic(task);
        }
        if !self.assignments.contains_key(&task) && self.state.items.contains_key(&ItemKey::Task(task)) {
            self.reconcile([task].into());
        }
    }

    fn report_panic(&mut self, task: TaskId) {
        let Some(AssignmentItem::Task(assigned)) = self.state.items.get(&ItemKey::Task(task)) else { return };
        let mut status = self.state.statuses.get(&task).unwrap_or(&assigned.status).clone();
        if !status.state.is_terminal() {
            status.state = TaskState::Failed;
            status.at = (self.config.clock)();
            status.err = "the agent panicked while it ran this task: see the daemon's log".into();
            self.on_report(StatusReport { task, status });
        }
    }
}
