//! The faults of hosts that have volumes in use.

use std::time::Duration;

use model::{NodeId, Role};
use rand::Rng;
use rand::seq::IndexedRandom;
use store::View;

use super::with;
use super::workload::{FENCING_TIMEOUT, SHARED_FILE_SYSTEM, STOP_GRACE_PERIOD};
use crate::cluster::Cluster;
use crate::faults::{self, NODE_DOWN_AFTER};
use crate::host::{Crash, HostId};
use crate::{history, network, operator};

/// The time after which a fenced task on a lost node has been replaced.
const FENCED_REPLACEMENT_AFTER: Duration =
    NODE_DOWN_AFTER.saturating_add(FENCING_TIMEOUT).saturating_add(STOP_GRACE_PERIOD).saturating_add(MARGIN);
/// The margin of the scheduler, and the time of an election.
const MARGIN: Duration = Duration::from_secs(8);

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// One of the faults of any host.
    General,
    /// The daemon is dead until its node is down, while its containers keep running.
    DaemonLoss,
    /// The host is paused until its node is down.
    Freeze,
    /// The host is isolated until its node is down.
    Isolation,
    /// The host of the fenced task is isolated until that is replaced.
    FencedIsolation,
    /// The host restarts without a volume, or with an empty one in its place.
    VolumeLoss,
    /// A worker leaves the cluster, and joins it again as a new node.
    Rejoin,
    /// The host restarts, and the disk of a volume is mounted only after its daemon has started.
    LateDisk,
    /// A worker is removed by force. Its host may then join again.
    ForcedRemoval,
}

/// The faults, with their relative frequencies.
const FAULTS: [(Fault, u32); 9] = [
    (Fault::General, 8),
    (Fault::DaemonLoss, 2),
    (Fault::Freeze, 1),
    (Fault::Isolation, 1),
    (Fault::FencedIsolation, 2),
    (Fault::VolumeLoss, 1),
    (Fault::Rejoin, 1),
    (Fault::LateDisk, 1),
    (Fault::ForcedRemoval, 1),
];

/// Injects a random fault into a host on which a container has a volume, or else into any.
pub fn inject(cluster: &mut Cluster) {
    let has_user = |id| with(|volumes| volumes.host(id).users.values().any(|user| user.is_running));
    let Some(id) = cluster.choose(|host| has_user(host.id)) else { return faults::inject(cluster) };
    let (fault, _) =
        *FAULTS.choose_weighted(&mut cluster.rng, |(_, weight)| *weight).expect("there are faults");
    tracing::info!(host = %id, ?fault, "simulation: fault");
    let outage = NODE_DOWN_AFTER + cluster.millis(0..500);
    match fault {
        Fault::General => faults::inject_into(cluster, id),
        Fault::DaemonLoss => cluster.crash(id, Crash::Process, outage),
        Fault::Freeze => faults::pause(cluster, id, outage),
        Fault::Isolation => isolate(cluster, id, outage),
        Fault::FencedIsolation => {
            let fenced = cluster.choose(|host| has_fenced_task(host.id));
            fenced.into_iter().for_each(|id| isolate(cluster, id, FENCED_REPLACEMENT_AFTER));
        }
        Fault::VolumeLoss => lose_volume(cluster, id),
        Fault::Rejoin if worker_node(cluster, id).is_some() => rejoin(cluster, id),
        Fault::Rejoin => {}
        Fault::LateDisk => mount_late(cluster, id),
        Fault::ForcedRemoval => remove_by_force(cluster, id),
    }
}

fn has_fenced_task(id: HostId) -> bool {
    with(|volumes| volumes.host(id).users_of(SHARED_FILE_SYSTEM).any(|(_, user)| user.is_running))
}

fn isolate(cluster: &mut Cluster, id: HostId, duration: Duration) {
    faults::partition(cluster, |from, to| from == id || to == id);
    cluster.run_for(duration);
    network::with(|network| network.heal());
}

fn lose_volume(cluster: &mut Cluster, id: HostId) {
    let view = history::with(|history| history.latest_view());
    let names =
        with(|volumes| Vec::from_iter(volumes.host(id).users.values().map(|user| user.volume.clone())));
    let Some(name) = names.into_iter().find(|name| is_identified(&view, name)) else { return };
    let (downtime, is_replaced) = (cluster.millis(10..1000), cluster.rng.random());
    cluster.crash(id, Crash::PowerLoss, downtime);
    with(|volumes| {
        volumes.host(id).lose(&name);
        if is_replaced {
            volumes.host(id).create(&name);
        }
        volumes.damaged.insert(name);
    });
}

/// Returns `true` if the binding and its tasks have the ids of the copies. Before that, nothing can notice a loss.
fn is_identified(view: &View, name: &str) -> bool {
    let tasks = view.tasks().filter(|task| !task.status.state.is_terminal());
    let mut mounts = tasks.flat_map(|task| &task.volumes).filter(|volume| volume.name == name);
    view.volume_binding(name)
        .is_some_and(|binding| binding.copies.values().all(|copy| copy.state.id().is_some()))
        && mounts.all(|volume| volume.id.is_some())
}

fn mount_late(cluster: &mut Cluster, id: HostId) {
    let view = history::with(|history| history.latest_view());
    let Some(node) = cluster.host(id).node() else { return };
    let names =
        with(|volumes| Vec::from_iter(volumes.host(id).users.values().map(|user| user.volume.clone())));
    let is_bound = |name: &str| view.volume_binding(name).is_some_and(|it| it.copies.contains_key(&node));
    let Some(name) = names.into_iter().find(|name| is_bound(name) && is_identified(&view, name)) else {
        return;
    };
    let (downtime, delay) = (cluster.millis(10..1000), cluster.millis(0..3000));
    cluster.crash(id, Crash::PowerLoss, downtime);
    with(|volumes| volumes.host(id).unmount_disk(&name));
    cluster.run_for(downtime + delay);
    with(|volumes| volumes.host(id).mount_disks());
    cluster.host(id).wake();
}

pub(super) fn remove_by_force(cluster: &mut Cluster, id: HostId) {
    let Some(node) = worker_node(cluster, id) else { return };
    operator::retire(cluster, node);
    let pause = cluster.millis(0..2000);
    cluster.run_for(pause);
    let is_removed = history::with(|history| history.latest_view()).node(node).is_none();
    if is_removed && cluster.host(id).node() == Some(node) && cluster.rng.random() {
        rejoin(cluster, id);
    }
}

/// Returns the node of a host, if that is a worker.
fn worker_node(cluster: &mut Cluster, id: HostId) -> Option<NodeId> {
    let view = history::with(|history| history.latest_view());
    let node = view.node(cluster.host(id).node()?)?;
    (node.role == Role::Worker && node.spec.role == Role::Worker).then_some(node.id)
}

fn rejoin(cluster: &mut Cluster, id: HostId) {
    operator::leave(cluster.host(id));
    let is_busy = || history::with(|history| history.busy_hosts.contains(&id));
    cluster.run_while(|_| is_busy());
    if cluster.host(id).is_inactive() && !is_busy() {
        operator::join(cluster, id, Role::Worker);
    }
}
