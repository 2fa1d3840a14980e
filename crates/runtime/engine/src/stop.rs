//! Stopping, restarting, killing, pausing and unpausing containers.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use container::Signal;
use container_config::restart::UserAction;

use crate::events::Action;
use crate::lifecycle::LifecycleState;
use crate::record::Origin;
use crate::table::ContainerEntry;
use crate::{ContainerId, Engine, Error, ErrorKind};

/// The default time between the stop signal and `SIGKILL`.
const DEFAULT_STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for negative values, which mean unlimited.
const FOREVER: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// The options for stopping a container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StopOptions {
    /// The stop signal; `None` selects the container's.
    pub signal: Option<String>,
    /// The seconds between the stop signal and `SIGKILL`. Negative values mean unlimited, `None` selects the
    /// container's.
    pub timeout: Option<i64>,
}

impl StopOptions {
    pub(crate) fn parse_signal(&self) -> Result<Option<Signal>, Error> {
        self.signal.as_deref().filter(|signal| !signal.is_empty()).map(parse_signal).transpose()
    }
}

impl Engine {
    /// Stops a container: sends the stop signal, and `SIGKILL` after the timeout.
    pub async fn stop(&self, name: &str, options: StopOptions) -> Result<(), Error> {
        let (entry, signal) = (self.entry(name)?, options.parse_signal()?);
        self.run_to_completion(move |engine| async move {
            engine.stop_inner(&entry, signal, options.timeout).await
        })
        .await
    }

    pub(crate) async fn stop_inner(
        &self,
        entry: &Arc<ContainerEntry>,
        signal: Option<Signal>,
        timeout: Option<i64>,
    ) -> Result<(), Error> {
        let container_timeout = {
            let _guard = entry.operation_lock.lock().await;
            match entry.lifecycle().state {
                LifecycleState::Running => {}
                LifecycleState::Restarting => {
                    self.cancel_restart(entry);
                    return Ok(());
                }
                LifecycleState::Created
                | LifecycleState::Exited
                | LifecycleState::Dead
                | LifecycleState::Removing
                | LifecycleState::Removed => {
                    let name = entry.name();
                    return Err(Error::not_modified(format!("container {name} is already stopped")));
                }
            }
            self.mark_stopped_by_user(entry);
            entry.record().config.stop_timeout
        };
        let sent_signal = signal.or_else(|| stop_signal(entry)).unwrap_or(Signal::TERM);
        self.publish_event(entry, Action::Kill, [("signal", sent_signal.number().to_string())]);
        self.stop_helpers(entry.id.as_str(), Duration::ZERO).await;
        self.containers().stop(&entry.id, signal, stop_timeout(timeout.or(container_timeout))).await?;
        self.wait_for_exit(entry).await;
        self.publish_event(entry, Action::Stop, []);
        Ok(())
    }

    /// Cancels a pending automatic restart. The caller must hold the operation lock.
    fn cancel_restart(&self, entry: &ContainerEntry) {
        self.mark_stopped_by_user(entry);
        entry.lifecycle.send_modify(|lifecycle| lifecycle.state = LifecycleState::Exited);
        self.publish_event(entry, Action::Stop, []);
    }

    /// Records that a user stopped the container, and cancels a pending automatic restart.
    pub(crate) fn mark_stopped_by_user(&self, entry: &ContainerEntry) {
        entry.set_user_action(UserAction::Stopped);
        self.records().update(entry, |record| record.is_stopped_by_user = true);
        entry.restart_interrupt.notify_one();
    }

    /// Waits until the exit of a container has been handled.
    pub(crate) async fn wait_for_exit(&self, entry: &ContainerEntry) {
        let mut lifecycle = entry.lifecycle.subscribe();
        // Cannot fail: the sender is part of the borrowed entry.
        let _ = lifecycle.wait_for(|lifecycle| !lifecycle.state.is_alive()).await;
    }

    /// Stops a container if it is running, and starts it again.
    pub async fn restart(&self, name: &str, options: StopOptions) -> Result<(), Error> {
        let (entry, signal) = (self.entry(name)?, options.parse_signal()?);
        let origin = entry.record().origin;
        if origin == Origin::Task {
            return crate::task_restart::request(&entry, options).await;
        }
        self.run_to_completion(move |engine| async move {
            entry.is_auto_remove_suspended.store(true, Ordering::Relaxed);
            let result = match engine.stop_inner(&entry, signal, options.timeout).await {
                Err(error) if error.kind() != ErrorKind::NotModified => Err(error),
                Ok(()) | Err(_) => Ok(()),
            };
            entry.is_auto_remove_suspended.store(false, Ordering::Relaxed);
            result?;
            engine.start_inner(&entry, container::Secrets::default()).await?;
            engine.publish_event(&entry, Action::Restart, []);
            Ok(())
        })
        .await
    }

    /// Sends a signal to a container, by default `SIGKILL`, after which the exit is awaited.
    pub async fn kill(&self, name: &str, signal: Option<&str>) -> Result<(), Error> {
        let entry = self.entry(name)?;
        let signal = signal.filter(|signal| !signal.is_empty()).map_or(Ok(Signal::KILL), parse_signal)?;
        let name = name.to_owned();
        self.run_to_completion(move |engine| async move {
            let result = engine.kill_inner(&entry, signal).await;
            result.map_err(|error| error.context(format!("cannot kill container: {name}")))
        })
        .await
    }

    pub(crate) async fn kill_inner(&self, entry: &Arc<ContainerEntry>, signal: Signal) -> Result<(), Error> {
        {
            let _guard = entry.operation_lock.lock().await;
            match (entry.lifecycle().state, UserAction::from_signal(signal, stop_signal(entry))) {
                (LifecycleState::Running, UserAction::Stopped) => self.mark_stopped_by_user(entry),
                (LifecycleState::Running, user_action) => entry.set_user_action(user_action),
                (LifecycleState::Restarting, UserAction::Stopped) => {
                    self.cancel_restart(entry);
                    return Ok(());
                }
                (LifecycleState::Restarting, _) => return Ok(()),
                (
                    LifecycleState::Created
                    | LifecycleState::Exited
                    | LifecycleState::Dead
                    | LifecycleState::Removing
                    | LifecycleState::Removed,
                    _,
                ) => {
                    return Err(not_running_error(&entry.id));
                }
            }
        }
        self.publish_event(entry, Action::Kill, [("signal", signal.number().to_string())]);
        match self.containers().signal(&entry.id, signal).await {
            // The container has exited in the meantime.
            Err(container::Error::NotRunning { .. } | container::Error::ShimGone { .. }) => {}
            result => result?,
        }
        if signal == Signal::KILL {
            self.wait_for_exit(entry).await;
        }
        Ok(())
    }

    /// Pauses a container with the cgroup freezer.
    pub async fn pause(&self, name: &str) -> Result<(), Error> {
        let entry = self.entry(name)?;
        self.check_running(&entry)?;
        if self.is_paused(&entry.id) {
            return Err(Error::conflict(format!("container {} is already paused", entry.id)));
        }
        self.containers().pause(&entry.id).await?;
        self.publish_event(&entry, Action::Pause, []);
        Ok(())
    }

    /// Resumes a paused container.
    pub async fn unpause(&self, name: &str) -> Result<(), Error> {
        let entry = self.entry(name)?;
        if !self.is_paused(&entry.id) {
            return Err(Error::conflict(format!("Container {} is not paused", entry.id)));
        }
        self.containers().unpause(&entry.id).await?;
        self.publish_event(&entry, Action::Unpause, []);
        Ok(())
    }

    /// Returns Docker's error message if a container is not running.
    pub(crate) fn check_running(&self, entry: &ContainerEntry) -> Result<(), Error> {
        match entry.lifecycle().state {
            LifecycleState::Running => Ok(()),
            LifecycleState::Restarting => Err(Error::conflict(format!(
                "Container {} is restarting, wait until the container is running",
                entry.id
            ))),
            LifecycleState::Created
            | LifecycleState::Exited
            | LifecycleState::Dead
            | LifecycleState::Removing
            | LifecycleState::Removed => Err(not_running_error(&entry.id)),
        }
    }
}

pub(crate) fn not_running_error(id: &ContainerId) -> Error {
    Error::conflict(format!("container {id} is not running"))
}

fn parse_signal(text: &str) -> Result<Signal, Error> {
    text.parse().map_err(|error: container::ParseSignalError| Error::invalid(error.to_string()))
}

/// Returns the stop signal in the container's configuration.
fn stop_signal(entry: &ContainerEntry) -> Option<Signal> {
    entry.record().config.stop_signal.parse().ok()
}

pub(crate) fn stop_timeout(timeout: Option<i64>) -> Duration {
    match timeout {
        None => DEFAULT_STOP_TIMEOUT,
        Some(seconds) => u64::try_from(seconds).map_or(FOREVER, Duration::from_secs),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_timeout_matches_docker() {
        for (timeout, seconds) in [(None, 10), (Some(0), 0), (Some(3), 3), (Some(-1), FOREVER.as_secs())] {
            assert_eq!(stop_timeout(timeout).as_secs(), seconds, "{timeout:?}");
        }
        assert_eq!(parse_signal("SIGNOPE").unwrap_err().message(), "invalid signal: SIGNOPE");
    }
}
