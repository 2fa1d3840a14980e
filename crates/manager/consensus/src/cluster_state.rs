//! The cluster's state as the replicated state machine.

use format_version::NewerFormat;
use store::{Conflict, View};

use crate::log_clock::LogClock;
use crate::state_machine::{SnapshotPolicy, StateMachine};

/// The size of the state up to which the configured snapshot interval applies. It grows in proportion from there, because
/// a snapshot writes every object: the cost per entry would otherwise grow with the state.
const OBJECTS_PER_SNAPSHOT_INTERVAL: usize = 10_000;

/// The cluster's state on one manager.
#[derive(Debug, Clone, Default)]
pub struct ClusterState {
    view: View,
    clock: LogClock,
}

impl ClusterState {
    /// Returns the clock that sees the time of each entry.
    pub fn clock(&self) -> LogClock {
        self.clock.clone()
    }
}

impl StateMachine for ClusterState {
    type View = View;
    type RestoreError = wire::Error;

    fn check(&self, entry: &[u8]) -> Result<(), NewerFormat> {
        wire::entry::check_format(entry)
    }

    /// The leader plans all services in one entry, so that one such change is enough.
    fn is_removal(entry: &[u8]) -> bool {
        wire::entry::has_removal(entry)
    }

    fn apply(&mut self, index: u64, entry: &[u8]) -> Vec<u8> {
        let outcome = match wire::entry::decode(entry, &self.view) {
            Ok(entry) => {
                self.clock.observe(entry.at);
                self.view.apply(index, entry.at, entry.changes).map(|()| index)
            }
            // A concurrent write has deleted it, and the proposer decides again.
            Err(wire::Error::MissingRevision(id)) => Err(Conflict::Missing(id.into())),
            Err(error) => {
                // The entry is invalid in the format version that it states, so that every manager rejects it.
                tracing::error!(index, %error, "an invalid log entry is rejected");
                self.view.advance_to(index);
                return wire::outcome::encode_rejection(&error);
            }
        };
        if outcome.is_err() {
            self.view.advance_to(index);
        }
        wire::outcome::encode(&outcome)
    }

    fn view(&self) -> View {
        self.view.clone()
    }

    fn snapshot(&self) -> Box<dyn FnOnce() -> Vec<u8> + Send> {
        let view = self.view.clone();
        Box::new(move || wire::snapshot::encode(&view))
    }

    fn restore(&mut self, data: &[u8]) -> Result<(), Self::RestoreError> {
        self.view = wire::snapshot::decode(data)?;
        let latest = self.view.objects().map(|object| object.meta().updated_at).max();
        self.clock.observe(latest.unwrap_or_default());
        Ok(())
    }

    fn snapshot_policy(&self) -> Option<SnapshotPolicy> {
        let raft = &self.view.cluster()?.spec.raft;
        let scale = (self.view.object_count() / OBJECTS_PER_SNAPSHOT_INTERVAL).max(1) as u64;
        Some(SnapshotPolicy {
            snapshot_every: raft.snapshot_interval.saturating_mul(scale),
            keep_for_slow_followers: raft.entries_for_slow_followers,
            old_snapshots: raft.keep_old_snapshots,
        })
    }
}
