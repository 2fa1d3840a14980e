//! Keeps a task from starting while a task that has to stop can still write to one of its volumes.
//!
//! The decision rests on the containers that run on this node, not on what managers assume about them.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Mount, TaskId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use crate::runtime::{Error, Runtime, TaskAssignment, VolumeUser};

/// The gate through which all tasks of a node with named volumes start. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct VolumeGate {
    /// The tasks that are assigned to this node and should not stop.
    desired: watch::Sender<BTreeSet<TaskId>>,
    /// Held from a check until the container runs, since the next check would not see a container that is starting.
    start: Arc<Semaphore>,
}

/// The result of a check.
#[derive(Debug)]
pub(crate) enum Admission {
    /// The task may proceed while this is held.
    Granted(Option<OwnedSemaphorePermit>),
    /// The task waits, for this reason.
    Blocked(String),
}

impl Default for VolumeGate {
    fn default() -> Self {
        Self { desired: watch::Sender::default(), start: Arc::new(Semaphore::new(1)) }
    }
}

impl VolumeGate {
    /// Records which of these tasks should run, for all at once. This must precede the start of their runners.
    pub fn update_desired(&self, tasks: &BTreeSet<TaskId>, is_desired: impl Fn(&TaskId) -> bool) {
        self.desired.send_modify(|desired| {
            for task in tasks {
                if is_desired(task) {
                    desired.insert(*task);
                } else {
                    desired.remove(task);
                }
            }
        });
    }

    /// Returns the tasks that should run.
    pub fn desired(&self) -> BTreeSet<TaskId> {
        self.desired.borrow().clone()
    }

    /// Decides whether the container of a task may start.
    pub async fn admit_start(
        &self,
        runtime: &dyn Runtime,
        assignment: &TaskAssignment,
    ) -> Result<Admission, Error> {
        if !mounts(assignment).any(|mount| mount.named_volume().is_some())
            || mutant::is_active("writer-not-awaited")
        {
            return Ok(Admission::Granted(None));
        }
        let permit = self.start.clone().acquire_owned().await.ok();
        let mut users = runtime.volume_users(assignment).await?;
        users.retain(|user| user.is_writer);
        Ok(self.blocker(assignment.task.id, &users).map_or(Admission::Granted(permit), Admission::Blocked))
    }

    /// Decides whether the container of a task may be created. Changed mount options of a volume can only be applied
    /// once its last user has stopped.
    pub async fn admit_preparation(
        &self,
        runtime: &dyn Runtime,
        assignment: &TaskAssignment,
    ) -> Result<Admission, Error> {
        if !mounts(assignment).any(|mount| mount.named_volume().is_some() && !mount.is_local_volume()) {
            return Ok(Admission::Granted(None));
        }
        let users = runtime.volume_users(assignment).await?;
        Ok(self.blocker(assignment.task.id, &users).map_or(Admission::Granted(None), Admission::Blocked))
    }

    fn blocker(&self, task: TaskId, users: &[VolumeUser]) -> Option<String> {
        let desired = self.desired.borrow();
        // Its replacement may have passed already.
        if !desired.contains(&task) {
            return Some("is about to stop".to_owned());
        }
        let VolumeUser { task: _, container, volume, is_writer: _ } =
            users.iter().find(|user| !desired.contains(&user.task))?;
        Some(format!("waits until {container} has stopped, which still uses volume {volume}"))
    }
}

fn mounts(assignment: &TaskAssignment) -> impl Iterator<Item = &Mount> {
    assignment.spec.mounts()
}
