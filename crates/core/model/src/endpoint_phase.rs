//! The life cycle of a task's endpoints, which virtual IPs, DNS, published ports and routes share.

use crate::{Task, TaskState};

/// The phase of a task's endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndpointPhase {
    /// It gets no traffic yet. Its host name resolves, and once the task runs so does `tasks.NAME`, since peers may need
    /// them to become ready.
    Starting,
    Serving,
    /// It has no DNS names and gets no new connections. Open ones continue.
    Draining,
    /// No node has it.
    Gone,
}

/// The verdict on a running task whose health check has used up its retries, or has yet to pass after a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckFailure {
    /// The check times out while the task answers its clients. The task keeps serving, and may recover.
    Overloaded,
    /// The check times out, and the node sees no response to a client. The task may hang or be overloaded, so it keeps serving
    /// until the orchestrator declares it unhealthy, which it does for few replicas at a time.
    Unresponsive,
    /// The node stops the task once its endpoints are withdrawn.
    Unhealthy,
    /// A user, or the node without managers, has restarted the container. The task gets no traffic until it is ready again, also without a health check.
    Restarting,
}

impl Task {
    /// Returns the phase of the task's endpoints while its node is up.
    pub fn endpoint_phase(&self) -> EndpointPhase {
        if self.status.state < TaskState::Assigned || self.status.state.is_terminal() {
            EndpointPhase::Gone
        } else if self.desired_state.is_stop() || self.is_unhealthy() {
            EndpointPhase::Draining
        } else if self.is_ready() {
            EndpointPhase::Serving
        } else {
            EndpointPhase::Starting
        }
    }

    /// Returns `true` if the node of the task is stopping it for its health check.
    pub fn is_unhealthy(&self) -> bool {
        self.status.check_failure == Some(CheckFailure::Unhealthy)
    }

    /// Returns `true` from a restart of the container until it is ready again.
    pub fn is_restarting(&self) -> bool {
        self.status.check_failure == Some(CheckFailure::Restarting)
    }

    /// Returns `true` if the task counts as a running replica. Traffic also needs its ports: see [`Self::is_ready`].
    pub fn is_in_service(&self) -> bool {
        self.status.state == TaskState::Running && !self.is_out_of_service()
    }

    /// Returns `true` if the status of a running task excludes it from traffic, whatever its ports.
    pub fn is_out_of_service(&self) -> bool {
        self.is_unhealthy() || self.is_restarting()
    }

    /// Returns `true` if the node of the task waits for the orchestrator to declare it unhealthy.
    pub fn is_unresponsive(&self) -> bool {
        self.status.check_failure == Some(CheckFailure::Unresponsive)
    }

    /// Returns `true` if the task answers its clients, and its health check times out.
    pub fn is_overloaded(&self) -> bool {
        self.status.check_failure == Some(CheckFailure::Overloaded) && self.is_live()
    }
}
