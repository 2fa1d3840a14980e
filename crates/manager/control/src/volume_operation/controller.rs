//! The loop that starts the operations which are due.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::VolumeOperationId;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{Execution, POLL_INTERVAL, schedule};
use crate::{BackupSource, Control, NodeVolumes};

/// The operations that a manager executes.
type Running = JoinSet<VolumeOperationId>;

impl Control {
    /// Executes the operations in the log while this manager is the leader, and always its local ones.
    pub async fn run_operation_controller(self, nodes: Arc<dyn NodeVolumes>, backups: Arc<dyn BackupSource>) {
        let (mut running, mut started, mut changes) =
            (Running::new(), BTreeSet::new(), self.watch_operations());
        while self.proposer.status().stopped.is_none() {
            let (status, view) = (self.proposer.status(), self.view());
            for operation in schedule::due(&self.operations(&view)) {
                let (id, is_stored) = (operation.id, view.volume_operation(operation.id).is_some());
                if (status.is_leader() || !is_stored) && started.insert(id) {
                    let (control, nodes, backups) = (self.clone(), nodes.clone(), backups.clone());
                    let (term, progress) = (is_stored.then_some(status.term), watch::Sender::default());
                    running.spawn(execute(Execution { control, nodes, backups, id, term, progress }));
                }
            }
            drop(view);
            if let Err(error) = self.remove_expired_operations().await {
                tracing::debug!(%error, "cannot remove the outcome of a volume operation yet");
            }
            tokio::select! {
                biased;
                Some(Ok(id)) = running.join_next() => drop(started.remove(&id)),
                () = changes.wait() => {}
            }
        }
    }
}

/// Executes an operation until it ends, or until another leader has to continue it.
async fn execute(execution: Execution) -> VolumeOperationId {
    let mut statuses = execution.control.proposer.statuses();
    let is_deposed = statuses.wait_for(|status| !execution.may_write(status));
    let result = tokio::select! {
        biased;
        _ = is_deposed => Ok(()),
        result = execution.run() => result,
        () = execution.store_progress() => Ok(()),
    };
    if let Err(error) = result {
        tracing::warn!(%error, "could not continue a move or restore, retrying");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    execution.id
}
