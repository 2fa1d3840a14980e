//! Starting: opens a directory and restores the state machine and the log from it.

use std::path::Path;
use std::sync::Arc;

use file_system::FileSystem;
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, EntryType};

use crate::config::{Config, Start};
use crate::disk::file::Directory;
use crate::disk::repair::repair;
use crate::disk::store::{Opened, Store};
use crate::disk::wal::Wal;
use crate::disk::{Disk, snapshot_file};
use crate::error::StartError;
use crate::log::{Log, Position};
use crate::member::{Membership, Peer};
use crate::replica::{ReplicaError, apply_entry};
use crate::snapshot::SnapshotMeta;
use crate::state_machine::StateMachine;

/// The position at which the log of every cluster starts. It is after a first snapshot, so that each joining
/// manager receives one.
const FIRST: Position = Position { index: 1, term: 1 };

/// Opens the directory as `start` requires and restores the newest snapshot into the state machine.
pub(crate) fn open<S: StateMachine>(
    config: &Config,
    start: &Start,
    state_machine: &mut S,
) -> Result<(Store, Log), StartError> {
    check(config)?;
    match start {
        Start::Bootstrap => bootstrap(config, FIRST, &state_machine.snapshot()())?,
        Start::Restore(state) => {
            bootstrap(config, Position { index: state.index, ..FIRST }, &state.snapshot)?
        }
        Start::Join { .. } => {
            if !has_log(config)? {
                Store::create(&config.dir, &config.key_store, config.raft_id, config.segment_bytes, None)?;
            }
        }
        Start::Resume => {}
        Start::ForceNewCluster => {
            repair(&config.dir, &config.key_store, config.raft_id, config.segment_bytes)?;
        }
    }
    let Opened { mut store, mut log, state } =
        Store::open(&config.dir, &config.key_store, config.raft_id, config.segment_bytes)?;
    if let Some(state) = &state {
        restore(state_machine, &log, state)?;
    }
    match start {
        Start::Bootstrap | Start::Restore(_) | Start::Join { .. } => {}
        Start::Resume => check_joined(config, &log)?,
        Start::ForceNewCluster => {
            check_joined(config, &log)?;
            log = force_new_cluster(config, state_machine, &mut store, &log)?;
        }
    }
    Ok((store, log))
}

/// Creates the log of a group whose only member is this manager, with a first snapshot.
fn bootstrap(config: &Config, position: Position, state: &[u8]) -> Result<(), StartError> {
    let own_peer = Peer { node_id: config.node_id.clone(), address: config.address.clone() };
    let meta = SnapshotMeta { position, membership: Membership::alone(config.raft_id, own_peer) };
    let first = Some((&meta, state));
    Ok(Store::create(&config.dir, &config.key_store, config.raft_id, config.segment_bytes, first)?)
}

fn check(config: &Config) -> Result<(), StartError> {
    let refuse = |reason: &str| Err(StartError::Config(reason.to_owned()));
    if config.raft_id == 0 {
        return refuse("the raft id must not be zero");
    }
    if config.node_id.is_empty() || config.address.is_empty() {
        return refuse("a manager needs a node id and an address");
    }
    if config.heartbeat_ticks == 0 || config.election_ticks <= config.heartbeat_ticks {
        return refuse(
            "the election timeout must be longer than the heartbeat interval, which must be one tick at least",
        );
    }
    if config.election_ticks_max <= config.election_ticks {
        return refuse("the maximum of the election timeout must be above its minimum");
    }
    Ok(())
}

/// Returns `true` if a directory holds the log of a manager that finished joining, so that it can resume.
pub fn has_joined(file_system: &Arc<dyn FileSystem>, dir: &Path) -> Result<bool, crate::DiskError> {
    let dir = Directory::new(file_system, dir);
    Ok(dir.exists(&dir.path)? && !snapshot_file::list(&dir)?.is_empty())
}

fn has_log(config: &Config) -> Result<bool, StartError> {
    let dir = Directory::new(config.key_store.file_system(), &config.dir);
    Ok(dir.exists(&dir.path)? && Wal::exists(&dir)?)
}

fn check_joined(config: &Config, log: &Log) -> Result<(), StartError> {
    if log.snapshot.is_some() {
        return Ok(());
    }
    let reason = format!(
        "{} belongs to a manager that never finished joining: join the cluster again",
        config.dir.display()
    );
    Err(StartError::Config(reason))
}

fn restore<S: StateMachine>(state_machine: &mut S, log: &Log, state: &[u8]) -> Result<(), ReplicaError> {
    let index = log.snapshot.as_ref().map_or(0, |meta| meta.position.index);
    state_machine.restore(state).map_err(|error| ReplicaError::Restore { index, reason: error.to_string() })
}

/// Applies all entries of the log and makes this manager the only member. Any entry that was acknowledged by
/// a quorum with this manager is in its log, whether it knows of the commit or not.
fn force_new_cluster<S: StateMachine>(
    config: &Config,
    state_machine: &mut S,
    store: &mut Store,
    log: &Log,
) -> Result<Log, StartError> {
    let snapshot = log.snapshot.as_ref();
    let mut membership = snapshot.map(|meta| meta.membership.clone()).unwrap_or_default();
    for entry in log.after(snapshot.map_or(0, |meta| meta.position.index)) {
        match entry.entry_type {
            EntryType::EntryNormal if entry.data.is_empty() => {}
            EntryType::EntryNormal => drop(apply_entry(state_machine, entry)?),
            EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => {
                let mut change = ConfChange::default();
                if change.merge_from_bytes(&entry.data).is_ok() {
                    membership.record(&change);
                }
            }
        }
    }
    let own_peer = Peer { node_id: config.node_id.clone(), address: config.address.clone() };
    let mut sole_membership = Membership::alone(config.raft_id, own_peer);
    let position = log.last();
    let others = membership.peers.into_keys().filter(|raft_id| *raft_id != config.raft_id);
    sole_membership.removed = membership.removed;
    sole_membership.force_removed = membership.force_removed;
    for raft_id in others {
        sole_membership.removed.insert(raft_id);
        sole_membership.force_removed.insert(raft_id, position);
    }
    let mut hard = log.hard_state.clone();
    hard.term += 1;
    hard.vote = 0;
    hard.commit = position.index;
    let meta = SnapshotMeta { position, membership: sole_membership };
    store.install(&hard, &meta, &state_machine.snapshot()())?;
    tracing::warn!(
        entries = position.index,
        dropped = meta.membership.removed.len(),
        "this manager is now the only one; all others must join again"
    );
    let mut log = Log::new(position);
    log.hard_state = hard;
    log.conf_state = meta.membership.conf_state.clone();
    log.snapshot = Some(meta);
    Ok(log)
}
