//! The workload that restores the two volumes of a running replica, while users interrupt it and daemons are killed.
//!
//! After each restore, the replica runs on both former copies or on both complete new ones, and no former write is gone. A
//! restore that has lost its command or its leader still ends, with an outcome that says which of the two is the case.

use std::time::Duration;

use control::{BackupSource, ClientState, CutoverProgress, Error, NewCopy, OperationClient};
use model::{RestoredVolume, TaskId, VolumeId, VolumeRestore};
use rand::Rng;
use rand::seq::IteratorRandom;
use store::View;

use super::copies::{VolumeCopy, Write};
use super::node_calls::call;
use super::workload::{CLIENT, create, service_spec};
use super::{Volumes, with};
use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::fake_runtime::delay;
use crate::host::Crash;
use crate::{clock, history};

/// The volume to which the replica writes. A restore takes writes back, so it has no history.
pub(super) const TABLES: &str = "tables";
const NAMES: [&str; 2] = [TABLES, "uploads"];
const SERVICE: &str = "shop";
const ROUNDS: u32 = 9;
const LIMIT: Duration = Duration::from_secs(90);
/// The time in which a command has submitted its restore.
const SUBMISSION_TIME: Duration = Duration::from_millis(500);

/// The backups, in each of which a volume has one write. That write is the id of the backup.
pub struct Backups;

#[tonic::async_trait]
impl BackupSource for Backups {
    async fn create(&self, copy: NewCopy<'_>, name: &str, _: CutoverProgress<'_>) -> Result<(), Error> {
        let writes = if copy.volume.dump_service.is_some() { Vec::new() } else { vec![write_of(copy)] };
        delay(400).await;
        call(copy.node, |volumes, host| {
            volumes.host(host).insert(name, VolumeCopy { id: copy.id, writes });
            Ok(())
        })
        .await
    }

    async fn load(&self, copy: NewCopy<'_>, _: TaskId, _: CutoverProgress<'_>) -> Result<(), Error> {
        let name = &copy.volume.name;
        delay(800).await;
        call(copy.node, |volumes, host| {
            let copies = volumes.host(host);
            let found = copies.get(name).filter(|found| found.id == copy.id);
            let found = found.ok_or_else(|| Error::not_found("volume", name))?;
            assert!(!found.writes.contains(&write_of(copy)), "a dump is loaded twice into volume {name}");
            copies.append(name, &[write_of(copy)]);
            Ok(())
        })
        .await
    }

    async fn restore_images(&self, backup: &str, _: CutoverProgress<'_>) -> Result<(), Error> {
        Err(Error::not_found("images of backup", backup))
    }

    async fn read_state(&self, backup: &str) -> Result<View, Error> {
        Err(Error::not_found("state of backup", backup))
    }
}

fn write_of(copy: NewCopy<'_>) -> Write {
    copy.backup.parse().expect("the id of a backup is its write")
}

/// What happens to a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    None,
    /// The user presses Ctrl-C.
    Cancellation,
    /// The command ends without a word, and then the leader or another daemon is killed.
    Crash,
}

/// Returns the longest time in which the replica has run again after a fault.
pub fn run(cluster: &mut Cluster) -> Duration {
    let spec = service_spec(&format!("{SERVICE} x1 volume={}", NAMES.join(" volume=")));
    cluster.on_manager(|control| create(control, spec));
    let (mut former, mut longest, mut restored_count) = (settle(cluster), Duration::ZERO, 0);
    let faults = [Fault::None, Fault::Crash, Fault::Cancellation].into_iter().cycle();
    for (round, fault) in (0..ROUNDS).zip(faults) {
        let (write, pause) = (with(Volumes::next_write), cluster.millis(0..1500));
        let request = request(cluster, write, round % 2 == 1);
        start_restore(cluster, request, fault, pause);
        cluster.run_for(SUBMISSION_TIME + pause);
        if fault == Fault::Crash {
            let leader = cluster.leader().map(|(host, _)| host).filter(|_| cluster.rng.random_ratio(2, 3));
            let host = leader.or_else(|| cluster.choose(|_| true)).expect("there are hosts");
            let downtime = cluster.millis(10..1000);
            cluster.crash(host, Crash::Process, downtime);
        }
        let failed_at = clock::now();
        let present = settle(cluster);
        longest = longest.max(clock::now() - failed_at);
        let is_restored = present.iter().all(|copy| copy.writes.contains(&write));
        let is_undone = present.iter().zip(&former).all(|(new, old)| new.id == old.id);
        assert!(is_restored != is_undone, "the restore of {write} has turned {former:?} into {present:?}");
        for copy in &former {
            let is_kept = find(copy.id).is_some_and(|kept| kept.writes.starts_with(&copy.writes));
            assert!(is_kept, "a restore has deleted {copy:?}");
        }
        if fault == Fault::Crash {
            check_outcome(write, is_restored);
        }
        restored_count += u32::from(is_restored);
        former = present;
    }
    assert!(restored_count > 0, "no restore has succeeded");
    longest
}

/// Checks that the log has the true outcome, and that only the lost responses of nodes have prevented a success.
fn check_outcome(write: Write, is_restored: bool) {
    let view = history::with(|history| history.latest_view());
    let is_own =
        |action: &_| matches!(action, model::VolumeAction::Restore(it) if it.backup == write.to_string());
    let Some(operation) = view.volume_operations().find(|operation| is_own(&operation.action)) else {
        return assert!(is_restored, "the restore of {write} has vanished before its command got an outcome");
    };
    let failure = operation.failure();
    assert_eq!(failure.is_none(), is_restored, "the restore of {write} has the failure {failure:?}");
    let is_excused = failure.is_none_or(|failure| failure.message.contains("does not respond"));
    assert!(is_excused, "the restore of {write} has not survived a crash: {failure:?}");
}

fn request(cluster: &mut Cluster, write: Write, has_dump: bool) -> VolumeRestore {
    let view = history::with(|history| history.latest_view());
    let node = view.node_ids().choose(&mut cluster.rng).expect("a cluster has a node");
    let volumes = NAMES.map(|name| RestoredVolume {
        name: name.to_owned(),
        source: name.to_owned(),
        replicas: [(SERVICE.to_owned(), [1].into())].into(),
        dump_service: (has_dump && name == TABLES).then(|| SERVICE.to_owned()),
        adoption: None,
    });
    VolumeRestore {
        backup: write.to_string(),
        volumes: volumes.into(),
        node: node.to_string(),
        ..Default::default()
    }
}

fn start_restore(cluster: &mut Cluster, request: VolumeRestore, fault: Fault, pause: Duration) {
    cluster.on_manager(|control| async move {
        let start = tokio::time::Instant::now();
        let has_cancelled = || fault == Fault::Cancellation && start.elapsed() > pause;
        let state = || if has_cancelled() { ClientState::Cancelled } else { ClientState::Waiting };
        let client = OperationClient { state: &state, ..CLIENT };
        let limit = if fault == Fault::Crash { SUBMISSION_TIME } else { LIMIT };
        let result = tokio::time::timeout(limit, control.restore_volumes(request, client)).await;
        tracing::info!(?fault, ?result, "simulation: volume restore");
    });
}

/// Waits until the replica runs without a cutover, and returns its copies.
fn settle(cluster: &mut Cluster) -> Vec<VolumeCopy> {
    let mut copies = Vec::new();
    cluster.run_until(LIMIT, |cluster| {
        let view = history::with(|history| history.latest_view());
        let bindings = view.volume_bindings().filter(|binding| binding.cutover.is_none());
        copies =
            bindings.flat_map(|it| it.copies.values()).filter_map(|copy| find(copy.state.id()?)).collect();
        require!(copies.len() == NAMES.len(), "only {copies:?} are bound without a cutover");
        convergence::check(cluster)
    });
    copies
}

fn find(id: VolumeId) -> Option<VolumeCopy> {
    with(|volumes| volumes.hosts.values().find_map(|copies| copies.find(id)).cloned())
}
