//! The lifecycle of containers: handling exits, restart policies and automatic removal.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use container::{Exit, Started};
use container_config::restart::{self, Policy, UserAction};
use timing::Backoff;

use crate::events::{Action, EventSubject};
use crate::record::{Origin, Record};
use crate::table::ContainerEntry;
use crate::usage_events::RunEvent;
use crate::{Engine, ErrorKind};

/// The backoff for restarts that fail because no manager is reachable or the disk is full.
const RETRY_BACKOFF: Backoff = Backoff { min: Duration::from_secs(1), max: Duration::from_secs(15) };

/// The lifecycle state of a container, published through a `watch` channel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Lifecycle {
    pub state: LifecycleState,
    /// The number of exits since the start of the daemon.
    pub exit_count: u64,
    pub exit_code: i32,
}

/// The states of a container. Whether a running container is paused is known to the crate `container`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum LifecycleState {
    /// Never started.
    #[default]
    Created,
    Running,
    /// Exited, and waiting to be restarted by its policy.
    Restarting,
    Exited,
    /// Not usable because a record of it is unreadable; it can only be removed.
    Dead,
    Removing,
    Removed,
}

impl LifecycleState {
    /// Returns `true` if the container is running or will be restarted.
    pub(crate) fn is_alive(self) -> bool {
        matches!(self, LifecycleState::Running | LifecycleState::Restarting)
    }
}

impl Record {
    /// Returns the restart policy. Containers of tasks are never restarted: their service creates a new task.
    pub(crate) fn restart_policy(&self) -> Policy {
        let policy = &self.host_config.restart_policy;
        match self.origin {
            Origin::Task => Policy::No,
            // Validated when the container was created.
            Origin::User => Policy::parse(&policy.name, policy.maximum_retry_count).unwrap_or_default(),
        }
    }
}

impl Engine {
    /// Monitors a running container, and handles its exit. The background task ends with the run or the container's
    /// removal.
    pub(crate) fn monitor(&self, entry: Arc<ContainerEntry>, started: Started, backoff: Option<Duration>) {
        let (engine, check) = (self.clone(), entry.reset_health());
        tokio::spawn(async move {
            // Fails if the container was removed in the meantime.
            let Ok(exit) = engine.wait_with_health_checks(&entry, started, check).await else { return };
            engine.handle_exit(&entry, started, backoff, exit).await;
        });
    }

    async fn handle_exit(
        &self,
        entry: &Arc<ContainerEntry>,
        started: Started,
        backoff: Option<Duration>,
        exit: Exit,
    ) {
        let guard = entry.operation_lock.lock().await;
        let record = entry.record().clone();
        self.release_resources(&record).await;
        self.publish_usage_events(&record, RunEvent::Exited);
        let duration = exit.finished_at.duration_since(started.at).unwrap_or_default();
        let next_delay = restart::restart_backoff(
            record.restart_policy(),
            &restart::FinishedRun {
                code: exit.code,
                duration,
                user_action: entry.user_action(),
                restarts: record.restart_count,
                backoff,
            },
        );
        if next_delay.is_some() {
            self.records().update(entry, |record| record.restart_count += 1);
        }
        // Read before the state changes: a restart by the user ends the suspension as soon as the container has exited.
        let is_auto_removed =
            record.host_config.auto_remove && !entry.is_auto_remove_suspended.load(Ordering::Relaxed);
        // Published before the state changes, so that whoever waits for the new state also finds the event.
        if exit.oom_killed {
            self.publish_event(entry, Action::Oom, []);
        }
        let attributes =
            [("exitCode", exit.code.to_string()), ("execDuration", duration.as_secs().to_string())];
        self.publish_event(entry, Action::Die, attributes);
        entry.lifecycle.send_modify(|lifecycle| {
            lifecycle.exit_count += 1;
            lifecycle.exit_code = exit.code;
            lifecycle.state = match (lifecycle.state, next_delay) {
                (state @ (LifecycleState::Removing | LifecycleState::Removed), _) => state,
                (_, Some(_)) => LifecycleState::Restarting,
                (_, None) => LifecycleState::Exited,
            };
        });
        match (entry.lifecycle().state, next_delay) {
            (LifecycleState::Restarting, Some(delay)) => {
                drop(guard);
                self.restart_after(entry.clone(), delay);
            }
            (LifecycleState::Exited, _) if is_auto_removed => self.remove_exited(entry).await,
            _ => {}
        }
    }

    /// Restarts a container after a backoff, unless it is started, stopped or removed in the meantime.
    pub(crate) fn restart_after(&self, entry: Arc<ContainerEntry>, delay: Duration) {
        let engine = self.clone();
        tokio::spawn(async move {
            let deadline = tokio::time::Instant::now() + delay;
            loop {
                let has_elapsed = tokio::select! {
                    () = tokio::time::sleep_until(deadline) => true,
                    () = entry.restart_interrupt.notified() => false,
                };
                let _guard = entry.operation_lock.lock().await;
                if entry.lifecycle().state != LifecycleState::Restarting {
                    return;
                }
                if entry.record().is_stopped_by_user {
                    entry.lifecycle.send_modify(|lifecycle| lifecycle.state = LifecycleState::Exited);
                    return;
                }
                if has_elapsed {
                    return engine.restart_now(&entry, delay).await;
                }
            }
        });
    }

    /// Restarts a container by its policy. A container that fails to start is left exited, as in Docker, except for
    /// temporary errors: while no manager is reachable or the disk is full, the restart is retried with backoff.
    async fn restart_now(&self, entry: &Arc<ContainerEntry>, backoff: Duration) {
        // Earlier user actions do not affect the restart decision after the new run.
        entry.set_user_action(UserAction::Untouched);
        if let Err(error) = self.start_run(entry, Some(backoff), container::Secrets::default()).await {
            tracing::warn!(container = entry.id.as_str(), %error, "failed to restart a container");
            if matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::NoSpace) {
                return self.restart_after(entry.clone(), RETRY_BACKOFF.next(backoff).max(RETRY_BACKOFF.min));
            }
            entry.lifecycle.send_modify(|lifecycle| lifecycle.state = LifecycleState::Exited);
        }
    }

    /// Publishes an event about a container.
    pub(crate) fn publish_event<const N: usize>(
        &self,
        entry: &ContainerEntry,
        action: Action,
        attributes: [(&str, String); N],
    ) {
        let subject = {
            let record = entry.record();
            EventSubject::container(&record.id, &record.name, &record.image, &record.config.labels)
        };
        self.inner.events.publish(subject, action, attributes);
    }
}
