//! Volume operations: the moves and restores that users have requested, and how far each has come.

use std::collections::BTreeMap;

use crate::{Adoption, Meta, NodeId, Replicas, Timestamp, VolumeId, VolumeOperationId};

/// A move, or a part of a restore. Its command waits for the outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeOperation {
    pub id: VolumeOperationId,
    pub meta: Meta,
    /// The id of the first operation of its command. The operations of a command run in the order of their ids.
    pub batch: VolumeOperationId,
    /// Written by: its command. The controller adds the volumes that start empty.
    pub action: VolumeAction,
    /// Written by: its command.
    pub is_cancelled: bool,
    /// Written by: the controller, like the following fields.
    pub attempt: Option<CutoverAttempt>,
    pub progress: CutoverStep,
    /// Where the former data is, and what the user still has to do.
    pub notes: Vec<String>,
    pub outcome: Option<OperationOutcome>,
}

impl VolumeOperation {
    /// Creates an operation that has not begun.
    pub fn new(id: VolumeOperationId, batch: VolumeOperationId, action: VolumeAction) -> Self {
        let (meta, is_cancelled, attempt, progress, notes, outcome) = Default::default();
        Self { id, meta, batch, action, is_cancelled, attempt, progress, notes, outcome }
    }

    /// Returns `true` if the replicas can still return to their former data.
    pub fn is_reversible(&self) -> bool {
        let phase = self.attempt.as_ref().map(|attempt| attempt.phase);
        matches!(phase, None | Some(AttemptPhase::Preparing | AttemptPhase::Loading))
    }

    /// Returns its failure, if it has ended with one.
    pub fn failure(&self) -> Option<&OperationFailure> {
        self.outcome.as_ref()?.failure.as_ref()
    }
}

/// What an operation does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VolumeAction {
    /// Moves a copy, and the other volumes of its replicas.
    Move {
        name: String,
        source: NodeId,
        target: NodeId,
    },
    Restore(VolumeRestore),
    /// Restores the images of a saved cluster state.
    RestoreImages {
        backup: String,
    },
    /// Creates services of a removed stack from a saved cluster state, unless an earlier operation of its command has
    /// failed: those that load dumps with their dependencies, or all if none is named.
    RestoreStack {
        backup: String,
        name: String,
        dump_services: Vec<String>,
    },
    /// Removes the nodes of a restored cluster whose labels and data are on new ones.
    RemoveReplacedNodes,
}

impl VolumeAction {
    /// Returns the volumes and host directories that the user has named.
    pub fn volume_names(&self) -> Vec<&str> {
        match self {
            Self::Move { name, .. } => vec![name],
            Self::Restore(restore) => restore.volumes.iter().map(|volume| volume.name.as_str()).collect(),
            Self::RestoreImages { .. } | Self::RestoreStack { .. } | Self::RemoveReplacedNodes => Vec::new(),
        }
    }
}

/// The restore of volumes that go to one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VolumeRestore {
    pub kind: RestoreKind,
    /// The id of the backup.
    pub backup: String,
    /// The time of which the backup or the standby has the data, from format 7 on.
    pub saved_at: Option<Timestamp>,
    pub volumes: Vec<RestoredVolume>,
    /// The name of the node on which they were saved.
    pub host: String,
    /// The destination, by name or id; if empty, it is chosen.
    pub node: String,
}

impl VolumeRestore {
    /// Returns `true` if its copies come from host paths of the destination.
    pub fn is_adoption(&self) -> bool {
        self.volumes.iter().any(|volume| volume.adoption.is_some())
    }

    /// Returns `true` if its copies are those of a standby. No other revert has a time of its own.
    pub fn is_takeover(&self) -> bool {
        self.kind == RestoreKind::Revert && self.saved_at.is_some()
    }
}

/// The copies that a restore may replace.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RestoreKind {
    /// The bound ones.
    #[default]
    Replace,
    /// Only those that are lost, or whose node is down.
    ReplaceUnavailable,
    /// None: the volume gets a name that no other has.
    Create,
    /// The bound ones, by former copies of the destination instead of a backup.
    Revert,
}

/// A volume or host directory in a restore.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RestoredVolume {
    pub name: String,
    /// Its name in the backup, or that of the former copy. Empty if it starts empty.
    pub source: String,
    pub replicas: Replicas,
    /// The service in whose task a dump is loaded.
    pub dump_service: Option<String>,
    /// Present if it is copied from a host path instead of a backup.
    pub adoption: Option<Adoption>,
}

/// One attempt of a move or a restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CutoverAttempt {
    /// The id of its [records](crate::Cutover) in the bindings.
    pub id: VolumeId,
    pub phase: AttemptPhase,
    pub destination: NodeId,
    /// The ids of the new copies, by the names of their volumes.
    pub new_ids: BTreeMap<String, VolumeId>,
    /// The copies that a move removes at its end, and that a restore keeps.
    pub replaced: Vec<ReplacedCopy>,
}

/// The phase of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AttemptPhase {
    /// The new copies are created, and the replicas are stopped.
    Preparing,
    /// Host directories are renamed, and the replicas are then bound to the new copies.
    Switching,
    /// The replicas run on the new copies, into which dumps are loaded.
    Loading,
    /// The replicas use the new copies. The replaced ones are renamed or removed.
    Committed,
}

/// A copy that a new one replaces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplacedCopy {
    pub name: String,
    pub node: NodeId,
    /// A host directory has no id. It gets the one of [`replaced_id`](crate::replaced_id).
    pub id: VolumeId,
    /// The generation with which a move has copied it.
    pub generation: String,
    /// Whether replicas have used it.
    pub was_bound: bool,
}

/// The current step of a move or a restore.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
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

/// The end of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OperationOutcome {
    pub ended_at: Timestamp,
    pub failure: Option<OperationFailure>,
    /// Whether a user has got it. Written by: its command, or a later one that prints it.
    pub is_reported: bool,
}

/// The reason why an operation has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OperationFailure {
    pub kind: FailureKind,
    pub message: String,
}

/// The kind of a failure, which the API converts into a status code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    Refused,
    NotFound,
    /// A node or the log did not answer.
    Unavailable,
}
