//! What a runner does for the volumes and host directories of its task.

use std::sync::Arc;

use model::ErrorDetail;

use super::{ADMISSION_INTERVAL, Runner};
use crate::runtime::{DirectoryContents, TaskAssignment};

impl Runner {
    /// Waits until the host directories have the data of the replica, or a user has given that up.
    pub(super) async fn wait_for_directories(&mut self) {
        let mut has_waited = false;
        loop {
            let assignment = self.assignments.borrow().clone();
            let Some(path) = self.runtime.missing_directory(&assignment).await else { break };
            let reason =
                format!("waits for its data, which directory {path} lacks: its disk may not be mounted");
            if *self.status.err != *reason {
                let detail = ErrorDetail::MissingDirectoryData { path };
                self.report_with_detail(self.status.state, "waiting", &reason, Some(detail));
            }
            has_waited = true;
            tokio::time::sleep(ADMISSION_INTERVAL).await;
        }
        if has_waited {
            self.report(self.status.state, "preparing", "");
        }
    }

    /// Adds to the status what the mounts of a prepared container have.
    pub(super) async fn examine_mounts(&mut self, assignment: &TaskAssignment) {
        self.status.mounts = self.runtime.mount_report(assignment.task.id).await.map(Arc::new);
        self.examine_host_directories(assignment).await;
    }

    async fn examine_host_directories(&mut self, assignment: &TaskAssignment) {
        let contents = self.runtime.examine_host_directories(assignment, self.status.mounts.as_deref()).await;
        self.record_directories(contents);
    }

    /// After a failure, the task keeps its anonymous volumes, which the next one moves.
    pub(super) async fn move_to_slot_volume(&self) {
        let assignment = self.assignments.borrow().clone();
        if self.status.mounts.is_some()
            && let Err(error) = self.runtime.move_to_slot_volume(&assignment).await
        {
            tracing::warn!(task = %assignment.task.id, %error, "failed to move anonymous volumes into the slot volume");
        }
    }

    /// Releases what an ended container holds, and adds to the status what it has written.
    pub(super) async fn release(&mut self) {
        let assignment = self.assignments.borrow().clone();
        let task = assignment.task.id;
        self.runtime.release(task).await;
        if self.status.container.is_some() {
            self.examine_host_directories(&assignment).await;
        }
        if let Some((mounts, since)) = self.status.mounts.as_mut().zip(self.starting_at)
            && self.runtime.has_unchanged_databases(task, since).await
        {
            Arc::make_mut(mounts).has_unchanged_databases = true;
        }
    }

    pub(super) fn record_directories(&mut self, changes: Vec<DirectoryContents>) {
        for contents in changes {
            let report = Arc::make_mut(self.status.mounts.get_or_insert_default());
            match contents {
                DirectoryContents::Empty(path) => report.filled_directories.retain(|filled| *filled != path),
                DirectoryContents::Filled(path) => report.filled_directories.push(path),
                DirectoryContents::Written(directory) => report.written_directories.push(directory),
            }
        }
    }
}
