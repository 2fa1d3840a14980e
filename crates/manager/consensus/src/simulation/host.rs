//! A simulated host: its disk, and the process of a manager with the real replica, store and key store.

use std::path::Path;

use file_system::SimulatedFileSystem;
use identity::{KeyStore, UnlockKey};
use raft::eraftpb::{Entry, HardState, Message};

use super::history::{History, Writes};
use super::invariants::{AcknowledgedState, CheckResult};
use super::violation::Violation;
use crate::config::{Config, Start};
use crate::disk::encryption::KEY_FILES;
use crate::disk::store::Store;
use crate::disk::{Disk, Error};
use crate::error::StartError;
use crate::member::Peer;
use crate::replica::{Applied, CapturedState, LostProposal, Outbox, Replica, ReplicaError, Token};
use crate::snapshot::SnapshotMeta;
use crate::start;
use crate::state_machine::StateMachine;

const STATE_DIR: &str = "/swarm";
const LOG_DIR: &str = "/swarm/raft";
/// A second secret of the key store, beside the data key of the log.
const IDENTITY_FILE: &str = "/swarm/identity";
const IDENTITY: &[u8] = b"private key";

pub(super) struct Host {
    pub disk: SimulatedFileSystem,
    pub process: Option<Process>,
    pub acknowledged_state: AcknowledgedState,
    /// The number of starts. Events for a former process are dropped.
    pub starts: u64,
    pub is_full: bool,
    /// The time until which the process is paused.
    pub paused_until: u64,
    config: Config,
    /// The way in which it starts while it has no snapshot.
    first_start: Start,
    /// The unlock keys that the operator tries: the last that was set, and those of later attempts.
    unlock_keys: Vec<UnlockKey>,
}

pub(super) struct Process {
    pub replica: Replica<History>,
    pub store: Store,
    /// The commands for the next round, which is scheduled if there are any.
    pub queue: Vec<Command>,
    /// The latest published view.
    pub view: Writes,
    key_store: KeyStore,
}

pub(super) enum Command {
    Tick,
    Step(Box<Message>),
    Propose(Token, Vec<u8>),
    Read(Token),
    Add(u64),
    Remove(u64),
    SnapshotSent { to: u64, is_delivered: bool },
    SnapshotWritten { meta: SnapshotMeta, size_bytes: usize },
    SnapshotFailed,
}

pub(super) enum Output {
    Send(Box<Message>),
    Publish(Writes),
    Complete(Token, Result<Applied, LostProposal>),
    CompleteReads(Vec<Token>),
    WriteSnapshot(CapturedState),
}

/// The error of an operation of a host.
pub(super) enum Failure {
    /// An error that an injected fault can explain.
    Disk(String),
    Violation(Violation),
}

/// What happens while a write waits for space.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum DiskFullAction {
    SpaceIsFreed,
    ProcessIsStopped,
}

/// The token of membership changes, for which nobody waits.
pub(super) const NO_TOKEN: Token = 0;

pub(super) fn peer(id: u64) -> Peer {
    Peer { node_id: format!("node-{id}"), address: format!("host-{id}:2377") }
}

impl Host {
    pub fn new(id: u64, seed: u64, config: &Config, first_start: Start) -> Self {
        let disk = SimulatedFileSystem::new(seed);
        disk.install_dir(Path::new(STATE_DIR));
        let Peer { node_id, address } = peer(id);
        let host = Self {
            disk,
            process: None,
            acknowledged_state: AcknowledgedState::default(),
            starts: 0,
            is_full: false,
            paused_until: 0,
            config: Config { dir: LOG_DIR.into(), raft_id: id, node_id, address, ..config.clone() },
            first_start,
            unlock_keys: Vec::new(),
        };
        host.new_key_store().write(Path::new(IDENTITY_FILE), IDENTITY).expect("no fault is planned yet");
        host
    }

    /// Gives the host the log of a member of an existing group.
    pub fn install_log(&self, first: &SnapshotMeta) {
        let Config { dir, raft_id, segment_bytes, .. } = &self.config;
        Store::create(dir, &self.new_key_store(), *raft_id, *segment_bytes, Some((first, &[])))
            .expect("no fault is planned yet");
    }

    fn new_key_store(&self) -> KeyStore {
        KeyStore::new(self.disk.handle(), Path::new(STATE_DIR))
    }

    pub fn set_full(&mut self, is_full: bool) {
        self.is_full = is_full;
        self.disk.set_full(is_full);
    }

    /// Starts a process as the daemon does, and checks what it has restored.
    pub fn start(&mut self, seed: u64) -> Result<(), Failure> {
        self.starts += 1;
        let key_store =
            self.unlock().map_err(|error| Failure::Disk(format!("read the identity: {error}")))?;
        let config = Config { key_store: key_store.clone(), ..self.config.clone() };
        let has_joined =
            start::has_joined(key_store.file_system(), &config.dir).map_err(ReplicaError::from)?;
        let start = if has_joined { &Start::Resume } else { &self.first_start };
        let mut history = History::default();
        let (store, log) = start::open(&config, start, &mut history)?;
        self.acknowledged_state.check_restored(&log).map_err(Failure::Violation)?;
        let view = history.view();
        let replica = Replica::new(config, history, log, seed)?;
        self.process = Some(Process { replica, store, queue: Vec::new(), view, key_store });
        Ok(())
    }

    /// Ends the process in an orderly way, as after an error.
    pub fn stop(&mut self) {
        self.process = None;
        if self.disk.has_crashed() {
            self.disk.crash_process();
        }
    }

    fn unlock(&self) -> std::io::Result<KeyStore> {
        let key_store = self.new_key_store();
        for key in self.unlock_keys.iter().rev() {
            if key_store.is_locked()? {
                key_store.unlock(key)?;
            }
        }
        let is_intact = key_store.read(Path::new(IDENTITY_FILE))? == IDENTITY;
        if is_intact { Ok(key_store) } else { Err(std::io::ErrorKind::InvalidData.into()) }
    }

    /// Turns autolock on or off, or rotates its key. Each unlock key gets a new data key.
    pub fn set_unlock_key(&mut self, key: Option<UnlockKey>) -> Result<(), Failure> {
        let Some(process) = &mut self.process else { return Ok(()) };
        let mut files = vec![IDENTITY_FILE.into()];
        files.extend(KEY_FILES.map(|name| self.config.dir.join(name)));
        self.unlock_keys.extend(key.clone());
        let changed = process.key_store.set_unlock_key(&files, key.as_ref());
        changed.map_err(|error| Failure::Disk(format!("change the unlock key: {error}")))?;
        self.unlock_keys = key.into_iter().collect();
        // A manager continues after the errors of the first and the last step.
        if !self.unlock_keys.is_empty() && process.store.add_new_key().is_ok() {
            process.store.use_new_key().map_err(ReplicaError::from)?;
            let _continues = process.store.remove_former_key();
        }
        Ok(())
    }

    /// Handles all queued commands, and then processes their work at once.
    pub fn round(&mut self, while_full: DiskFullAction, outputs: &mut Vec<Output>) -> Result<(), Failure> {
        let Some(process) = &mut self.process else { return Ok(()) };
        for command in std::mem::take(&mut process.queue) {
            process.handle(command);
        }
        let mut disk = RetryingDisk { store: &mut process.store, disk: &self.disk, while_full };
        process.replica.process(&mut disk, &mut Effects { disk: &self.disk, outputs })?;
        if self.disk.has_crashed() {
            return Ok(());
        }
        self.acknowledged_state
            .check_round(process.replica.applied(), process.replica.membership())
            .map_err(Failure::Violation)
    }

    /// Checks that no nonce was used twice.
    pub fn check_files(&self) -> CheckResult {
        super::invariants::check_nonces(&self.disk.files())
    }
}

impl Process {
    /// Refused requests need no answer: the clients of the simulation do not wait.
    fn handle(&mut self, command: Command) {
        let replica = &mut self.replica;
        match command {
            Command::Tick => {
                replica.tick();
                if !self.store.has_room() {
                    replica.transfer_leadership_if_possible();
                }
            }
            Command::Step(message) => replica.step(*message),
            Command::Propose(token, entry) => {
                if self.store.has_room() {
                    let _ = replica.propose(vec![(token, entry)]);
                }
            }
            Command::Read(token) => replica.read(token),
            Command::Add(id) => drop(replica.add(NO_TOKEN, id, peer(id))),
            Command::Remove(id) => {
                if replica.remove(NO_TOKEN, id).is_err() {
                    let _ = replica.transfer_leadership(None);
                }
            }
            Command::SnapshotSent { to, is_delivered } => replica.snapshot_sent(to, is_delivered),
            Command::SnapshotWritten { meta, size_bytes } => {
                replica.snapshot_written(meta, size_bytes, &mut self.store)
            }
            Command::SnapshotFailed => replica.snapshot_failed(),
        }
    }
}

impl From<ReplicaError> for Failure {
    fn from(error: ReplicaError) -> Self {
        match error {
            ReplicaError::Disk(Error::Io { action, path, source }) => {
                Self::Disk(format!("{action} {}: {source}", path.display()))
            }
            ReplicaError::Disk(Error::Full { .. }) => Self::Disk(error.to_string()),
            other => Self::Violation(Violation::Replica(other.to_string())),
        }
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Disk(error) => ReplicaError::from(error).into(),
            other => Self::Violation(Violation::Replica(other.to_string())),
        }
    }
}

/// A store whose writes are repeated on a full disk, as those of a running manager are.
struct RetryingDisk<'a> {
    store: &'a mut Store,
    disk: &'a SimulatedFileSystem,
    while_full: DiskFullAction,
}

impl RetryingDisk<'_> {
    fn retry(&mut self, mut write: impl FnMut(&mut Store) -> Result<(), Error>) -> Result<(), Error> {
        for attempt in 0..3 {
            match write(self.store) {
                Err(Error::Full { .. }) => {}
                done => return done,
            }
            if attempt == 1 && self.while_full == DiskFullAction::SpaceIsFreed {
                self.disk.set_full(false);
            }
        }
        write(self.store)
    }
}

impl Disk for RetryingDisk<'_> {
    fn append(&mut self, hard: &HardState, entries: &[Entry]) -> Result<(), Error> {
        self.retry(|store| store.append(hard, entries))
    }

    fn install(&mut self, hard: &HardState, meta: &SnapshotMeta, state: &[u8]) -> Result<(), Error> {
        self.retry(|store| store.install(hard, meta, state))
    }

    fn compact(&mut self, index: u64, snapshot: u64, old: u64) {
        self.store.compact(index, snapshot, old);
    }
}

/// Collects the output of a round up to a crash. Code that ignores errors goes on after it, which a process would not.
struct Effects<'a> {
    disk: &'a SimulatedFileSystem,
    outputs: &'a mut Vec<Output>,
}

impl Effects<'_> {
    fn push(&mut self, output: Output) {
        if !self.disk.has_crashed() {
            self.outputs.push(output);
        }
    }
}

impl Outbox<Writes> for Effects<'_> {
    fn send(&mut self, message: Message) {
        self.push(Output::Send(Box::new(message)));
    }

    fn publish(&mut self, view: Writes) {
        self.push(Output::Publish(view));
    }

    fn complete(&mut self, token: Token, result: Result<Applied, LostProposal>) {
        self.push(Output::Complete(token, result));
    }

    fn complete_reads(&mut self, tokens: Vec<Token>) {
        self.push(Output::CompleteReads(tokens));
    }

    fn write_snapshot(&mut self, capture: CapturedState) {
        self.push(Output::WriteSnapshot(capture));
    }
}
