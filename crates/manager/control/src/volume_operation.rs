//! Volume operations. A command submits them and waits for their outcomes, and the leader executes them.

mod controller;
mod execution;
mod schedule;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{CutoverStep, FailureKind, OperationFailure, VolumeAction, VolumeOperation, VolumeOperationId};
use store::{Change, Key, View};
use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) use self::execution::Execution;
use crate::{Control, CutoverProgress, Error, ErrorKind};

/// The longest pause of a waiting loop, for what no event announces.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time without a leader after which a command stops waiting.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// The client of a command.
#[derive(Clone, Copy)]
pub struct OperationClient<'a> {
    pub progress: CutoverProgress<'a>,
    pub state: &'a (dyn Fn() -> ClientState + Send + Sync),
}

/// The state of the client of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientState {
    Waiting,
    /// The user has interrupted a command that ends with that.
    Cancelled,
    /// It has lost its connection, and the command continues.
    Gone,
}

/// What a command has to tell its user.
#[derive(Debug)]
pub struct Outcomes {
    pub operations: Vec<Arc<VolumeOperation>>,
    /// The notes of earlier operations on the same volumes that no command has printed.
    pub earlier_notes: Vec<String>,
}

impl Outcomes {
    /// Fails with the first failure.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let failure = self.operations.iter().find_map(|operation| operation.failure());
        failure.map_or(Ok(()), |failure| Err(failure.clone().into()))
    }
}

impl Control {
    /// Executes actions in order, also after one has failed, and returns their ended operations. If the same actions are under
    /// way, as after the loss of their command, it waits for those instead.
    pub async fn run_operations(
        &self,
        actions: Vec<VolumeAction>,
        client: OperationClient<'_>,
    ) -> Result<Outcomes, Error> {
        let view = self.linearizable_view().await?;
        let ids = match schedule::same_batch(&operations(&view), &actions) {
            Some(ids) => {
                (client.progress)(CutoverStep::new("", "this restore is under way already"));
                ids
            }
            None => self.submit(actions, client).await?,
        };
        let mut own = Vec::new();
        for id in &ids {
            let operation = self.wait_for_outcome(*id, client).await?;
            // The user may interrupt the command during a later operation, or while the replicas start.
            if let Some(last_note) = operation.notes.last() {
                let names = operation.action.volume_names().join(", ");
                (client.progress)(CutoverStep::new(&names, &format!("ended; {last_note}")));
            }
            own.push(operation);
        }
        let earlier = schedule::unreported(&operations(&self.view()), &own);
        if (client.state)() == ClientState::Waiting {
            // After an error, `drover why` shows them too.
            let _remain = self.mark_reported(own.iter().chain(&earlier)).await;
        }
        let notes = earlier.iter().flat_map(|operation| &operation.notes);
        let earlier_notes =
            notes.map(|note| format!("an earlier, interrupted command would have printed: {note}"));
        Ok(Outcomes { earlier_notes: earlier_notes.collect(), operations: own })
    }

    /// Waits for the earlier operations on the same volumes, and stores new ones.
    async fn submit(
        &self,
        actions: Vec<VolumeAction>,
        client: OperationClient<'_>,
    ) -> Result<Vec<VolumeOperationId>, Error> {
        let names = BTreeSet::from_iter(actions.iter().flat_map(VolumeAction::volume_names));
        let overlaps = |other: &VolumeAction| other.volume_names().iter().any(|name| names.contains(name));
        self.wait_for_operations(overlaps, client).await?;
        let first = VolumeOperationId::from_bits(rand::random::<u128>() >> 1);
        let ids = Vec::from_iter((first.bits()..).take(actions.len()).map(VolumeOperationId::from_bits));
        let batch = ids.iter().zip(actions).map(|(id, action)| VolumeOperation::new(*id, first, action));
        self.proposer().propose_in_parts(batch.map(|it| Change::Put(it.into())).collect()).await?;
        Ok(ids)
    }

    /// Waits for the operations with whose results a command has to plan.
    pub async fn wait_for_operations(
        &self,
        is_concerned: impl Fn(&VolumeAction) -> bool,
        client: OperationClient<'_>,
    ) -> Result<View, Error> {
        while (client.state)() != ClientState::Cancelled {
            let view = self.linearizable_view().await?;
            let all = operations(&view);
            let Some(earlier) = all.iter().find(|it| it.outcome.is_none() && is_concerned(&it.action)) else {
                return Ok(view);
            };
            let names = earlier.action.volume_names().join(", ");
            (client.progress)(CutoverStep::new(
                &names,
                "waiting for an earlier move or restore; see `drover why`",
            ));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(cancelled_error())
    }

    async fn wait_for_outcome(
        &self,
        id: VolumeOperationId,
        client: OperationClient<'_>,
    ) -> Result<Arc<VolumeOperation>, Error> {
        let (mut views, mut shown, mut had_leader_at) = (self.proposer.views(), None, Instant::now());
        loop {
            let operation = find_operation(&self.view(), id)?;
            if !operation.progress.action.is_empty() && shown.as_ref() != Some(&operation.progress) {
                (client.progress)(shown.insert(operation.progress.clone()).clone());
            }
            if operation.outcome.is_some() {
                return Ok(operation);
            }
            if (client.state)() == ClientState::Cancelled && !operation.is_cancelled {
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
            wait_for_change(&mut views).await;
        }
    }

    /// Cancels the last operation first, so that none begins after an earlier one has been cancelled.
    async fn cancel_batch(&self, batch: VolumeOperationId) -> Result<(), Error> {
        for operation in operations(&self.view()).iter().rev() {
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

    /// Commits the changes that `decide` returns together with those that it makes to an operation.
    async fn update_operation(
        &self,
        id: VolumeOperationId,
        mut decide: impl FnMut(&View, &mut VolumeOperation) -> Result<Vec<Change>, Error> + Send,
    ) -> Result<Arc<VolumeOperation>, Error> {
        let mut updated = None;
        let update = |view: &View| {
            let former = find_operation(view, id)?;
            let mut operation = VolumeOperation::clone(&former);
            let mut changes = decide(view, &mut operation)?;
            if operation != *former {
                changes.push(Change::Put(operation.clone().into()));
            }
            updated = Some(Arc::new(operation));
            Ok::<_, Error>(changes)
        };
        self.proposer().update(update).await?;
        Ok(updated.expect("an update is decided before it succeeds"))
    }

    async fn mark_reported(&self, ended: impl Iterator<Item = &Arc<VolumeOperation>>) -> Result<(), Error> {
        for operation in ended {
            let mark = |_: &View, operation: &mut VolumeOperation| {
                operation.outcome.iter_mut().for_each(|outcome| outcome.is_reported = true);
                Ok(Vec::new())
            };
            self.update_operation(operation.id, mark).await?;
        }
        Ok(())
    }

    async fn remove_expired_operations(&self) -> Result<(), Error> {
        let mut changes = Vec::new();
        for operation in schedule::expired(&operations(&self.view()), self.proposer.now()) {
            changes.push(Change::Delete(Key::VolumeOperation(operation.id), operation.meta.version));
        }
        if !changes.is_empty() && self.proposer.status().is_leader() {
            self.proposer().propose_in_parts(changes).await?;
        }
        Ok(())
    }
}

fn find_operation(view: &View, id: VolumeOperationId) -> Result<Arc<VolumeOperation>, Error> {
    view.volume_operation(id).cloned().ok_or_else(|| Error::not_found("volume operation", &id.to_string()))
}

/// Returns all operations. Those of a batch are in order.
fn operations(view: &View) -> Vec<Arc<VolumeOperation>> {
    view.volume_operations().cloned().collect()
}

/// Waits for the next view, or for [`POLL_INTERVAL`].
async fn wait_for_change(views: &mut watch::Receiver<View>) {
    tokio::select! {
        biased;
        Ok(()) = views.changed() => {}
        () = tokio::time::sleep(POLL_INTERVAL) => {}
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
