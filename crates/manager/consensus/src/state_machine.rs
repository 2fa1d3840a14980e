//! The interface between the log and the replicated state.

use format_version::NewerFormat;

/// A deterministic state machine that the log drives.
pub trait StateMachine: Send + 'static {
    /// An immutable snapshot of the state that is cheap to clone.
    type View: Clone + Send + Sync + 'static;
    /// The reason why a snapshot cannot be decoded.
    type RestoreError: std::error::Error;

    /// Returns an error if an entry requires a later release. The manager then stops before that entry: others apply
    /// it, so that skipping it would make their states differ.
    fn check(&self, _entry: &[u8]) -> Result<(), NewerFormat> {
        Ok(())
    }

    /// Returns `true` if an entry is part of a removal, which may free disk space. It may use the reserve of a full log.
    fn is_removal(_entry: &[u8]) -> bool {
        false
    }

    /// Applies one entry and returns the outcome for its proposer. The same entries in the same order must
    /// give the same state and outcomes on every manager.
    fn apply(&mut self, index: u64, entry: &[u8]) -> Vec<u8>;

    /// Returns a view of the current state.
    fn view(&self) -> Self::View;

    /// Captures the state cheaply. The returned function encodes it on another thread.
    fn snapshot(&self) -> Box<dyn FnOnce() -> Vec<u8> + Send>;

    /// Replaces the state with an encoded snapshot.
    fn restore(&mut self, data: &[u8]) -> Result<(), Self::RestoreError>;

    /// Returns the snapshot settings if the replicated state has them. Otherwise those of
    /// [`Config`](crate::Config) apply.
    fn snapshot_policy(&self) -> Option<SnapshotPolicy> {
        None
    }
}

/// Settings for snapshots and log compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// The number of entries applied since the last snapshot that triggers the next one.
    pub snapshot_every: u64,
    /// The number of entries that compaction leaves before a snapshot, so that a slow follower needs no
    /// snapshot.
    pub keep_for_slow_followers: u64,
    /// The number of snapshots that are kept in addition to the latest.
    pub old_snapshots: u64,
}
