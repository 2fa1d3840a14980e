//! Keeps a task from starting beside a writer that it replaces, or as the second server of an exclusive directory.
//!
//! The decision rests on the containers that run on this node, not on what managers assume about them.

mod decision;

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{MountKind, MountReport, TaskId, TaskStatus, describe_binding};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use wire::assignment::AssignmentItems;

use self::decision::{AssignedTask, AssignedTasks, Wait};
use crate::runtime::{Error, Runtime, TaskAssignment};
use crate::task_assignment::{assigned_task, assigned_template};

/// The gate through which all tasks of a node with volumes or host directories start. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct VolumeGate {
    tasks: watch::Sender<AssignedTasks>,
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
        Self { tasks: watch::Sender::default(), start: Arc::new(Semaphore::new(1)) }
    }
}

impl VolumeGate {
    /// Records the assignments of these tasks, for all at once. This must precede the start of their runners.
    pub fn update(&self, changed: &BTreeSet<TaskId>, items: &AssignmentItems) {
        self.tasks.send_modify(|tasks| {
            for id in changed {
                let task = assigned_task(items, *id);
                let template = task.and_then(|task| assigned_template(items, task)).map(Arc::as_ref);
                match task.and_then(|task| AssignedTask::new(task, template, tasks.get(id))) {
                    Some(assigned) => tasks.insert(*id, assigned),
                    None => tasks.remove(id),
                };
            }
        });
    }

    /// Returns the tasks whose assignments are recorded.
    pub fn tasks(&self) -> BTreeSet<TaskId> {
        self.tasks.borrow().keys().copied().collect()
    }

    /// Decides whether the container of a task may start.
    pub async fn admit_start(
        &self,
        runtime: &dyn Runtime,
        assignment: &TaskAssignment,
        status: &TaskStatus,
    ) -> Result<Admission, Error> {
        if !has_data(assignment, status.mounts.as_deref()) {
            return Ok(Admission::Granted(None));
        }
        let permit = self.start.clone().acquire_owned().await.ok();
        let users = runtime.volume_users(assignment).await?;
        let reason = self.wait_reason(assignment, |own, tasks| decision::before_start(own, tasks, &users));
        Ok(reason.map_or(Admission::Granted(permit), Admission::Blocked))
    }

    /// Decides whether the container of a task may be created. Changed mount options of a volume can only be applied
    /// once its last user has stopped.
    pub async fn admit_preparation(
        &self,
        runtime: &dyn Runtime,
        assignment: &TaskAssignment,
    ) -> Result<Admission, Error> {
        if !assignment.spec.mounts().any(|mount| mount.named_volume().is_some() && !mount.is_local_volume()) {
            return Ok(Admission::Granted(None));
        }
        let users = runtime.volume_users(assignment).await?;
        let reason = self.wait_reason(assignment, |_, tasks| {
            users
                .iter()
                .find(|user| user.has_other_options && !decision::is_desired(tasks, user))
                .map(Wait::Stopping)
        });
        Ok(reason.map_or(Admission::Granted(None), Admission::Blocked))
    }

    /// Waits until a started task turns out to be the second server of a database, and returns why it has to stop.
    pub async fn wait_for_older_server(
        &self,
        runtime: &dyn Runtime,
        assignment: &TaskAssignment,
        mounts: Option<&MountReport>,
    ) -> Error {
        if !has_data(assignment, mounts) {
            return std::future::pending().await;
        }
        loop {
            let users = runtime.volume_users(assignment).await.unwrap_or_default();
            let mut server = None;
            self.tasks.send_modify(|tasks| {
                server = decision::yield_to_older_server(assignment.task.id, tasks, &users)
            });
            if let Some(user) = server {
                let directory = describe_binding(&user.volume);
                return Error::new(format!(
                    "stopped, since {} runs the database in {directory}",
                    user.container
                ));
            }
            match decision::server_check_pause(&users) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return std::future::pending().await,
            }
        }
    }

    fn wait_reason<'a>(
        &self,
        assignment: &TaskAssignment,
        decide: impl FnOnce(&AssignedTask, &AssignedTasks) -> Option<Wait<'a>>,
    ) -> Option<String> {
        let tasks = self.tasks.borrow();
        // Its replacement may have passed already.
        let Some(own) = tasks.get(&assignment.task.id).filter(|own| own.is_desired) else {
            return Some("is about to stop".to_owned());
        };
        Some(match decide(own, &tasks)? {
            Wait::Stopping(user) => {
                format!(
                    "waits until {} has stopped, which still uses {}",
                    user.container,
                    describe_binding(&user.volume)
                )
            }
            Wait::Starting(user) => format!(
                "waits a moment for the start of {}, which also writes to {}",
                user.container,
                describe_binding(&user.volume)
            ),
            Wait::Server(user) => format!(
                "waits while {} runs the database in {}: keep one server; a sidecar can mount it read-only",
                user.container,
                describe_binding(&user.volume)
            ),
        })
    }
}

/// Returns `true` if a task may share a directory with another one. Only its report shows anonymous volumes.
fn has_data(assignment: &TaskAssignment, report: Option<&MountReport>) -> bool {
    report.is_some()
        || assignment.spec.mounts().any(|mount| {
            mount.named_volume().is_some() || matches!(mount.kind, MountKind::Bind(_)) && !mount.read_only
        })
}
