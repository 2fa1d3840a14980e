//! The cutover, with which a move and a restore change the copies of running replicas.
//!
//! 1. The new copies are prepared while the replicas run.
//! 2. A record in the bindings makes the planner stop the replicas, and keep their replacements pending.
//! 3. One log entry binds the replicas to all new copies.
//!
//! The command renews the record. If it dies, the planner starts the replicas on their former copies.

pub(crate) mod group;
mod group_move;
mod kept_copy;
mod record;
mod restore;
mod restore_plan;
mod start;
#[cfg(test)]
mod tests;

use std::time::Duration;

use model::{Cutover, NodeId, StandbyAction, VolumeId};
use record::Records;
pub(crate) use record::check_idle;
pub use restore::{BackupContent, Restored};
pub use restore_plan::{VolumeBackup, VolumeRestore, bound_replicas};
pub use start::AwaitedReplicas;
use store::View;
use tokio::sync::watch;

use crate::volume_binding::refusal;
use crate::{Control, Error, ErrorKind, NodeVolumes, Transfer};

/// The current step of a move or a restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CutoverStep {
    pub subject: String,
    pub action: String,
    pub done_bytes: u64,
    /// Zero if unknown.
    pub total_bytes: u64,
}

impl CutoverStep {
    /// Creates a step without sizes.
    pub fn new(subject: &str, action: &str) -> Self {
        Self { subject: subject.to_owned(), action: action.to_owned(), done_bytes: 0, total_bytes: 0 }
    }
}

/// The receiver of steps.
pub type CutoverProgress<'a> = &'a (dyn Fn(CutoverStep) + Send + Sync);

/// The incremental transfer of a copy to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyTransfer {
    pub name: String,
    pub route: Transfer,
    pub original: VolumeId,
    pub new_id: VolumeId,
}

/// A round of a transfer, which sends what has changed since the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransferRound {
    /// The original may be in use.
    Precopy,
    /// The new copy appears at its end.
    Last,
}

/// The calls to nodes that a cutover needs. They require format 5.
#[async_trait::async_trait]
pub trait CutoverNodes: NodeVolumes {
    /// Copies the images of the running containers of a volume to the target, so that their replacements start at once.
    /// A failure is only reported as a step, because a task pulls the image that it lacks.
    async fn prefetch_images(&self, _transfer: &CopyTransfer, _progress: CutoverProgress<'_>) {}

    /// Runs a round of a transfer.
    async fn transfer(
        &self,
        transfer: &CopyTransfer,
        round: TransferRound,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error>;

    /// Discards the files of an unfinished transfer, if its nodes respond.
    async fn cancel_transfer(&self, transfer: &CopyTransfer);

    /// Applies an action to the copy of a volume with this id.
    async fn change_standby(
        &self,
        node: NodeId,
        name: &str,
        id: VolumeId,
        action: StandbyAction,
    ) -> Result<(), Error>;
}

impl Control {
    /// Renews the records of a cutover during `work`, which is cancelled if they are gone.
    async fn during_cutover<T>(
        &self,
        records: &Records,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            biased;
            result = work => result,
            error = self.renew_cutover(records) => Err(error),
        }
    }

    async fn renew_cutover(&self, records: &Records) -> Error {
        loop {
            tokio::time::sleep(Cutover::TIME_TO_LIVE / 4).await;
            let renewed = self.proposer.update(|view: &View| records.renew(view, self.proposer.now())).await;
            if let Some(error) = renewed.err().filter(|error| error.kind != ErrorKind::Unavailable) {
                return error;
            }
        }
    }

    /// Undoes a cutover now, unless it has been committed. After an error, its deadline does so.
    async fn abort_cutover(&self, records: &Records) -> Result<View, Error> {
        self.proposer.update(|view: &View| Ok(records.abort(view))).await
    }

    /// Waits until the planner has stopped the users of the copies, and they have ended.
    async fn wait_until_stopped(
        &self,
        records: &Records,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        progress(CutoverStep::new(&records.names.join(", "), "stopping the replicas"));
        let limit = records.stop_timeout(&self.view());
        poll_view(self.proposer.views(), limit, |view| records.check_stopped(view)).await
    }
}

/// Waits until a check succeeds, or returns its last error.
async fn poll_view<T>(
    mut views: watch::Receiver<View>,
    limit: Duration,
    check: impl Fn(&View) -> Result<T, Error>,
) -> Result<T, Error> {
    let _is_late = tokio::time::timeout(limit, views.wait_for(|view| check(view).is_ok())).await.is_err();
    let view = views.borrow().clone();
    check(&view)
}

/// Refuses a copy with a running container that no cutover stops.
async fn check_containers(
    nodes: &dyn CutoverNodes,
    view: &View,
    name: &str,
    node: NodeId,
) -> Result<(), Error> {
    for container in nodes.containers(node, name).await? {
        let stays = container.task.is_none_or(|id| {
            let task = view.task(id).filter(|task| task.is_live());
            task.is_some_and(|task| {
                view.service(task.service).is_none_or(|it| !view.binds_replicas(&it.spec))
            })
        });
        if container.is_running && stays {
            return Err(in_use_error(view, name, node, &container.name, "stop it first"));
        }
    }
    Ok(())
}

fn in_use_error(view: &View, name: &str, node: NodeId, user: &str, help: &str) -> Error {
    let node = crate::volume_binding::node_name(view, node);
    refusal(format!("volume {name} is in use on node {node} by {user}: {help}"))
}
