//! The loop that starts the operations which are due.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::VolumeOperationId;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{Execution, POLL_INTERVAL, operations, schedule, wait_for_change};
use crate::{BackupSource, Control, NodeVolumes};

/// The operations that a manager executes.
type Running = JoinSet<VolumeOperationId>;

impl Control {
    /// Executes the operations while this manager is the leader.
    pub async fn run_operation_controller(self, nodes: Arc<dyn NodeVolumes>, backups: Arc<dyn BackupSource>) {
        let (mut running, mut started, mut views) = (Running::new(), BTreeSet::new(), self.proposer.views());
        while self.proposer.status().stopped.is_none() {
            let (status, view) = (self.proposer.status(), self.view());
            for operation in schedule::due(&operations(&view)) {
                let id = operation.id;
                if status.is_leader() && started.insert(id) {
                    let (control, nodes, backups) = (self.clone(), nodes.clone(), backups.clone());
                    let (term, progress) = (status.term, watch::Sender::default());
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
                () = wait_for_change(&mut views) => {}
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
