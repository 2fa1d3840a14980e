//! Waiting for containers to exit or to be removed (`docker wait`).

use tokio::sync::watch;

use crate::lifecycle::{Lifecycle, LifecycleState};
use crate::{Engine, Error};

/// The condition to wait for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WaitCondition {
    /// The container is not running. Completes immediately if it is not running at the time of the call.
    #[default]
    NotRunning,
    /// The container exits after the call.
    NextExit,
    /// The container is removed.
    Removed,
}

impl Engine {
    /// Starts waiting: events after this call are not missed. The returned future resolves to the exit code.
    pub fn wait(
        &self,
        name: &str,
        condition: WaitCondition,
    ) -> Result<impl Future<Output = i32> + Send + use<>, Error> {
        let lifecycle = self.entry(name)?.lifecycle.subscribe();
        let initial = lifecycle.borrow().clone();
        Ok(wait_until(lifecycle, condition, initial))
    }
}

async fn wait_until(
    mut lifecycle: watch::Receiver<Lifecycle>,
    condition: WaitCondition,
    initial: Lifecycle,
) -> i32 {
    if is_met(condition, &initial, &initial) {
        return initial.exit_code;
    }
    // If the entry has been dropped, the last value is still readable.
    let last = lifecycle
        .wait_for(|lifecycle| is_met(condition, &initial, lifecycle))
        .await
        .map(|lifecycle| lifecycle.exit_code);
    last.unwrap_or_else(|_| lifecycle.borrow().exit_code)
}

fn is_met(condition: WaitCondition, initial: &Lifecycle, lifecycle: &Lifecycle) -> bool {
    // A pending restart that is canceled or fails leaves the container exited without another run.
    let is_restart_abandoned =
        initial.state == LifecycleState::Restarting && lifecycle.state == LifecycleState::Exited;
    let has_ended = lifecycle.exit_count > initial.exit_count || is_restart_abandoned;
    match (condition, lifecycle.state) {
        (_, LifecycleState::Removed) => true,
        (WaitCondition::Removed, _) => false,
        (WaitCondition::NextExit, _) => has_ended,
        (WaitCondition::NotRunning, _) => has_ended || !initial.state.is_alive(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_are_met_as_in_docker() {
        use LifecycleState::{Created, Exited, Removing, Restarting, Running};
        use WaitCondition::{NextExit, NotRunning, Removed};
        for (condition, initial, state, exits, expected) in [
            (NotRunning, Created, Created, 0, true),
            (NotRunning, Exited, Exited, 0, true),
            (NotRunning, Running, Running, 0, false),
            (NotRunning, Running, Exited, 1, true),
            (NotRunning, Running, Restarting, 1, true),
            (NotRunning, Running, Running, 1, true),
            (NotRunning, Running, Removing, 0, false),
            (NotRunning, Restarting, Running, 0, false),
            (NotRunning, Restarting, Exited, 0, true),
            (NextExit, Restarting, Exited, 0, true),
            (NextExit, Created, Created, 0, false),
            (NextExit, Exited, Exited, 0, false),
            (NextExit, Created, Running, 0, false),
            (NextExit, Created, Exited, 1, true),
            (NextExit, Created, LifecycleState::Removed, 0, true),
            (Removed, Running, Exited, 1, false),
            (Removed, Running, Removing, 1, false),
            (Removed, Running, LifecycleState::Removed, 1, true),
        ] {
            let initial = Lifecycle { state: initial, ..Lifecycle::default() };
            let lifecycle = Lifecycle { state, exit_count: exits, exit_code: 0 };
            assert_eq!(
                is_met(condition, &initial, &lifecycle),
                expected,
                "{condition:?} {initial:?} {lifecycle:?}"
            );
        }
    }

    #[tokio::test]
    async fn wait_returns_the_exit_code_of_the_finished_run() {
        let lifecycle =
            watch::Sender::new(Lifecycle { state: LifecycleState::Running, exit_count: 4, exit_code: 1 });
        let waiting = tokio::spawn(wait_until(
            lifecycle.subscribe(),
            WaitCondition::NextExit,
            lifecycle.borrow().clone(),
        ));

        lifecycle.send_replace(Lifecycle { state: LifecycleState::Exited, exit_count: 5, exit_code: 7 });

        assert_eq!(waiting.await.unwrap(), 7);
    }

    #[tokio::test]
    async fn wait_condition_uses_the_state_at_the_start_of_the_wait() {
        let lifecycle =
            watch::Sender::new(Lifecycle { state: LifecycleState::Created, ..Lifecycle::default() });
        let waiting =
            wait_until(lifecycle.subscribe(), WaitCondition::NotRunning, lifecycle.borrow().clone());

        lifecycle.send_replace(Lifecycle { state: LifecycleState::Exited, exit_count: 1, exit_code: 5 });

        assert_eq!(waiting.await, 0);
    }

    #[tokio::test]
    async fn wait_ends_when_the_container_entry_is_dropped() {
        let lifecycle =
            watch::Sender::new(Lifecycle { state: LifecycleState::Running, exit_count: 0, exit_code: 3 });
        let waiting = tokio::spawn(wait_until(
            lifecycle.subscribe(),
            WaitCondition::Removed,
            lifecycle.borrow().clone(),
        ));

        drop(lifecycle);

        assert_eq!(waiting.await.unwrap(), 3);
    }
}
