//! Conversion of volume operations.

use model::{
    AttemptPhase, CutoverAttempt, CutoverStep, FailureKind, OperationFailure, OperationOutcome, ReplacedCopy,
    RestoreKind, RestoredVolume, Timestamp, VolumeAction, VolumeOperation, VolumeRestore,
};

use super::volume::{convert_replicas, replicas_to_messages};
use crate::field::{convert_list, convert_required, to_messages};
use crate::pb::volume_operation::Action;
use crate::{Error, pb};

messages! {
    ReplacedCopy { name, node, id, generation, was_bound }
}

impl From<&VolumeOperation> for pb::VolumeOperation {
    fn from(operation: &VolumeOperation) -> Self {
        let VolumeOperation { id, meta, batch, action, is_cancelled, attempt, progress, notes, outcome } =
            operation.clone();
        let CutoverStep { subject, action: step, done_bytes, total_bytes } = progress;
        Self {
            id: Some(id.into()),
            meta: Some((&meta).into()),
            batch: Some(batch.into()),
            action: Some(action.into()),
            is_cancelled,
            attempt: attempt.map(Into::into),
            progress: Some(pb::CutoverStep { subject, action: step, done_bytes, total_bytes }),
            notes,
            outcome: outcome.map(Into::into),
        }
    }
}

impl TryFrom<pb::VolumeOperation> for VolumeOperation {
    type Error = Error;

    fn try_from(operation: pb::VolumeOperation) -> Result<Self, Error> {
        let pb::VolumeOperation { id, meta, batch, action, is_cancelled, attempt, progress, notes, outcome } =
            operation;
        let pb::CutoverStep { subject, action: step, done_bytes, total_bytes } = progress.unwrap_or_default();
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            batch: convert_required(batch, "batch")?,
            action: convert_required(action, "action")?,
            is_cancelled,
            attempt: attempt.map(TryInto::try_into).transpose()?,
            progress: CutoverStep { subject, action: step, done_bytes, total_bytes },
            notes,
            outcome: outcome.map(Into::into),
        })
    }
}

impl From<VolumeAction> for Action {
    fn from(action: VolumeAction) -> Self {
        match action {
            VolumeAction::Move { name, source, target } => Self::MoveVolume(pb::VolumeMove {
                name,
                source: Some(source.into()),
                target: Some(target.into()),
            }),
            VolumeAction::Restore(restore) => Self::Restore(restore.into()),
            VolumeAction::RestoreImages { backup } => Self::RestoreImages(backup),
            VolumeAction::RestoreStack { backup, name, dump_services } => {
                Self::RestoreStack(pb::StackRestore { backup, name, dump_services })
            }
            VolumeAction::RemoveReplacedNodes => Self::RemoveReplacedNodes(true),
        }
    }
}

impl TryFrom<Action> for VolumeAction {
    type Error = Error;

    fn try_from(action: Action) -> Result<Self, Error> {
        Ok(match action {
            Action::MoveVolume(pb::VolumeMove { name, source, target }) => Self::Move {
                name,
                source: convert_required(source, "source")?,
                target: convert_required(target, "target")?,
            },
            Action::Restore(restore) => Self::Restore(restore.into()),
            Action::RestoreImages(backup) => Self::RestoreImages { backup },
            Action::RestoreStack(pb::StackRestore { backup, name, dump_services }) => {
                Self::RestoreStack { backup, name, dump_services }
            }
            Action::RemoveReplacedNodes(_) => Self::RemoveReplacedNodes,
        })
    }
}

impl From<VolumeRestore> for pb::VolumeRestore {
    fn from(VolumeRestore { kind, backup, saved_at, volumes, host, node }: VolumeRestore) -> Self {
        let kind = match kind {
            RestoreKind::Replace => pb::RestoreKind::Replace,
            RestoreKind::ReplaceUnavailable => pb::RestoreKind::ReplaceUnavailable,
            RestoreKind::Create => pb::RestoreKind::Create,
            RestoreKind::Revert => pb::RestoreKind::Revert,
        };
        let convert =
            |RestoredVolume { name, source, replicas, dump_service, adoption }| pb::RestoredVolume {
                adoption: adoption.map(Into::into),
                name,
                source,
                replicas: replicas_to_messages(&replicas),
                dump_service,
            };
        let saved_at = saved_at.map(|time| time.0);
        Self {
            kind: kind.into(),
            backup,
            saved_at,
            volumes: volumes.into_iter().map(convert).collect(),
            host,
            node,
        }
    }
}

impl From<pb::VolumeRestore> for VolumeRestore {
    fn from(restore: pb::VolumeRestore) -> Self {
        let kind = match restore.kind() {
            pb::RestoreKind::Replace => RestoreKind::Replace,
            pb::RestoreKind::ReplaceUnavailable => RestoreKind::ReplaceUnavailable,
            pb::RestoreKind::Create => RestoreKind::Create,
            pb::RestoreKind::Revert => RestoreKind::Revert,
        };
        let pb::VolumeRestore { kind: _, backup, saved_at, volumes, host, node } = restore;
        let convert =
            |pb::RestoredVolume { name, source, replicas, dump_service, adoption }| RestoredVolume {
                adoption: adoption.map(Into::into),
                name,
                source,
                replicas: convert_replicas(replicas),
                dump_service,
            };
        let saved_at = saved_at.map(Timestamp);
        Self { kind, backup, saved_at, volumes: volumes.into_iter().map(convert).collect(), host, node }
    }
}

impl From<CutoverAttempt> for pb::CutoverAttempt {
    fn from(CutoverAttempt { id, phase, destination, new_ids, replaced }: CutoverAttempt) -> Self {
        let phase = match phase {
            AttemptPhase::Preparing => pb::AttemptPhase::Preparing,
            AttemptPhase::Switching => pb::AttemptPhase::Switching,
            AttemptPhase::Loading => pb::AttemptPhase::Loading,
            AttemptPhase::Committed => pb::AttemptPhase::Committed,
        };
        Self {
            id: Some(id.into()),
            phase: phase.into(),
            destination: Some(destination.into()),
            new_ids: new_ids.into_iter().map(|(name, id)| (name, id.into())).collect(),
            replaced: to_messages(&replaced),
        }
    }
}

impl TryFrom<pb::CutoverAttempt> for CutoverAttempt {
    type Error = Error;

    fn try_from(attempt: pb::CutoverAttempt) -> Result<Self, Error> {
        let phase = match attempt.phase() {
            pb::AttemptPhase::Preparing => AttemptPhase::Preparing,
            pb::AttemptPhase::Switching => AttemptPhase::Switching,
            pb::AttemptPhase::Loading => AttemptPhase::Loading,
            pb::AttemptPhase::Committed => AttemptPhase::Committed,
        };
        let pb::CutoverAttempt { id, phase: _, destination, new_ids, replaced } = attempt;
        Ok(Self {
            id: convert_required(id, "attempt.id")?,
            phase,
            destination: convert_required(destination, "attempt.destination")?,
            new_ids: new_ids.into_iter().map(|(name, id)| (name, id.into())).collect(),
            replaced: convert_list(replaced, "replaced")?,
        })
    }
}

impl From<OperationOutcome> for pb::OperationOutcome {
    fn from(OperationOutcome { ended_at, failure, is_reported }: OperationOutcome) -> Self {
        let kind = match failure.as_ref().map(|failure| failure.kind) {
            None | Some(FailureKind::Refused) => pb::FailureKind::Refused,
            Some(FailureKind::NotFound) => pb::FailureKind::NotFound,
            Some(FailureKind::Unavailable) => pb::FailureKind::Unavailable,
        };
        Self {
            ended_at: ended_at.0,
            error: failure.map(|failure| failure.message),
            kind: kind.into(),
            is_reported,
        }
    }
}

impl From<pb::OperationOutcome> for OperationOutcome {
    fn from(outcome: pb::OperationOutcome) -> Self {
        let kind = match outcome.kind() {
            pb::FailureKind::Refused => FailureKind::Refused,
            pb::FailureKind::NotFound => FailureKind::NotFound,
            pb::FailureKind::Unavailable => FailureKind::Unavailable,
        };
        let pb::OperationOutcome { ended_at, error, kind: _, is_reported } = outcome;
        Self {
            ended_at: Timestamp(ended_at),
            is_reported,
            failure: error.map(|message| OperationFailure { kind, message }),
        }
    }
}
