//! The execution of one operation, and what follows an interruption.
//!
//! There is one rule. An attempt that is interrupted while the replicas can still return to their former data is undone
//! and repeated. After that point it is resumed, since all later steps can be repeated. It does not matter whether the
//! leader has changed or a node has not answered.

use std::sync::Arc;
use std::time::Duration;

use consensus::Status;
use model::{
    CutoverStep, NodeId, NodeState, OperationOutcome, VolumeAction, VolumeOperation, VolumeOperationId,
};
use store::{Change, View};
use tokio::sync::watch;
use tokio::time::Instant;

use super::{POLL_INTERVAL, cancelled_error, find_operation, operations, wait_for_change};
use crate::cutover::{self, Records, is_gone};
use crate::{BackupSource, Control, Error, ErrorKind, NodeVolumes, stack_restore};

/// The interruptions after which one leader gives an operation up.
const INTERRUPTIONS_MAX: u32 = 3;
/// The time in which the nodes of an operation must answer again, as after the loss of their manager.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);

/// An operation that this manager executes.
pub(crate) struct Execution {
    pub control: Control,
    pub nodes: Arc<dyn NodeVolumes>,
    pub backups: Arc<dyn BackupSource>,
    pub(super) id: VolumeOperationId,
    /// The term in which this manager leads.
    pub(super) term: u64,
    pub(super) progress: watch::Sender<CutoverStep>,
}

impl Execution {
    /// Runs the operation to its outcome. It fails only if that cannot be stored.
    pub(super) async fn run(&self) -> Result<(), Error> {
        let mut result = match self.read().await? {
            operation if operation.outcome.is_some() => return Ok(()),
            operation if operation.attempt.is_none() => self.advance().await,
            _ => Err(Error::new(ErrorKind::Unavailable, "the leader of the cluster has changed")),
        };
        let mut interruptions = 0;
        while let Err(error) = result {
            interruptions += 1;
            let may_repeat = error.kind == ErrorKind::Unavailable && interruptions <= INTERRUPTIONS_MAX;
            // The replicas return to their former copies before anything waits for a node.
            let operation = self.update(|view, it| Ok(abort_if_reversible(view, it))).await?;
            let is_cancelled = operation.is_cancelled && operation.is_reversible();
            if is_cancelled || !may_repeat || !self.wait_for_nodes(&operation).await {
                let notes = cutover::undo(self, &operation).await?;
                let message = [vec![error.message], notes].concat().join("; ");
                return self.end(Some(Error::new(error.kind, message))).await;
            }
            if operation.is_reversible() {
                self.report(CutoverStep::new("", &format!("beginning again: {error}")));
                let notes = cutover::undo(self, &operation).await?;
                self.edit(|operation| operation.attempt = None).await?;
                self.add_notes(notes).await?;
            }
            result = self.advance().await;
        }
        self.end(None).await
    }

    /// Executes the remaining steps, unless the user cancels them in time.
    async fn advance(&self) -> Result<(), Error> {
        let operation = self.read().await?;
        // A release cannot be withdrawn, and the last one of a cancelled restore undoes the first.
        let is_release = matches!(operation.action, VolumeAction::RestoreStack { .. });
        tokio::select! {
            biased;
            () = self.wait_for_cancellation(), if !is_release => Err(cancelled_error()),
            result = self.execute_action(&operation) => result,
        }
    }

    async fn execute_action(&self, operation: &VolumeOperation) -> Result<(), Error> {
        match &operation.action {
            VolumeAction::Move { .. } | VolumeAction::Restore(_) => cutover::advance(self, operation).await,
            VolumeAction::RestoreImages { backup } => {
                self.backups.restore_images(backup, &|step| self.report(step)).await
            }
            VolumeAction::RestoreStack { backup, name, dump_services } => {
                let result = self.release_stack(operation, backup, name, dump_services).await;
                if result.is_err() && dump_services.is_empty() {
                    self.update(|view, _| {
                        Ok(stack_restore::undo_changes(view, name, &self.batch(view, operation)))
                    })
                    .await?;
                }
                result
            }
            VolumeAction::RemoveReplacedNodes => self.control.remove_replaced_nodes().await,
        }
    }

    async fn release_stack(
        &self,
        operation: &VolumeOperation,
        backup: &str,
        stack: &str,
        dump_services: &[String],
    ) -> Result<(), Error> {
        let (view, id) = (self.control.view(), stack_restore::release_id(operation));
        if operation.is_cancelled && view.release(id).is_none() {
            return Err(cancelled_error());
        }
        if self.batch(&view, operation).iter().any(|it| it.failure().is_some()) {
            return Err(stack_restore::missing_data_error(stack, backup));
        }
        self.report(CutoverStep::new(stack, "creating the services"));
        let saved = self.backups.read_state(backup).await?;
        if !dump_services.is_empty() {
            // These services have to run before their dumps are loaded, so they cannot wait for a removed node.
            let batch = self.batch(&view, operation);
            self.control.proposer.update(|view| stack_restore::discard_removed_copies(view, &batch)).await?;
        }
        self.control.restore_stack(&saved, stack, dump_services, id).await
    }

    fn batch(&self, view: &View, operation: &VolumeOperation) -> Vec<Arc<VolumeOperation>> {
        let mut all = operations(view);
        all.retain(|other| other.batch == operation.batch);
        all
    }

    async fn wait_for_cancellation(&self) {
        let mut views = self.control.proposer.views();
        let is_cancelled =
            |operation: Arc<VolumeOperation>| operation.is_cancelled && operation.is_reversible();
        while !find_operation(&self.control.view(), self.id).is_ok_and(is_cancelled) {
            wait_for_change(&mut views).await;
        }
    }

    /// Waits until the nodes of an operation answer, and returns `false` if one does not in time. A node that was down
    /// before the first attempt is not waited for, unlike one that restarts.
    async fn wait_for_nodes(&self, operation: &VolumeOperation) -> bool {
        let start = Instant::now();
        self.report(CutoverStep::new("", "interrupted; waiting for the nodes"));
        for node in nodes_of(operation) {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                let view = self.control.view();
                let was_down = operation.attempt.is_none() && is_gone(&view, node);
                if was_down || view.node(node).is_none() || start.elapsed() > RECONNECT_TIMEOUT {
                    return false;
                }
                let is_ready = view.node(node).is_some_and(|node| node.status.state == NodeState::Ready);
                if is_ready && self.nodes.is_reachable(node).await {
                    break;
                }
            }
        }
        true
    }

    async fn end(&self, error: Option<Error>) -> Result<(), Error> {
        let (ended_at, failure) = (self.control.proposer.now(), error.map(Into::into));
        let (outcome, progress) =
            (OperationOutcome { ended_at, failure, is_reported: false }, self.progress.borrow().clone());
        let end = |operation: &mut VolumeOperation| {
            (operation.outcome, operation.progress) = (Some(outcome.clone()), progress.clone());
        };
        let operation = self.edit(end).await?;
        tracing::info!(action = ?operation.action, ?outcome.failure, ?operation.notes, "a move or restore has ended");
        Ok(())
    }

    /// Stores each new step, and its sizes at intervals, because the command may wait on another manager.
    pub(super) async fn store_progress(&self) {
        let (mut steps, mut stored) = (self.progress.subscribe(), CutoverStep::default());
        loop {
            let is_new = |step: &CutoverStep| step.action != stored.action || step.subject != stored.subject;
            let _is_same_step = tokio::time::timeout(POLL_INTERVAL, steps.wait_for(is_new)).await.is_err();
            let step = steps.borrow().clone();
            if step != stored {
                let _is_skipped = self.edit(|operation| operation.progress = step.clone()).await.is_err();
                stored = step;
            }
        }
    }

    pub(crate) fn report(&self, step: CutoverStep) {
        self.progress.send_replace(step);
    }

    pub(super) fn may_write(&self, status: &Status) -> bool {
        status.is_leader() && status.term == self.term
    }

    /// Commits the changes that `decide` returns together with those that it makes to the operation.
    pub(crate) async fn update(
        &self,
        mut decide: impl FnMut(&View, &mut VolumeOperation) -> Result<Vec<Change>, Error> + Send,
    ) -> Result<Arc<VolumeOperation>, Error> {
        let decide = |view: &View, operation: &mut VolumeOperation| {
            // A follower would forward the proposal.
            if !self.may_write(&self.control.proposer.status()) {
                return Err(Error::new(ErrorKind::Unavailable, "this manager is no longer the leader"));
            }
            decide(view, operation)
        };
        self.control.update_operation(self.id, decide).await
    }

    pub(crate) async fn edit(
        &self,
        edit: impl Fn(&mut VolumeOperation) + Send + Sync,
    ) -> Result<Arc<VolumeOperation>, Error> {
        let decide = |_: &View, operation: &mut VolumeOperation| {
            edit(operation);
            Ok(Vec::new())
        };
        self.update(decide).await
    }

    /// Adds the notes that an earlier attempt has not added.
    pub(crate) async fn add_notes(&self, notes: Vec<String>) -> Result<(), Error> {
        let add = |operation: &mut VolumeOperation| {
            operation.notes.retain(|note| !notes.contains(note));
            operation.notes.extend(notes.clone());
        };
        self.edit(add).await.map(drop)
    }

    async fn read(&self) -> Result<Arc<VolumeOperation>, Error> {
        find_operation(&self.control.linearizable_view().await?, self.id)
    }
}

fn abort_if_reversible(view: &View, operation: &VolumeOperation) -> Vec<Change> {
    let attempt = operation.attempt.as_ref().filter(|_| operation.is_reversible());
    attempt.map(|attempt| Records(attempt).abort(view)).unwrap_or_default()
}

fn nodes_of(operation: &VolumeOperation) -> Vec<NodeId> {
    match (&operation.action, &operation.attempt) {
        (VolumeAction::Move { source, target, .. }, _) => vec![*source, *target],
        (_, attempt) => Vec::from_iter(attempt.as_ref().map(|attempt| attempt.destination)),
    }
}
