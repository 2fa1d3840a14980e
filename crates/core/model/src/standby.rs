//! Standbys: copies of bound volumes that follow them on another node.

use std::collections::BTreeMap;

use crate::{Meta, NodeId, StandbyId, Timestamp, VolumeId};

/// Set if volumes have standbys where neither their service nor the cluster has a label for that.
pub const STANDBYS_BY_DEFAULT: bool = false;

/// The copy, on another node, of the bound volumes of a node that share replicas. Only that other node knows its age.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standby {
    pub id: StandbyId,
    pub meta: Meta,
    /// The node with the bound volumes.
    pub source: NodeId,
    /// The node with the copies.
    pub node: NodeId,
    /// The copies, by the names of their volumes.
    pub volumes: BTreeMap<String, StandbyCopy>,
    /// The end of its first round; `None` while that runs.
    pub completed_at: Option<Timestamp>,
    /// Set if it no longer follows the source. It stays until its replacement is complete.
    pub is_diverged: bool,
    /// Written when it begins, ends or changes its text, and not for each round.
    pub failure: Option<StandbyFailure>,
}

/// One volume of a standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StandbyCopy {
    /// The id of the bound copy that it follows.
    pub source_id: VolumeId,
    /// The id of the volume that its promotion creates.
    pub id: VolumeId,
}

/// The reason for which the rounds of a standby fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StandbyFailure {
    pub since: Timestamp,
    pub message: String,
}
