//! Removing containers.

use std::sync::Arc;
use std::time::Duration;

use container::{Removal, Signal};
use container_config::mounts::MountSource;
use container_config::restart::UserAction;

use crate::engine::run_blocking;
use crate::events::Action;
use crate::lifecycle::{Lifecycle, LifecycleState};
use crate::record::{Record, Stage};
use crate::table::ContainerEntry;
use crate::{Engine, Error};

/// The options for removing a container.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RemoveOptions {
    /// Whether to kill the container if it is running.
    pub force: bool,
    /// Whether to remove its anonymous volumes.
    pub volumes: bool,
    /// Whether to remove a link instead of the container. This is refused.
    pub link: bool,
}

impl RemoveOptions {
    /// The error message for the removal of a link.
    pub const LINK_REFUSAL: &str =
        "removing a link is not supported: create the container again without --link";
}

impl Engine {
    pub async fn remove(&self, name: &str, options: RemoveOptions) -> Result<(), Error> {
        let entry = self.entry(name)?;
        if options.link {
            return Err(Error::invalid(RemoveOptions::LINK_REFUSAL));
        }
        self.run_to_completion(move |engine| async move { engine.remove_inner(&entry, options).await }).await
    }

    pub(crate) async fn remove_inner(
        &self,
        entry: &Arc<ContainerEntry>,
        options: RemoveOptions,
    ) -> Result<(), Error> {
        let previous = {
            let _guard = entry.operation_lock.lock().await;
            self.mark_removing(entry, options)?
        };
        self.records()
            .update(entry, |record| record.stage = Stage::Removing { with_volumes: options.volumes });
        entry.set_user_action(UserAction::Stopped);
        entry.restart_interrupt.notify_one();
        let result = self.remove_marked(entry, options, &previous).await;
        if result.is_err() {
            self.revert_removal(entry, &previous);
        }
        result
    }

    /// Reverts the state after a failed removal, so that it can be retried.
    fn revert_removal(&self, entry: &ContainerEntry, previous: &Lifecycle) {
        entry.lifecycle.send_modify(|lifecycle| lifecycle.state = reverted_state(previous, lifecycle));
        self.records().update(entry, |record| record.stage = Stage::Ready);
    }

    /// Marks a container as being removed, which prevents all other operations, or returns why it cannot be removed.
    /// The caller must hold the operation lock.
    ///
    /// Returns the previous lifecycle.
    fn mark_removing(&self, entry: &ContainerEntry, options: RemoveOptions) -> Result<Lifecycle, Error> {
        let (name, is_paused) = (entry.name(), self.is_paused(&entry.id));
        let (mut refusal, previous) = (None, entry.lifecycle());
        entry.lifecycle.send_if_modified(|lifecycle| {
            let hint = "stop the container before removing or force remove";
            let reason = match lifecycle.state {
                LifecycleState::Removing | LifecycleState::Removed => {
                    refusal = Some(format!("removal of container {name} is already in progress"));
                    return false;
                }
                LifecycleState::Running if is_paused => {
                    "container is paused and must be unpaused first".to_owned()
                }
                LifecycleState::Running => format!("container is running: {hint}"),
                LifecycleState::Restarting => format!("container is restarting: {hint}"),
                LifecycleState::Created | LifecycleState::Exited | LifecycleState::Dead => String::new(),
            };
            if !reason.is_empty() && !options.force {
                refusal = Some(format!("cannot remove container \"/{name}\": {reason}"));
                return false;
            }
            lifecycle.state = LifecycleState::Removing;
            true
        });
        refusal.map_or(Ok(previous), |text| Err(Error::conflict(text)))
    }

    async fn remove_marked(
        &self,
        entry: &Arc<ContainerEntry>,
        options: RemoveOptions,
        previous: &Lifecycle,
    ) -> Result<(), Error> {
        if previous.state == LifecycleState::Running {
            self.publish_event(entry, Action::Kill, [("signal", Signal::KILL.number().to_string())]);
            self.containers().stop(&entry.id, Some(Signal::KILL), Duration::ZERO).await?;
            // The monitor of the container handles the exit, and releases the resources of the run.
            let has_exited = |lifecycle: &Lifecycle| lifecycle.exit_count > previous.exit_count;
            let _ = entry.lifecycle.subscribe().wait_for(has_exited).await;
        }
        let _guard = entry.operation_lock.lock().await;
        // Without a readable record, it is unknown whether the container is running.
        let is_unknown = entry.record_error.is_some() && !options.force;
        let removal = if is_unknown { Removal::OnlyStopped } else { Removal::Forced };
        self.delete(entry, options.volumes, removal).await
    }

    /// Removes an exited container that was created with `AutoRemove`. The caller must hold the operation lock.
    pub(crate) async fn remove_exited(&self, entry: &Arc<ContainerEntry>) {
        let options = RemoveOptions { volumes: true, ..RemoveOptions::default() };
        let Ok(previous) = self.mark_removing(entry, options) else { return };
        // Without mounts, no data outlives the container. Recovery removes it at any stage, but only if it has run.
        let has_mounts = !entry.record().mounts.is_empty();
        let removal = if !has_mounts && previous.state != LifecycleState::Created {
            Removal::Lazy
        } else {
            self.records().update(entry, |record| record.stage = Stage::Removing { with_volumes: true });
            Removal::Forced
        };
        if let Err(error) = self.delete(entry, true, removal).await {
            tracing::warn!(container = entry.id.as_str(), %error, "failed to remove an exited container");
            self.revert_removal(entry, &previous);
        }
    }

    /// Deletes a container with its resources. The caller must hold the operation lock.
    async fn delete(
        &self,
        entry: &ContainerEntry,
        with_volumes: bool,
        removal: Removal,
    ) -> Result<(), Error> {
        let record = entry.record().clone();
        let run_time = self.run_time(&record);
        let remove = async {
            match self.containers().remove(&entry.id, removal).await {
                Err(container::Error::NotFound { .. }) => Ok(()),
                removed => removed,
            }
        };
        match removal {
            // The processes have exited, so their network can be released while the shim cleans up.
            Removal::Lazy => tokio::join!(remove, self.release_resources(&record)).0?,
            Removal::OnlyStopped | Removal::Forced => {
                remove.await?;
                self.release_resources(&record).await;
            }
        }
        self.unregister(&record, with_volumes, run_time).await;
        entry.lifecycle.send_modify(|lifecycle| lifecycle.state = LifecycleState::Removed);
        self.publish_event(entry, Action::Destroy, []);
        Ok(())
    }

    /// Deletes the resources of a container that is not running. Errors are only logged.
    pub(crate) async fn delete_resources(&self, entry: &ContainerEntry, with_volumes: bool) {
        let record = entry.record().clone();
        let run_time = self.run_time(&record);
        match self.containers().remove(&record.id, Removal::Forced).await {
            Ok(()) | Err(container::Error::NotFound { .. }) => {}
            Err(error) => {
                tracing::warn!(container = record.id.as_str(), %error, "failed to remove a container")
            }
        }
        self.release_resources(&record).await;
        self.unregister(&record, with_volumes, run_time).await;
    }

    /// Removes a deleted container from the table, and then its anonymous volumes and its record.
    async fn unregister(&self, record: &Record, with_volumes: bool, run_time: Duration) {
        self.images().unpin(&record.id);
        self.table().remove(&record.id);
        if with_volumes {
            self.remove_anonymous_volumes(record, run_time).await;
        }
        if let Err(error) = self.records().remove(&record.id) {
            tracing::warn!(container = record.id.as_str(), %error, "failed to remove the record of a container");
        }
    }

    async fn remove_anonymous_volumes(&self, record: &Record, run_time: Duration) {
        let anonymous = record.mounts.iter().filter_map(|mount| match &mount.source {
            MountSource::Volume { name, is_anonymous: true, .. } if !name.is_empty() => Some(name.clone()),
            MountSource::Volume { .. }
            | MountSource::Bind { .. }
            | MountSource::Image { .. }
            | MountSource::Tmpfs { .. } => None,
        });
        for name in anonymous.collect::<Vec<_>>() {
            if !self.inner.table.containers_using_volume(&name).is_empty()
                || self.retain_volume(record, &name, run_time).await
            {
                continue;
            }
            let (volumes, volume) = (self.volumes().clone(), name.clone());
            match run_blocking(move || volumes.remove(&volume)).await {
                Ok(()) | Err(volume::Error::NotFound { .. }) => {}
                Err(error) => tracing::warn!(volume = name, %error, "failed to remove an anonymous volume"),
            }
        }
    }
}

/// Returns the state of a container whose removal has failed.
fn reverted_state(previous: &Lifecycle, current: &Lifecycle) -> LifecycleState {
    match previous.state {
        // It could not be killed, for example because it waits for a disk. Its exit is still monitored.
        LifecycleState::Running if current.exit_count == previous.exit_count => LifecycleState::Running,
        // The pending restart was canceled.
        LifecycleState::Running | LifecycleState::Restarting => LifecycleState::Exited,
        LifecycleState::Created
        | LifecycleState::Exited
        | LifecycleState::Dead
        | LifecycleState::Removing
        | LifecycleState::Removed => previous.state,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_removal_reverts_the_container_state() {
        use LifecycleState::{Created, Dead, Exited, Restarting, Running};
        for (previous, exits, expected) in [
            (Created, 0, Created),
            (Running, 0, Running),
            (Running, 1, Exited),
            (Restarting, 0, Exited),
            (Exited, 0, Exited),
            (Dead, 0, Dead),
        ] {
            let previous = Lifecycle { state: previous, ..Lifecycle::default() };
            let current = Lifecycle { state: LifecycleState::Removing, exit_count: exits, exit_code: 0 };

            assert_eq!(reverted_state(&previous, &current), expected, "{previous:?} {exits}");
        }
    }
}
