//! `volume move`, `volume restore` and `volume revert`: each submits an operation, and waits for it and for its replicas.

use model::{CutoverStep, VolumeAction, VolumeOperation, VolumeRestore};
use safety::node_name;
use store::View;

use super::{AwaitedReplicas, move_plan};
use crate::{ClientState, Control, Error, ErrorKind, OperationClient, find};

/// The arguments of [`Control::move_volume`]. Nodes are given by name or id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveRequest {
    pub name: String,
    pub node: String,
    /// The source; if empty, the node with the bound copy or the only one.
    pub from: String,
}

/// The result of a restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    /// The name of the destination.
    pub node: String,
    /// Where the former data is, and what the user still has to do.
    pub notes: Vec<String>,
    /// The users of the new copies, which may not run yet.
    pub replicas: AwaitedReplicas,
}

impl Restored {
    /// Returns the result of an operation that has succeeded, if it has restored volumes.
    pub fn of(view: &View, operation: &VolumeOperation) -> Option<Self> {
        let attempt = operation.attempt.as_ref()?;
        let replicas = AwaitedReplicas::of_copies(view, attempt.new_ids.keys(), attempt.destination);
        Some(Self { node: node_name(view, attempt.destination), notes: operation.notes.clone(), replicas })
    }
}

impl Control {
    /// Moves a volume and the other volumes of its replicas, which are stopped for the last differences only. Returns the
    /// replicas that ran before.
    pub async fn move_volume(
        &self,
        request: &MoveRequest,
        client: OperationClient<'_>,
    ) -> Result<AwaitedReplicas, Error> {
        self.move_volume_with_fallbacks(request, &[], client).await
    }

    /// Does the same, and tries further destinations as long as the move is refused before it has copied a volume.
    pub async fn move_volume_with_fallbacks(
        &self,
        request: &MoveRequest,
        fallbacks: &[String],
        client: OperationClient<'_>,
    ) -> Result<AwaitedReplicas, Error> {
        let MoveRequest { name, node, from } = request;
        let (mut node, mut fallbacks) = (node, fallbacks.iter());
        loop {
            let before =
                self.wait_for_operations(|it| it.volume_names().contains(&name.as_str()), client).await?;
            let target = find::node(&before, node)?.id;
            let source = move_plan::find_source(&before, name, from, target)?;
            let action = VolumeAction::Move { name: name.clone(), source, target };
            let outcomes = self.run_operations(vec![action], client).await?;
            let Err(error) = outcomes.check() else {
                return Ok(AwaitedReplicas::moved(&before, &self.view(), target));
            };
            let is_refused = error.kind == ErrorKind::FailedPrecondition
                && source != target
                && outcomes.operations.iter().all(|it| it.attempt.is_none() && !it.is_cancelled);
            let may_continue = is_refused && (client.state)() == ClientState::Waiting;
            let Some(next) = fallbacks.next().filter(|_| may_continue) else { return Err(error) };
            let next_name = find::node(&before, next)?.name();
            (client.progress)(CutoverStep::new(name, &format!("{error}; trying node {next_name}")));
            node = next;
        }
    }

    /// Gives replicas the content of a backup or their former copies, and keeps the copies that they leave.
    pub async fn restore_volumes(
        &self,
        request: VolumeRestore,
        client: OperationClient<'_>,
    ) -> Result<Restored, Error> {
        let outcomes = self.run_operations(vec![VolumeAction::Restore(request)], client).await?;
        outcomes.check()?;
        let restored = Restored::of(&self.view(), &outcomes.operations[0]);
        let mut restored = restored.expect("a restore succeeds in an attempt");
        restored.notes.extend(outcomes.earlier_notes);
        Ok(restored)
    }
}
