//! Volume operations. A command submits them and waits for their outcomes, and the controller executes them.
//!
//! From format 6 on they are in the log, and the leader executes them. Before that, the manager of the command keeps them
//! in memory and executes them itself, so that they end with it.

mod controller;
mod execution;
mod schedule;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{
    CutoverStep, FailureKind, FormatVersion, OperationFailure, VolumeAction, VolumeOperation,
    VolumeOperationId,
};
use store::{Change, Key, View};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

pub(crate) use self::execution::Execution;
use crate::{Control, CutoverProgress, Error, ErrorKind};

/// The longest pause of a waiting loop, for what no event announces.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time without a leader after which a command stops waiting.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// The operations that are not in the log.
#[derive(Debug, Default)]
pub(crate) struct LocalOperations {
    table: watch::Sender<BTreeMap<VolumeOperationId, Arc<VolumeOperation>>>,
    /// Orders the changes, as the versions of objects do in the log.
    write_lock: Mutex<()>,
}

/// The client of a command.
#[derive(Clone, Copy)]
pub struct OperationClient<'a> {
    pub progress: CutoverProgress<'a>,
    /// Returns `true` once the user has interrupted a command that ends with that.
    pub has_cancelled: &'a (dyn Fn() -> bool + Send + Sync),
}

impl Control {
    /// Executes actions in order, also after one has failed, and returns their ended operations.
    pub async fn run_operations(
        &self,
        actions: Vec<VolumeAction>,
        client: OperationClient<'_>,
    ) -> Result<Vec<Arc<VolumeOperation>>, Error> {
        if (client.has_cancelled)() {
            return Err(cancelled_error());
        }
        let first = VolumeOperationId::from_bits(rand::random::<u128>() >> 1);
        let ids = (first.bits()..).map(VolumeOperationId::from_bits);
        let batch =
            Vec::from_iter(ids.zip(actions).map(|(id, action)| VolumeOperation::new(id, first, action)));
        if self.linearizable_view().await?.format() >= FormatVersion::V6 {
            let changes = batch.iter().map(|operation| Change::Put(operation.clone().into()));
            self.proposer().propose_in_parts(changes.collect()).await?;
        } else {
            let entries = batch.iter().map(|operation| (operation.id, Arc::new(operation.clone())));
            self.local_operations.table.send_modify(|table| table.extend(entries));
        }
        let mut ended = Vec::new();
        for operation in &batch {
            ended.push(self.wait_for_outcome(operation.id, client).await?);
        }
        // After an error they expire.
        let _remain = self.remove_operations(|all| schedule::reported(all, &ended)).await;
        Ok(ended)
    }

    /// Executes one action, and fails if it does.
    pub async fn run_operation(
        &self,
        action: VolumeAction,
        client: OperationClient<'_>,
    ) -> Result<Arc<VolumeOperation>, Error> {
        let operation = self.run_operations(vec![action], client).await?.remove(0);
        match operation.failure() {
            Some(failure) => Err(failure.clone().into()),
            None => Ok(operation),
        }
    }

    /// Waits for the operations with whose results a command has to plan. Then shows the notes that no command has printed.
    pub async fn wait_for_operations(
        &self,
        is_concerned: impl Fn(&VolumeAction) -> bool,
        client: OperationClient<'_>,
    ) -> Result<View, Error> {
        loop {
            let view = self.linearizable_view().await?;
            let mut earlier = self.operations(&view);
            earlier.retain(|operation| is_concerned(&operation.action));
            if earlier.iter().all(|operation| operation.outcome.is_some()) || (client.has_cancelled)() {
                for note in earlier.iter().flat_map(|operation| &operation.notes) {
                    (client.progress)(CutoverStep::new("earlier restore", note));
                }
                return Ok(view);
            }
            (client.progress)(CutoverStep::new("", "waiting for an earlier move or restore"));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn wait_for_outcome(
        &self,
        id: VolumeOperationId,
        client: OperationClient<'_>,
    ) -> Result<Arc<VolumeOperation>, Error> {
        let (mut changes, mut shown, mut had_leader_at) = (self.watch_operations(), None, Instant::now());
        loop {
            let operation = self.operation(&self.view(), id)?;
            if !operation.progress.action.is_empty() && shown.as_ref() != Some(&operation.progress) {
                (client.progress)(shown.insert(operation.progress.clone()).clone());
            }
            if operation.outcome.is_some() {
                return Ok(operation);
            }
            if (client.has_cancelled)() && !operation.is_cancelled {
                let _is_repeated = self.cancel_batch(operation.batch).await;
            }
            match self.check_availability() {
                None => had_leader_at = Instant::now(),
                Some(error) if had_leader_at.elapsed() > LEADER_TIMEOUT => {
                    let message = format!("{error}; the move or restore continues once there is a leader");
                    return Err(Error::new(error.kind, message));
                }
                Some(_) => {}
            }
            changes.wait().await;
        }
    }

    /// Cancels the last operation first, so that none begins after an earlier one has been cancelled.
    async fn cancel_batch(&self, batch: VolumeOperationId) -> Result<(), Error> {
        for operation in self.operations(&self.view()).iter().rev() {
            if operation.batch == batch && operation.outcome.is_none() {
                let cancel = |_: &View, operation: &mut VolumeOperation| {
                    operation.is_cancelled = true;
                    Ok(Vec::new())
                };
                self.update_operation(operation.id, cancel).await?;
            }
        }
        Ok(())
    }

    fn operation(&self, view: &View, id: VolumeOperationId) -> Result<Arc<VolumeOperation>, Error> {
        let found = view.volume_operation(id).cloned();
        let found = found.or_else(|| self.local_operations.table.borrow().get(&id).cloned());
        found
            .ok_or_else(|| Error::new(ErrorKind::NotFound, "another command has got the outcome of this one"))
    }

    /// Returns all operations. Those of a batch are in order.
    fn operations(&self, view: &View) -> Vec<Arc<VolumeOperation>> {
        let local = self.local_operations.table.borrow();
        view.volume_operations().chain(local.values()).cloned().collect()
    }

    /// Commits the changes that `decide` returns together with those that it makes to an operation.
    async fn update_operation(
        &self,
        id: VolumeOperationId,
        mut decide: impl FnMut(&View, &mut VolumeOperation) -> Result<Vec<Change>, Error> + Send,
    ) -> Result<Arc<VolumeOperation>, Error> {
        let local = &self.local_operations;
        let is_local = local.table.borrow().contains_key(&id);
        let _lock = if is_local { Some(local.write_lock.lock().await) } else { None };
        let mut updated = None;
        let update = |view: &View| {
            let former = self.operation(view, id)?;
            let mut operation = VolumeOperation::clone(&former);
            let mut changes = decide(view, &mut operation)?;
            if !is_local && operation != *former {
                changes.push(Change::Put(operation.clone().into()));
            }
            updated = Some(Arc::new(operation));
            Ok::<_, Error>(changes)
        };
        self.proposer().update(update).await?;
        let updated = updated.expect("an update is decided before it succeeds");
        if is_local {
            local.table.send_modify(|table| drop(table.insert(id, updated.clone())));
        }
        Ok(updated)
    }

    async fn remove_operations(
        &self,
        select: impl Fn(&[Arc<VolumeOperation>]) -> Vec<Arc<VolumeOperation>>,
    ) -> Result<(), Error> {
        let mut changes = Vec::new();
        for operation in select(&self.operations(&self.view())) {
            if !self.local_operations.table.send_if_modified(|table| table.remove(&operation.id).is_some()) {
                changes.push(Change::Delete(Key::VolumeOperation(operation.id), operation.meta.version));
            }
        }
        if !changes.is_empty() {
            self.proposer().propose_in_parts(changes).await?;
        }
        Ok(())
    }

    fn watch_operations(&self) -> OperationChanges {
        OperationChanges { views: self.proposer.views(), local: self.local_operations.table.subscribe() }
    }
}

/// The events after which an operation may differ.
struct OperationChanges {
    views: watch::Receiver<View>,
    local: watch::Receiver<BTreeMap<VolumeOperationId, Arc<VolumeOperation>>>,
}

impl OperationChanges {
    /// Waits for the next event, or for [`POLL_INTERVAL`].
    async fn wait(&mut self) {
        tokio::select! {
            biased;
            Ok(()) = self.views.changed() => {}
            Ok(()) = self.local.changed() => {}
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }
}

fn cancelled_error() -> Error {
    Error::new(ErrorKind::Unavailable, "the command was interrupted")
}

impl From<OperationFailure> for Error {
    fn from(OperationFailure { kind, message }: OperationFailure) -> Self {
        let kind = match kind {
            FailureKind::Refused => ErrorKind::FailedPrecondition,
            FailureKind::NotFound => ErrorKind::NotFound,
            FailureKind::Unavailable => ErrorKind::Unavailable,
        };
        Self::new(kind, message)
    }
}

impl From<Error> for OperationFailure {
    fn from(Error { kind, message }: Error) -> Self {
        let kind = match kind {
            ErrorKind::NotFound => FailureKind::NotFound,
            ErrorKind::Unavailable => FailureKind::Unavailable,
            ErrorKind::Invalid
            | ErrorKind::FailedPrecondition
            | ErrorKind::PermissionDenied
            | ErrorKind::AlreadyExists
            | ErrorKind::Unimplemented
            | ErrorKind::OutOfSequence => FailureKind::Refused,
        };
        Self { kind, message }
    }
}
