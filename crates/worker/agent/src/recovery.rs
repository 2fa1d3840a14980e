//! Recovery of task statuses from the containers that exist on the host when the agent starts.

use model::{CheckFailure, ContainerStatus, EndCause, Task, TaskState, TaskStatus, Timestamp};

use crate::runtime::{ContainerPhase, TaskContainer};

/// The exit code of a container that was lost with its host, as in Docker.
const LOST_EXIT_CODE: i32 = 255;

/// Updates the status of a task to the state of its container, if there is one. Returns `true` if the change has to
/// be reported to a manager.
pub(crate) fn recover_status(
    status: &mut TaskStatus,
    existing_container: Option<TaskContainer>,
    now: Timestamp,
) -> bool {
    if status.state.is_terminal() {
        return false;
    }
    let Some(TaskContainer { task: _, phase }) = existing_container else {
        let had_container = status.state >= TaskState::Ready;
        if had_container {
            fail(status, "the container is gone: its host was restarted", now);
        }
        return had_container;
    };
    let is_restarting = status.check_failure == Some(CheckFailure::Restarting);
    let (state, message, pid) = match phase {
        ContainerPhase::Created if status.state == TaskState::Running && !is_restarting => {
            fail(status, "the container does not run: its host was restarted", now);
            return true;
        }
        ContainerPhase::Created => (TaskState::Ready, "prepared", 0),
        // The health is checked by the runner, whose start request does not affect a running container.
        ContainerPhase::Running(pid) => (TaskState::Starting, "starting", pid),
        // The exit is detected by the runner when it waits for the container.
        ContainerPhase::Exited(_) => (TaskState::Running, "started", 0),
    };
    let is_further = status.state < state;
    if is_further {
        status.state = state;
        status.at = now;
        status.message = message.into();
    }
    let container = Some(ContainerStatus { pid, exit_code: 0 });
    let has_changed = is_further || status.container != container;
    status.container = container;
    // A container that has exited may never have been healthy, so that only its exit is reported.
    has_changed && !(is_further && state == TaskState::Running)
}

/// Returns the cause for a replica that has exited between the last daemon and a reboot. Its shim may not know it: it can be
/// of an older version, and the program can get a signal from elsewhere. A job keeps its own result, so that it is not repeated.
pub(crate) fn cause_after_reboot(task: &Task, container: Option<&TaskContainer>) -> Option<EndCause> {
    let is_replica = !task.is_job && task.desired_state == TaskState::Running;
    (is_replica && matches!(container?.phase, ContainerPhase::Exited(_))).then_some(EndCause::HostShutdown)
}

/// Ends a task whose container was created before a reboot, which has removed its network namespace. Returns `true` if so.
pub(crate) fn lose_prepared(status: &mut TaskStatus, phase: Option<ContainerPhase>, now: Timestamp) -> bool {
    let is_lost = phase == Some(ContainerPhase::Created) && !status.state.is_terminal();
    if is_lost {
        fail(status, "the container has not started: its host was restarted", now);
    }
    is_lost
}

fn fail(status: &mut TaskStatus, err: &str, now: Timestamp) {
    status.state = TaskState::Failed;
    status.check_failure = None;
    status.at = now;
    status.err = err.into();
    status.cause = Some(EndCause::HostShutdown);
    // With 0, managers would assume that a job may have finished its work.
    if let Some(container) = &mut status.container {
        container.exit_code = LOST_EXIT_CODE;
    }
}

#[cfg(test)]
mod tests {
    use model::TaskId;
    use model::TaskState::*;

    use super::*;
    use crate::runtime::Exit;

    fn status(state: TaskState, pid: Option<u32>) -> TaskStatus {
        let container = pid.map(|pid| ContainerStatus { pid, exit_code: 0 });
        TaskStatus { container, ..TaskStatus::new(state, Timestamp(1), "") }
    }

    #[test]
    fn prepared_task_is_lost_with_its_host() {
        let created = Some(ContainerPhase::Created);
        for (state, phase, is_lost) in [
            (Ready, created, true),
            (Starting, created, true),
            (Shutdown, created, false),
            (Assigned, None, false),
        ] {
            let mut status = status(state, None);

            assert_eq!(lose_prepared(&mut status, phase, Timestamp(2)), is_lost, "{state:?}");
            assert_eq!(status.cause, is_lost.then_some(EndCause::HostShutdown), "{state:?}");
        }
    }

    #[test]
    fn task_status_is_recovered_from_the_container_phase() {
        let exited = ContainerPhase::Exited(Exit { code: 3, cause: None });
        let cases = [
            // Known state, pid, container found, expected state, whether it is reported.
            (Assigned, None, None, Assigned, false),
            (Preparing, None, None, Preparing, false),
            (Ready, Some(0), None, Failed, true),
            (Running, Some(7), None, Failed, true),
            (Complete, Some(0), None, Complete, false),
            (Preparing, None, Some(ContainerPhase::Created), Ready, true),
            (Ready, Some(0), Some(ContainerPhase::Created), Ready, false),
            (Starting, Some(0), Some(ContainerPhase::Created), Starting, false),
            (Running, Some(7), Some(ContainerPhase::Created), Failed, true),
            (Assigned, None, Some(ContainerPhase::Running(7)), Starting, true),
            (Starting, Some(0), Some(ContainerPhase::Running(7)), Starting, true),
            (Running, Some(7), Some(ContainerPhase::Running(7)), Running, false),
            (Running, Some(7), Some(ContainerPhase::Running(8)), Running, true),
            (Starting, Some(0), Some(exited), Running, false),
            (Failed, Some(0), Some(exited), Failed, false),
        ];

        for (initial, pid, phase, expected, expects_change) in cases {
            let mut status = status(initial, pid);
            let container = phase.map(|phase| TaskContainer { task: TaskId::from_bits(1), phase });

            let is_changed = recover_status(&mut status, container, Timestamp(2));

            assert_eq!((status.state, is_changed), (expected, expects_change), "{initial:?} {phase:?}");
            assert_eq!(
                status.container.is_some_and(|it| it.exit_code != 0),
                is_changed && expected == Failed
            );
            assert_eq!(status.at == Timestamp(2), initial != expected, "{initial:?} {phase:?}");
        }
    }
}
