//! The faults of hosts, disks, clocks and the network.

use std::time::Duration;

use rand::Rng;
use rand::seq::IndexedRandom;

use crate::cluster::Cluster;
use crate::host::{Crash, HostId};
use crate::{clock, network, volume};

/// Longer than certificates are valid.
const LONG_OUTAGE_MS: i64 = 100 * 24 * 3600 * 1000;

/// More than three heartbeat periods.
pub const NODE_DOWN_AFTER: Duration = Duration::from_millis(3500);

#[derive(Debug, Clone, Copy)]
enum Fault {
    Crash,
    /// A crash in the middle of one of the next operations of the disk.
    CrashAtDiskOperation,
    Isolation,
    /// The host is isolated or without power until its node is down.
    NodeLoss,
    /// Nothing passes in one direction, between the host and one other or all others.
    OneWayPartition,
    EndOfPartitions,
    ConnectionReset,
    Pause,
    DiskError,
    DiskFull,
    SlowDisk,
    /// The wall clock is set by up to ten minutes, forward or back.
    ClockStep,
    ContainerExit,
    /// All hosts lose power at once.
    PowerOutage,
    /// The same, until all certificates have expired.
    LongPowerOutage,
}

/// The faults, with their relative frequencies.
const FAULTS: [(Fault, u32); 15] = [
    (Fault::Crash, 8),
    (Fault::CrashAtDiskOperation, 8),
    (Fault::Isolation, 4),
    (Fault::NodeLoss, 4),
    (Fault::OneWayPartition, 6),
    (Fault::EndOfPartitions, 6),
    (Fault::ConnectionReset, 8),
    (Fault::Pause, 6),
    (Fault::DiskError, 4),
    (Fault::DiskFull, 2),
    (Fault::SlowDisk, 2),
    (Fault::ClockStep, 4),
    (Fault::ContainerExit, 4),
    (Fault::PowerOutage, 1),
    (Fault::LongPowerOutage, 2),
];

/// Injects a random fault into a random host, which is the leader in a third of the cases.
pub fn inject(cluster: &mut Cluster) {
    let leader = cluster.leader().map(|(id, _)| id).filter(|_| cluster.rng.random_ratio(1, 3));
    let id = leader.or_else(|| cluster.choose(|_| true)).expect("there are hosts");
    inject_into(cluster, id);
}

/// Injects a random fault into a host.
pub fn inject_into(cluster: &mut Cluster, id: HostId) {
    let (fault, _) =
        *FAULTS.choose_weighted(&mut cluster.rng, |(_, weight)| *weight).expect("there are faults");
    tracing::info!(host = %id, ?fault, "simulation: fault");
    let crash = if cluster.rng.random() { Crash::Process } else { Crash::PowerLoss };
    let duration = cluster.millis(10..4000);
    let operations = cluster.rng.random_range(0..12);
    match fault {
        Fault::Crash => cluster.crash(id, crash, duration),
        Fault::CrashAtDiskOperation => {
            cluster.host(id).pending_crash = crash;
            cluster.host(id).disk.crash_after(operations);
        }
        Fault::Isolation => partition(cluster, |from, to| from == id || to == id),
        Fault::NodeLoss => {
            match crash {
                Crash::Process => partition(cluster, |from, to| from == id || to == id),
                Crash::PowerLoss => cluster.crash(id, crash, NODE_DOWN_AFTER + duration),
            }
            cluster.run_for(NODE_DOWN_AFTER);
        }
        Fault::OneWayPartition => {
            let other = cluster.choose(|host| host.id != id).filter(|_| cluster.rng.random());
            let is_outgoing = cluster.rng.random();
            partition(cluster, |from, to| {
                let (this, peer) = if is_outgoing { (from, to) } else { (to, from) };
                this == id && other.is_none_or(|other| other == peer)
            });
        }
        Fault::EndOfPartitions => network::with(|network| network.heal()),
        Fault::ConnectionReset => network::with(|network| network.reset_connections(id)),
        Fault::Pause => pause(cluster, id, duration),
        Fault::DiskError => cluster.host(id).disk.fail_one_of_next(operations + 1),
        Fault::DiskFull => cluster.host(id).disk_full_until = Some(clock::now() + duration),
        Fault::SlowDisk => cluster.host(id).sync_latency = duration / 40,
        Fault::ClockStep => {
            cluster.host(id).clock.offset_ms += cluster.rng.random_range(-600_000..600_000);
            volume::with(|volumes| volumes.has_clock_stepped = true);
        }
        Fault::ContainerExit => {
            let host = cluster.host(id);
            if let Some(task) = host.runtime.running_tasks().first() {
                host.runtime.exit(*task, 1);
                host.wake();
            }
        }
        Fault::PowerOutage => power_outage(cluster, 0),
        Fault::LongPowerOutage => power_outage(cluster, LONG_OUTAGE_MS),
    }
}

/// Resets the connections of the leader at a moment when it has just applied an entry, and not yet answered.
pub fn lose_next_response(cluster: &mut Cluster) {
    let Some((id, control)) = cluster.leader() else { return };
    let index = control.view().index();
    cluster.run_while(|_| control.view().index() == index);
    tracing::info!(host = %id, "simulation: fault: responses are lost");
    network::with(|network| network.reset_connections(id));
}

/// Stops a daemon for a time, as SIGSTOP does.
pub fn pause(cluster: &mut Cluster, id: HostId, duration: Duration) {
    let host = cluster.host(id);
    host.paused_until = host.paused_until.max(clock::now() + duration);
    volume::with(|volumes| volumes.observe_stall(id, host.paused_until));
}

/// Ends all faults. Clocks stay as they are.
pub fn heal(cluster: &mut Cluster) {
    tracing::info!("simulation: all faults end");
    network::with(|network| network.heal());
    for host in &mut cluster.hosts {
        host.disk.cancel_faults();
        host.disk_full_until = None;
        host.sync_latency = Duration::ZERO;
        host.restart_at = clock::now();
    }
}

/// Blocks the segments between the pairs of hosts that meet a condition.
pub fn partition(cluster: &Cluster, is_blocked: impl Fn(HostId, HostId) -> bool) {
    for from in cluster.hosts.iter().map(|host| host.id) {
        for to in cluster.hosts.iter().map(|host| host.id).filter(|to| *to != from && is_blocked(from, *to)) {
            network::with(|network| network.partition(from, to));
        }
    }
}

fn power_outage(cluster: &mut Cluster, duration_ms: i64) {
    for id in cluster.hosts.iter().map(|host| host.id).collect::<Vec<_>>() {
        let downtime = cluster.millis(10..1000);
        cluster.crash(id, Crash::PowerLoss, downtime);
        cluster.host(id).clock.offset_ms += duration_ms;
    }
}
