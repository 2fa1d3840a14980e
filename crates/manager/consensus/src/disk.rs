//! Durable storage: the write-ahead log, snapshots, and their encryption.

pub(crate) mod archive;
pub(crate) mod encryption;
mod error;
#[cfg(test)]
mod fault_tests;
pub(crate) mod file;
mod key_replacement;
pub(crate) mod numbered_files;
pub(crate) mod repair;
pub(crate) mod segment;
pub(crate) mod snapshot_file;
mod spare;
pub(crate) mod store;
pub(crate) mod wal;

use raft::eraftpb::{Entry, HardState};

use crate::snapshot::SnapshotMeta;

pub use error::Error;

/// The durable storage of a [`Replica`](crate::replica::Replica). Each call returns once the data is on disk.
pub(crate) trait Disk {
    /// Appends entries and the hard state atomically: after a crash, either all or nothing is there.
    fn append(&mut self, hard: &HardState, entries: &[Entry]) -> Result<(), Error>;

    /// Writes a snapshot from the leader and restarts the log after it.
    fn install(&mut self, hard: &HardState, meta: &SnapshotMeta, envelope: &[u8]) -> Result<(), Error>;

    /// Allows removing entries up to `index`, and snapshots older than the one at `snapshot` except for the
    /// latest `old` of them.
    fn compact(&mut self, index: u64, snapshot: u64, old: u64);
}
