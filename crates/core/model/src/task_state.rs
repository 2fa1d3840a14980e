//! The task state machine, for observed and desired states.

/// The state of a task. The observed state only moves forward; the numbers are Swarm's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[repr(u16)]
#[strum(serialize_all = "lowercase")]
pub enum TaskState {
    /// Created, without addresses.
    New = 0,
    /// Has its addresses and waits for the scheduler.
    Pending = 64,
    /// Assigned to a node.
    Assigned = 192,
    /// Accepted by the node's agent.
    Accepted = 256,
    /// The agent pulls the image and creates the container.
    Preparing = 320,
    /// The container is created, and starts when the desired state is `Running`.
    Ready = 384,
    /// The container was started and is not healthy yet.
    Starting = 448,
    /// The container runs and, if it has a health check, is healthy.
    Running = 512,
    /// The container exited with 0.
    Complete = 576,
    /// Stopped on request.
    Shutdown = 640,
    /// The container exited with another status, or could not be started.
    Failed = 704,
    /// The container could not be prepared.
    Rejected = 768,
    /// A desired state only: stops and removes the task.
    Remove = 800,
    /// The node was removed or is lost.
    Orphaned = 832,
}

impl TaskState {
    /// All states, in order.
    pub const ALL: [Self; 14] = [
        Self::New,
        Self::Pending,
        Self::Assigned,
        Self::Accepted,
        Self::Preparing,
        Self::Ready,
        Self::Starting,
        Self::Running,
        Self::Complete,
        Self::Shutdown,
        Self::Failed,
        Self::Rejected,
        Self::Remove,
        Self::Orphaned,
    ];

    /// Returns the state with this number.
    pub fn from_number(number: u16) -> Option<Self> {
        Self::ALL.into_iter().find(|state| *state as u16 == number)
    }

    /// Returns `true` if a task in this state will never run again.
    pub fn is_terminal(self) -> bool {
        self > Self::Running
    }

    /// Returns `true` if a task with this desired state has to be stopped.
    pub fn is_stop(self) -> bool {
        self > Self::Complete
    }

    /// Returns `true` if the task ended without a request to stop it: its process exited, or it could not be started.
    pub fn is_unrequested_end(self) -> bool {
        matches!(self, Self::Complete | Self::Failed | Self::Rejected)
    }

    /// Moves forward to `next`, or stays if the state is already later.
    pub fn advance_to(&mut self, next: Self) {
        *self = (*self).max(next);
    }

    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_ordered_and_round_trip() {
        assert!(TaskState::ALL.is_sorted());
        for state in TaskState::ALL {
            assert_eq!(TaskState::from_number(state as u16), Some(state));
        }
        assert_eq!(TaskState::from_number(1), None);
    }

    #[test]
    fn task_state_advances_monotonically() {
        let mut state = TaskState::Running;

        state.advance_to(TaskState::Ready);

        assert_eq!(state, TaskState::Running);
    }
}
