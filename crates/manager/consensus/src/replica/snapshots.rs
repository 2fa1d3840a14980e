//! Snapshots: taking them, compacting the log, and installing those of the leader.

use raft::eraftpb::Snapshot;

use super::{CapturedState, LostProposal, Outbox, Replica, ReplicaError};
use crate::config::Config;
use crate::disk::Disk;
use crate::log::Position;
use crate::snapshot::SnapshotMeta;
use crate::state_machine::{SnapshotPolicy, StateMachine};

/// The number of ticks before writing a snapshot is retried.
const RETRY_TICKS: u64 = 50;

impl<S: StateMachine> Replica<S> {
    pub(super) fn take_snapshot_if_due(&mut self, outbox: &mut impl Outbox<S::View>) {
        let log = self.node.store();
        let before = log.snapshot.as_ref().map_or(0, |meta| meta.position.index);
        // With a fixed size, the cost of snapshots per entry would grow with the state.
        let log_bytes_max = self.config.snapshot_log_bytes.max(self.snapshot_bytes);
        let is_long = self.applied.index - before >= self.snapshot_policy().snapshot_every
            || log.bytes() >= log_bytes_max && self.applied.index > before;
        let is_due = is_long || log.snapshot_requested.get();
        if !is_due
            || self.is_writing_snapshot
            || self.applied.index == 0
            || self.ticks < self.next_snapshot_tick
        {
            return;
        }
        log.snapshot_requested.set(false);
        self.is_writing_snapshot = true;
        let meta = SnapshotMeta { position: self.applied, membership: self.membership.clone() };
        outbox.write_snapshot(CapturedState { meta, encode: self.state_machine.snapshot() });
    }

    /// Records a snapshot that was written and compacts the log, except for the entries that slow followers
    /// may need.
    pub fn snapshot_written<D: Disk>(&mut self, meta: SnapshotMeta, size_bytes: usize, disk: &mut D) {
        self.is_writing_snapshot = false;
        let index = meta.position.index;
        let policy = self.snapshot_policy();
        let log = self.node.mut_store();
        if log.snapshot.as_ref().is_some_and(|newer| newer.position.index > index) {
            return;
        }
        log.snapshot = Some(meta);
        self.snapshot_bytes = size_bytes;
        log.compact(index.saturating_sub(policy.keep_for_slow_followers));
        if log.bytes() >= self.config.snapshot_log_bytes {
            log.compact(index);
        }
        disk.compact(log.base().index, index, policy.old_snapshots);
    }

    fn snapshot_policy(&self) -> SnapshotPolicy {
        let Config { snapshot_every, keep_for_slow_followers, .. } = self.config;
        self.state_machine.snapshot_policy().unwrap_or(SnapshotPolicy {
            snapshot_every,
            keep_for_slow_followers,
            old_snapshots: 0,
        })
    }

    /// Records that a snapshot could not be written.
    pub fn snapshot_failed(&mut self) {
        self.is_writing_snapshot = false;
        self.next_snapshot_tick = self.ticks + RETRY_TICKS;
    }

    /// Reports to raft whether a snapshot was delivered.
    pub fn snapshot_sent(&mut self, raft_id: u64, is_delivered: bool) {
        let status = if is_delivered { raft::SnapshotStatus::Finish } else { raft::SnapshotStatus::Failure };
        self.node.report_snapshot(raft_id, status);
    }

    /// Replaces the state and the log with a snapshot from the leader.
    pub(super) fn install<D: Disk>(
        &mut self,
        snapshot: &Snapshot,
        disk: &mut D,
        outbox: &mut impl Outbox<S::View>,
    ) -> Result<(), ReplicaError> {
        let metadata = snapshot.get_metadata();
        let refused = |reason: String| ReplicaError::Restore { index: metadata.index, reason };
        let (meta, state) = SnapshotMeta::decode_with_state(&snapshot.data)
            .ok_or_else(|| refused("its metadata is malformed".into()))?;
        if meta.position != (Position { index: metadata.index, term: metadata.term }) {
            return Err(refused("its metadata belongs to another snapshot".into()));
        }
        self.state_machine.restore(state).map_err(|error| refused(error.to_string()))?;
        self.hard_state.commit = self.hard_state.commit.max(metadata.index);
        disk.install(&self.hard_state, &meta, state)?;
        self.persisted_hard_state = self.hard_state.clone();
        self.applied = meta.position;
        self.snapshot_bytes = state.len();
        self.membership = meta.membership.clone();
        let old = self.snapshot_policy().old_snapshots;
        let log = self.node.mut_store();
        log.reset(meta.position);
        disk.compact(meta.position.index, meta.position.index, old);
        log.snapshot = Some(meta);
        let remaining = self.pending.split_off(&(self.applied.index + 1));
        let completed = std::mem::replace(&mut self.pending, remaining);
        self.completed
            .extend(completed.into_values().map(|waiter| (waiter.token, Err(LostProposal::Unknown))));
        self.publish(outbox);
        Ok(())
    }
}
