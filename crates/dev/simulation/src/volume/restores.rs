//! The workload that restores the two volumes of a running replica, while commands and daemons are killed.
//!
//! After each restore, the replica runs on both former copies or on both complete new ones, and no former write is gone.

use std::time::Duration;

use control::{BackupContent, Error, VolumeBackup, VolumeRestore};
use model::{NodeId, TaskId, VolumeId};
use rand::Rng;
use rand::seq::IteratorRandom;

use super::copies::{VolumeCopy, Write};
use super::node_calls::{NodeCalls, call};
use super::workload::{create, service_spec};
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
const ROUNDS: u32 = 8;
const LIMIT: Duration = Duration::from_secs(90);
/// The time in which a restore ends without a fault.
const RESTORE_TIME: Duration = Duration::from_secs(5);

/// A backup in which each volume has one write.
#[derive(Debug, Clone, Copy)]
struct Backup {
    write: Write,
    /// The volume that is saved as a dump.
    dump: Option<&'static str>,
}

#[tonic::async_trait]
impl BackupContent for Backup {
    async fn create(&self, name: &str, node: NodeId, id: VolumeId, new_name: &str) -> Result<(), Error> {
        let writes = if self.dump == Some(name) { Vec::new() } else { vec![self.write] };
        call(node, |volumes, host| {
            volumes.host(host).insert(new_name, VolumeCopy { id, writes });
            Ok(())
        })
        .await
    }

    async fn load(&self, name: &str, node: NodeId, id: VolumeId, _task: TaskId) -> Result<(), Error> {
        delay(800).await;
        call(node, |volumes, host| {
            let copies = volumes.host(host);
            copies.get(name).filter(|copy| copy.id == id).ok_or_else(|| Error::not_found("volume", name))?;
            copies.append(name, &[self.write]);
            Ok(())
        })
        .await
    }
}

/// Returns the longest time in which the replica has run again after the end of a command.
pub fn run(cluster: &mut Cluster) -> Duration {
    let spec = service_spec(&format!("{SERVICE} x1 volume={}", NAMES.join(" volume=")));
    cluster.on_manager(|control| create(control, spec));
    let (mut former, mut longest, mut restored_count) = (settle(cluster), Duration::ZERO, 0);
    for round in 0..ROUNDS {
        let backup = Backup { write: with(Volumes::next_write), dump: (round % 4 >= 2).then_some(TABLES) };
        let time_limit = if round % 2 == 1 { cluster.millis(0..1500) } else { RESTORE_TIME };
        start_restore(cluster, backup, time_limit);
        cluster.run_for(time_limit / 2);
        if round % 2 == 1 && cluster.rng.random_ratio(1, 2) {
            let (host, downtime) =
                (cluster.choose(|_| true).expect("there are hosts"), cluster.millis(10..1000));
            cluster.crash(host, Crash::Process, downtime);
        }
        // The last proposal of the command may still be in flight.
        cluster.run_for(time_limit / 2 + Duration::from_secs(1));
        let ended_at = clock::now();
        let present = settle(cluster);
        longest = longest.max(clock::now() - ended_at);
        let is_restored = present.iter().all(|copy| copy.writes.contains(&backup.write));
        let is_undone = present.iter().zip(&former).all(|(new, old)| new.id == old.id);
        assert!(is_restored != is_undone, "the restore of {backup:?} has turned {former:?} into {present:?}");
        for copy in &former {
            let is_kept = find(copy.id).is_some_and(|kept| kept.writes.starts_with(&copy.writes));
            assert!(is_kept, "a restore has deleted {copy:?}");
        }
        restored_count += u32::from(is_restored);
        former = present;
    }
    assert!(restored_count > 0, "no restore has succeeded");
    longest
}

fn start_restore(cluster: &mut Cluster, backup: Backup, time_limit: Duration) {
    let view = history::with(|history| history.latest_view());
    let node = view.node_ids().choose(&mut cluster.rng).expect("a cluster has a node");
    let volumes = NAMES.map(|name| VolumeBackup {
        name: name.to_owned(),
        replicas: [(SERVICE.to_owned(), [1].into())].into(),
        dump_service: (backup.dump == Some(name)).then(|| SERVICE.to_owned()),
    });
    let request = VolumeRestore { volumes: volumes.into(), host: String::new(), node: node.to_string() };
    cluster.on_manager(|control| async move {
        let result =
            tokio::time::timeout(time_limit, control.restore_volumes(&NodeCalls, &backup, &request, &|_| {}))
                .await;
        tracing::info!(?request, ?result, "simulation: volume restore");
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
