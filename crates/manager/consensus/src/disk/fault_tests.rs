//! Tests of the storage with a failure of each single operation, followed by a power loss.

use std::io::ErrorKind;
use std::path::Path;
use std::time::{Duration, SystemTime};

use file_system::{Failure, Operation, SimulatedFileSystem, Trigger, Unsynced};
use identity::{KeyStore, NodeIdentity, RootCa, SigningRequest, Subject, Tls, VALIDITY_DEFAULT};
use raft::eraftpb::{Entry, HardState};

use crate::disk::encryption::DataKey;
use crate::disk::file::Directory;
use crate::disk::store::{Opened, Store};
use crate::disk::{Disk, Error, numbered_files, segment, snapshot_file, wal};
use crate::log::{Log, Position};
use crate::member::{Membership, Peer};
use crate::snapshot::SnapshotMeta;
use crate::{Config, ProposeError, Raft, Start, StateMachine, StopReason};

const DIR: &str = "/raft";
const SEGMENT: usize = 4096;
const ENTRIES: u64 = 28;

fn meta(index: u64) -> SnapshotMeta {
    let peer = Peer { node_id: "n".into(), address: "a:1".into() };
    SnapshotMeta { position: Position { index, term: 1 }, membership: Membership::alone(1, peer) }
}

fn content(index: u64) -> Vec<u8> {
    vec![index as u8; 700]
}

fn hard(commit: u64) -> HardState {
    HardState { term: 1, commit, ..HardState::default() }
}

fn key_store(disk: &SimulatedFileSystem) -> KeyStore {
    KeyStore::new(disk.handle(), Path::new("/"))
}

fn open(disk: &SimulatedFileSystem) -> Result<Opened, Error> {
    Store::open(Path::new(DIR), &key_store(disk), 1, SEGMENT)
}

/// Returns a disk with the directory of a new cluster.
fn created(seed: u64) -> SimulatedFileSystem {
    let disk = SimulatedFileSystem::new(seed);
    Store::create(Path::new(DIR), &key_store(&disk), 1, SEGMENT, Some((&meta(1), b"state"))).unwrap();
    disk
}

/// Writes like a manager, and restarts after each permanent error.
struct Writer<'a> {
    disk: &'a SimulatedFileSystem,
    opened: Option<Opened>,
    /// The index of the last acknowledged entry.
    acknowledged: u64,
    failures: usize,
}

impl Writer<'_> {
    fn store(&mut self) -> &mut Store {
        while self.opened.is_none() {
            self.opened = match open(self.disk) {
                Ok(opened) => {
                    self.check(&opened.log);
                    self.acknowledged = opened.log.last().index;
                    Some(opened)
                }
                Err(error) => self.failed(&error),
            };
        }
        &mut self.opened.as_mut().unwrap().store
    }

    fn failed(&mut self, error: &Error) -> Option<Opened> {
        self.failures += 1;
        assert!(self.failures < 3, "one failed step fails for ever: {error}");
        None
    }

    /// Repeats a write until it succeeds. A full disk is retried; any other error causes a restart.
    fn retry(&mut self, mut write: impl FnMut(&mut Store, u64) -> Result<u64, Error>) {
        loop {
            self.store();
            let next = self.acknowledged + 1;
            match write(self.store(), next) {
                Ok(last) => return self.acknowledged = last,
                Err(Error::Full { .. }) => {}
                Err(error) => self.opened = self.failed(&error),
            }
        }
    }

    fn check(&self, log: &Log) {
        assert!(log.last().index >= self.acknowledged, "{} of {}", log.last().index, self.acknowledged);
        for entry in log.after(log.base().index) {
            assert_eq!(entry.data, content(entry.index), "entry {}", entry.index);
        }
    }

    fn append(&mut self) {
        self.retry(|store, index| {
            let entry = Entry { index, term: 1, data: content(index).into(), ..Entry::default() };
            store.append(&hard(index - 1), &[entry]).map(|()| index)
        });
    }

    /// Replaces the data key, and continues after the errors after which a manager does.
    fn replace_key(&mut self) {
        if self.store().add_new_key().is_ok() {
            self.retry(|store, next| store.use_new_key().map(|()| next - 1));
            let _continues = self.store().remove_former_key();
        }
    }

    fn run(&mut self) {
        while self.acknowledged < ENTRIES {
            self.append();
            let last = self.acknowledged;
            if last.is_multiple_of(8)
                && self.store().snapshot_store().write_snapshot(&meta(last), b"state").is_ok()
            {
                self.store().compact(last - 3, last, 0);
            }
            if last == 10 || last == 25 {
                self.replace_key();
            }
            if last == 13 {
                self.retry(|store, index| {
                    store.install(&hard(index + 4), &meta(index + 4), b"state").map(|()| index + 4)
                });
            }
        }
    }
}

/// Returns `true` if the fault was triggered.
fn survives(step: usize, failure: Failure, unsynced: Unsynced) -> bool {
    let disk = created(step as u64);
    disk.fail_at(Trigger::after(step), failure);
    let mut writer = Writer { disk: &disk, opened: None, acknowledged: 1, failures: 0 };

    writer.run();
    let has_failed = !disk.is_failure_pending();
    disk.cancel_faults();
    disk.power_loss_with(unsynced);

    let opened =
        open(&disk).unwrap_or_else(|error| panic!("step {step}, {failure:?}, {unsynced:?}: {error}"));
    writer.check(&opened.log);
    has_failed
}

/// Injects a fault into every single operation, before or after its effect, followed by a power failure.
#[test]
fn acknowledged_writes_survive_any_failed_step_and_a_power_loss() {
    for kind in [ErrorKind::Other, ErrorKind::StorageFull] {
        for is_after_effect in [false, true] {
            for unsynced in [Unsynced::Dropped, Unsynced::Kept] {
                let failure = Failure { kind, is_after_effect };
                let steps = (0..).take_while(|step| survives(*step, failure, unsynced)).count();
                assert!(steps > 100, "{steps} steps");
            }
        }
    }
}

fn append(store: &mut Store, index: u64) -> Result<(), Error> {
    store.append(
        &hard(index - 1),
        &[Entry { index, term: 1, data: content(index).into(), ..Entry::default() }],
    )
}

/// Returns a store with a snapshot and several segments.
fn with_entries(disk: &SimulatedFileSystem) -> Store {
    let mut store = open(disk).unwrap().store;
    (2..=12).try_for_each(|index| append(&mut store, index)).unwrap();
    store.snapshot_store().write_snapshot(&meta(4), b"state").unwrap();
    store
}

fn replace_key(store: &mut Store) -> Result<(), Error> {
    store.add_new_key()?;
    store.use_new_key()?;
    store.remove_former_key()
}

/// Returns the number of segments and snapshots that a data key decrypts, and that of all.
fn count_decrypted(disk: &SimulatedFileSystem, key: &DataKey) -> (usize, usize) {
    let dir = Directory::new(&disk.handle(), Path::new(DIR));
    let mut results = Vec::new();
    for (_, path) in numbered_files::numbered(&dir, wal::PREFIX).unwrap() {
        results.push(segment::read(&dir.read(&path).unwrap(), key).is_ok());
    }
    for (_, path) in snapshot_file::list(&dir).unwrap() {
        results.push(snapshot_file::read(&dir, &path, key).is_ok());
    }
    (results.iter().filter(|is_decrypted| **is_decrypted).count(), results.len())
}

fn stored_key(disk: &SimulatedFileSystem) -> DataKey {
    DataKey::open(&Directory::new(&disk.handle(), Path::new(DIR)), &key_store(disk), true).unwrap()
}

#[test]
fn former_data_key_decrypts_no_file_after_its_replacement() {
    let disk = created(0);
    let mut store = with_entries(&disk);
    let (former, snapshots) = (stored_key(&disk), store.snapshot_store());
    assert_eq!(count_decrypted(&disk, &former), (6, 6));

    replace_key(&mut store).unwrap();
    append(&mut store, 13).unwrap();
    snapshots.write_snapshot(&meta(13), b"later").unwrap();

    assert_eq!(count_decrypted(&disk, &former), (0, 8));
    assert_eq!(count_decrypted(&disk, &stored_key(&disk)), (8, 8));
    assert!(!stored_key(&disk).has_former(), "earlier releases read a single key");
}

#[test]
fn power_loss_at_any_step_of_a_key_replacement_leaves_one_key_for_all_files() {
    for step in 0.. {
        let disk = created(step as u64);
        let mut store = with_entries(&disk);

        disk.crash_after(step);
        let is_complete = replace_key(&mut store).is_ok();
        drop(store);
        disk.cancel_faults();
        disk.power_loss();

        let Opened { log, state, store: _ } = open(&disk).unwrap_or_else(|error| panic!("{step}: {error}"));
        assert_eq!((log.last().index, state.unwrap()), (12, b"state".to_vec()), "{step}");
        let key = stored_key(&disk);
        let (decrypted, all) = count_decrypted(&disk, &key);
        assert!(!key.has_former() && decrypted == all, "{step}");
        if is_complete {
            return assert!(step > 40, "{step} steps");
        }
    }
}

#[test]
fn log_opens_after_a_crash_between_a_snapshot_and_the_committed_entries_that_came_with_it() {
    let disk = created(0);
    open(&disk).unwrap().store.install(&hard(13), &meta(9), b"state").unwrap();

    let log = open(&disk).unwrap().log;

    assert_eq!((log.last().index, log.hard_state.commit), (9, 9));
}

#[test]
fn new_directory_survives_a_power_loss() {
    let disk = created(0);

    disk.power_loss_with(Unsynced::Dropped);

    assert_eq!(open(&disk).unwrap().state.unwrap(), b"state");
}

#[test]
fn power_loss_during_compaction_leaves_no_gap_between_segments() {
    for seed in 0..40 {
        let disk = created(seed);
        let mut store = open(&disk).unwrap().store;
        (2..=20).try_for_each(|index| append(&mut store, index)).unwrap();
        store.snapshot_store().write_snapshot(&meta(20), b"state").unwrap();

        disk.crash_after(seed as usize % 10);
        store.compact(20, 20, 0);
        disk.power_loss();

        assert_eq!(open(&disk).unwrap().log.last().index, 20);
    }
}

#[test]
fn power_loss_after_interrupted_starts_leaves_no_gap_between_segments() {
    for seed in 0..40 {
        let disk = created(seed);

        for _ in 0..2 {
            disk.crash_process();
            disk.crash_at(Trigger {
                skip: seed as usize % 2,
                path: Some(DIR.into()),
                operation: Some(Operation::SyncDirectory),
            });
            drop(open(&disk));
        }
        disk.power_loss();

        assert_eq!(open(&disk).unwrap().state.unwrap(), b"state");
    }
}

struct Writes(Vec<Vec<u8>>);

impl StateMachine for Writes {
    type View = Vec<Vec<u8>>;
    type RestoreError = std::convert::Infallible;

    fn apply(&mut self, _index: u64, entry: &[u8]) -> Vec<u8> {
        self.0.push(entry.to_vec());
        Vec::new()
    }

    fn view(&self) -> Self::View {
        self.0.clone()
    }

    fn snapshot(&self) -> Box<dyn FnOnce() -> Vec<u8> + Send> {
        Box::new(Vec::new)
    }

    fn restore(&mut self, _data: &[u8]) -> Result<(), Self::RestoreError> {
        Ok(())
    }
}

fn tls() -> Tls {
    let now = SystemTime::now();
    let root = RootCa::generate(now).unwrap();
    let request = SigningRequest::generate().unwrap();
    let subject = Subject { node_id: "n", role: identity::Role::Manager, cluster_id: "c" };
    let certificate = root.issue(&request.request_pem, subject, VALIDITY_DEFAULT, now).unwrap();
    Tls::new(NodeIdentity::from_pem(&certificate, &request.key_pem, root.certificate_pem()).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_write_stops_the_leader_with_its_error_and_allows_a_restart() {
    let disk = SimulatedFileSystem::new(0);
    let config = Config {
        dir: DIR.into(),
        key_store: key_store(&disk),
        raft_id: 1,
        node_id: "n".into(),
        address: "127.0.0.1:1".into(),
        segment_bytes: SEGMENT,
        ..Config::default()
    };
    let tls = tls();
    let raft = Raft::start(config.clone(), Writes(Vec::new()), Start::Bootstrap, tls.clone()).await.unwrap();
    raft.propose(b"first".to_vec()).await.unwrap();

    // If the failed operation belongs to preallocating the next segment, it is retried.
    let mut acknowledged = vec![b"first".to_vec()];
    let fail_next_write = || disk.fail_at(Trigger::on(Operation::Write), Failure::IO_ERROR);
    fail_next_write();
    let refused = loop {
        let entry = format!("entry {}", acknowledged.len()).into_bytes();
        match raft.propose(entry.clone()).await {
            Ok(_) => {
                acknowledged.push(entry);
                fail_next_write();
            }
            Err(ProposeError::DiskFull) => tokio::time::sleep(Duration::from_millis(10)).await,
            Err(refused) => break refused,
        }
    };

    let StopReason::Failed(reason) = raft.stopped().await else { panic!("{refused}") };
    assert!(reason.contains("write /raft/log"), "{reason}");
    let status = raft.status().borrow().clone();
    assert!(!status.is_leader() && status.leader.is_none());
    let restarted = Raft::start(config, Writes(Vec::new()), Start::Resume, tls).await.unwrap();
    restarted.propose(b"last".to_vec()).await.unwrap();
    let view = restarted.read_index().await.unwrap();
    assert!(view.starts_with(&acknowledged), "{view:?}");
}
