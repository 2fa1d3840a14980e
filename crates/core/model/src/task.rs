//! Tasks: the replicas of a service.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use crate::{
    CheckFailure, EndCause, ExpectedPorts, GenericResource, Listeners, Meta, NetworkId, NodeFailures, NodeId,
    PublishedPort, Restarts, RunNumber, ServiceId, SpecVersion, StatusText, StopRequest, TaskId, TaskState,
    TaskTemplateId, TaskVolume, Timestamp,
};

/// A replica of a service. It refers to its spec by version instead of containing a copy.
///
/// There may be a million tasks, so fields that most of them do not use are kept small.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Task {
    /// Written by: `orchestrator`.
    pub id: TaskId,
    pub meta: Meta,
    /// Written by: `orchestrator`.
    pub service: ServiceId,
    /// The version of the task template that the task was created from. Written by: `orchestrator`.
    pub spec_version: SpecVersion,
    /// The slot number, from 1, or from 0 in a job; 0 if the mode has no slots. Written by: `orchestrator`.
    pub slot: u32,
    /// The run of a scheduled job to which the task belongs. Written by: `orchestrator`.
    pub run: Option<RunNumber>,
    /// Written by: `orchestrator`; by `scheduler` when it preempts the task for its replacement; by `control` when a user
    /// stops its job.
    pub desired_state: TaskState,
    /// Absent until assigned. Written by: `scheduler`.
    pub node: Option<NodeId>,
    /// One address per network. Written by: `allocator`.
    pub addresses: Box<[TaskAddress]>,
    /// The generic resources assigned from those of the node, item by item if they are named. Written by:
    /// `scheduler`.
    pub generic: Box<[GenericResource]>,
    /// The bound volumes. Written by: `scheduler`.
    pub volumes: Box<[TaskVolume]>,
    /// The observed status. Written by: the core up to `Assigned`, then the task's agent through `dispatcher`.
    pub status: TaskStatus,
    /// The time at which the node first reported the task as running, or as listening if it had to wait for that.
    /// Kept after its end. Written by: `dispatcher`.
    pub running_since: Option<Timestamp>,
    /// The ports that decide its readiness; absent if there are none. Written by: `orchestrator`.
    pub expected_ports: Option<Arc<ExpectedPorts>>,
    /// The restarts that have led to this task. Written by: `orchestrator`.
    pub restarts: Restarts,
    /// The nodes on which the tasks before this one have failed. Written by: `orchestrator`.
    pub node_failures: Box<[NodeFailures]>,
    /// Set if the task belongs to a job. Written by: `orchestrator`.
    pub is_job: bool,
    /// Absent unless managers have stopped the task before its end. Written as `desired_state`.
    pub stop_request: Option<StopRequest>,
    /// Read through [`Task::inherited`]. Written by: `orchestrator`.
    pub inheritance: Option<Arc<crate::Inheritance>>,
}

impl Task {
    /// Returns the key of the task template that the task was created from.
    pub fn template_id(&self) -> TaskTemplateId {
        TaskTemplateId { service: self.service, version: self.spec_version }
    }

    /// Applies a status reported by the task's node.
    pub fn apply_status(&mut self, status: TaskStatus) {
        if status.state == TaskState::Running {
            self.running_since.get_or_insert(status.at);
        }
        let was_awaiting_ports = self.is_awaiting_ports();
        self.status = status;
        if was_awaiting_ports && self.is_ready() {
            self.running_since = Some(self.status.at);
        }
    }

    /// Returns `true` if the task should run and has not ended.
    pub fn is_live(&self) -> bool {
        !self.desired_state.is_stop() && !self.status.state.is_terminal()
    }

    /// Returns `true` if the task is part of a job and has completed.
    pub fn is_completed(&self) -> bool {
        self.desired_state == TaskState::Complete && self.status.state == TaskState::Complete
    }

    /// Returns the time for which an ended task has run.
    pub fn final_uptime(&self) -> Duration {
        self.running_since.map_or(Duration::ZERO, |since| self.status.at.duration_since(since))
    }

    /// Marks the task as orphaned: its final status will never be reported.
    pub fn orphan(&mut self, now: Timestamp, message: &str) {
        self.status.state.advance_to(TaskState::Orphaned);
        self.status.at = now;
        self.status.message = message.into();
    }

    /// Returns `true` if a node has got the task, and has not reported its end.
    pub fn may_be_running(&self) -> bool {
        (TaskState::Assigned..=TaskState::Running).contains(&self.status.state)
            || self.status.state == TaskState::Orphaned && self.node.is_some()
    }

    /// Returns `true` if the task is being stopped before its process exits by itself.
    pub fn is_stopping(&self) -> bool {
        self.desired_state.is_stop() && !self.status.state.is_terminal()
    }
}

/// An address of a task on one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskAddress {
    pub network: NetworkId,
    /// The address inside the network's subnet.
    pub address: Ipv4Addr,
}

/// The observed status of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskStatus {
    /// The observed state, which never moves backwards.
    pub state: TaskState,
    /// The time at which the state was reached, or a port was opened.
    pub at: Timestamp,
    /// A description of the last event, in Swarm's words.
    pub message: StatusText,
    /// The reason why the task waits or failed, with its [typed detail](StatusText::detail); empty otherwise.
    pub err: StatusText,
    /// The cause of an end that managers have not requested. Read it through [`Task::end_cause`].
    pub cause: Option<EndCause>,
    /// Absent unless the task restarts, or runs with a failed health check. The orchestrator turns `Unresponsive` into `Unhealthy`.
    pub check_failure: Option<CheckFailure>,
    /// Absent until the container is created.
    pub container: Option<ContainerStatus>,
    /// The ports published in host mode, as allocated by the node.
    pub ports: Box<[PublishedPort]>,
    /// The listening ports; absent if they are not observed, or the task has neither known nor open ones.
    pub listeners: Option<Arc<Listeners>>,
    /// Absent without exclusive and anonymous mounts, and before the container is created.
    pub mounts: Option<Arc<crate::MountReport>>,
}

impl TaskStatus {
    /// Returns the status of a task that has no container.
    pub fn new(state: TaskState, at: Timestamp, message: impl Into<StatusText>) -> Self {
        let message = message.into();
        Self {
            state,
            at,
            message,
            err: StatusText::default(),
            cause: None,
            check_failure: None,
            container: None,
            ports: Box::default(),
            listeners: None,
            mounts: None,
        }
    }
}

/// The status of a task's container. The container's id is derived from that of the task and not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ContainerStatus {
    /// The process id on the node; 0 if the container does not run.
    pub pid: u32,
    /// Meaningful after the container's exit.
    pub exit_code: i32,
}
