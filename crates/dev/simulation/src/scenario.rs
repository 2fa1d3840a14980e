//! One run of a cluster: it is formed, used without faults, used with faults, and must then converge.

use std::fmt;
use std::time::Duration;

use model::Role;
use rand::Rng;

use crate::cluster::Cluster;
use crate::controllers::Procedure;
use crate::host::HostId;
use crate::{
    Workload, capacity, clock, controllers, convergence, endpoints, faults, history, images, invariants,
    maintenance, network, operator, probes, releases, schedules, volume, wan, workload,
};

/// The time in which a cluster must converge after the last fault. The longest backoff of a node is a minute.
const CONVERGENCE_LIMIT: Duration = Duration::from_secs(120);
/// The same for a cluster without faults.
const FAULT_FREE_LIMIT: Duration = Duration::from_secs(15);
/// Longer than two election timeouts.
const STALL: Duration = Duration::from_millis(2200);

/// The result of a run without violations.
pub struct Summary {
    duration: Duration,
    convergence: Duration,
    entries: u64,
    terms: usize,
    segments: u64,
    trace_hash: u64,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { duration, convergence, entries, terms, segments, trace_hash } = self;
        write!(
            f,
            "{duration:.1?} simulated, converged in {convergence:.1?}; {entries} log entries, {terms} leaders, \
             {segments} segments, trace {trace_hash:016x}"
        )
    }
}

/// Runs the scenario of a seed with this number of operations during the faults, and panics at a violation.
pub fn run(seed: u64, workload: Workload, procedure: Procedure, operation_count: u32) -> Summary {
    let mut cluster = Cluster::new(seed, workload);
    let latency_max = cluster.millis(1..20);
    network::with(|network| network.latency_max = latency_max);
    cluster.starts_with_hold =
        workload == Workload::Controllers && matches!(procedure, Procedure::Upgrade(_));
    if workload != Workload::Wan {
        form(&mut cluster, workload);
    }
    let convergence = match workload {
        Workload::Services => run_services(&mut cluster, operation_count),
        Workload::Volumes => {
            volume::workload::create_services(&mut cluster);
            run_with_faults(&mut cluster, operation_count, start_volume_step)
        }
        Workload::Moves => {
            volume::workload::create_services(&mut cluster);
            run_with_faults(&mut cluster, operation_count, start_move_step)
        }
        Workload::HostDirectory => {
            volume::host_directory::create_service(&mut cluster);
            run_with_faults(&mut cluster, operation_count, volume::host_directory::start_step)
        }
        Workload::Restores => volume::restores::run(&mut cluster),
        Workload::Schedules => schedules::run(&mut cluster, operation_count),
        Workload::Maintenance => maintenance::run(&mut cluster, operation_count / 3),
        Workload::Releases => releases::run(&mut cluster, seed, operation_count / 6),
        Workload::Backups => crate::backups::run(&mut cluster),
        Workload::Capacity => capacity::run(&mut cluster, seed),
        Workload::Endpoints => endpoints::run(&mut cluster),
        Workload::QuorumLoss => crate::quorum_loss::run(&mut cluster),
        Workload::Images => images::run(&mut cluster),
        Workload::ImageLoss => images::loss::run(&mut cluster, seed),
        Workload::Wan => wan::run(&mut cluster, operation_count),
        Workload::Controllers => run_controllers(&mut cluster, operation_count, procedure),
    };
    cluster.hosts.iter().for_each(invariants::check_disk);
    let (entries, terms) = history::with(|history| (history.latest_view().index(), history.leaders.len()));
    let (segments, trace_hash) = network::with(|network| (network.delivered_count, network.trace_hash()));
    // The process ends, so that there is no need to stop the daemons.
    std::mem::forget(cluster);
    Summary { duration: clock::now(), convergence, entries, terms, segments, trace_hash }
}

/// Forms a cluster of four hosts, with one, two or, mostly, three managers. The fifth host may join later.
fn form(cluster: &mut Cluster, workload: Workload) {
    cluster.run_for(Duration::from_millis(1));
    operator::init(cluster, HostId(1));
    cluster.run_until(FAULT_FREE_LIMIT, |cluster| convergence::check(cluster));
    if workload == Workload::Services {
        cluster.on_manager(workload::create_objects);
    }
    let manager_count = if matches!(
        workload,
        Workload::Schedules
            | Workload::Maintenance
            | Workload::Capacity
            | Workload::Backups
            | Workload::Releases
            | Workload::Images
            | Workload::ImageLoss
    ) {
        3
    } else {
        cluster.rng.random_range(1..=6).min(3)
    };
    for number in 2..=4 {
        operator::join(
            cluster,
            HostId(number),
            if number <= manager_count { Role::Manager } else { Role::Worker },
        );
    }
    cluster.run_until(FAULT_FREE_LIMIT, |cluster| convergence::check(cluster));
    assert!(history::with(|history| history.failed_joins.is_empty()), "a join has failed without a fault");
}

fn run_services(cluster: &mut Cluster, operation_count: u32) -> Duration {
    run_without_faults(cluster);
    let convergence = run_with_faults(cluster, operation_count, start_service_step);
    match cluster.rng.random_range(0..8) {
        0 => check_stall(cluster),
        1 | 2 => {
            probes::start_foreign_reports(cluster);
            cluster.run_for(Duration::from_millis(500));
            converge(cluster);
        }
        3 | 4 => {
            operator::crash_joining_manager(cluster);
            converge(cluster);
        }
        5 | 6 => {
            cluster.on_manager(workload::exhaust_host_port);
            cluster.run_for(Duration::from_millis(500));
            converge(cluster);
        }
        _ => {}
    }
    convergence
}

/// Has half of the operations, since it also waits for controllers.
fn run_controllers(cluster: &mut Cluster, operation_count: u32, procedure: Procedure) -> Duration {
    controllers::run_without_faults(cluster);
    if let Procedure::BeforeFaults(run) | Procedure::Upgrade(run) = procedure {
        run(cluster);
    }
    let convergence = run_with_faults(cluster, operation_count / 2, controllers::start_step);
    controllers::check_recovery(cluster);
    if let Procedure::AfterFaults(run) = procedure {
        run(cluster);
    }
    convergence
}

fn run_without_faults(cluster: &mut Cluster) {
    history::with(|history| history.is_fault_free = true);
    for _ in 0..4 {
        workload::start_operation(cluster);
        let pause = cluster.millis(0..150);
        cluster.run_for(pause);
    }
    history::with(|history| history.is_fault_free = false);
}

/// Runs steps, ends all faults, and returns the time in which the cluster then converges.
fn run_with_faults(cluster: &mut Cluster, operation_count: u32, start_step: fn(&mut Cluster)) -> Duration {
    for _ in 0..operation_count {
        start_step(cluster);
        // Short pauses let faults hit operations in progress, long ones let timeouts expire.
        let pause = if cluster.rng.random() { cluster.millis(0..40) } else { cluster.millis(0..600) };
        cluster.run_for(pause);
    }
    faults::heal(cluster);
    let healed_at = clock::now();
    converge(cluster);
    clock::now() - healed_at
}

fn start_service_step(cluster: &mut Cluster) {
    match cluster.rng.random_range(0..20) {
        0..11 => workload::start_operation(cluster),
        11 => {
            workload::start_write(cluster);
            faults::lose_next_response(cluster);
        }
        12..15 => operator::start_operation(cluster),
        15 => probes::start(cluster),
        _ => faults::inject(cluster),
    }
}

fn start_volume_step(cluster: &mut Cluster) {
    match cluster.rng.random_range(0..20) {
        0..13 => volume::workload::start_operation(cluster),
        13..15 => operator::start_operation(cluster),
        15 => faults::inject(cluster),
        _ => volume::faults::inject(cluster),
    }
}

fn start_move_step(cluster: &mut Cluster) {
    match cluster.rng.random_range(0..5) {
        0 => volume::workload::start_cutover(cluster),
        _ => start_volume_step(cluster),
    }
}

fn converge(cluster: &mut Cluster) {
    convergence::wait(cluster, CONVERGENCE_LIMIT, |_| Ok(()));
}

/// Checks that there is no election after all hosts have stalled at once, as they do on shared storage.
fn check_stall(cluster: &mut Cluster) {
    // Connections that the faults have broken may take this long to be replaced.
    cluster.run_for(Duration::from_secs(2));
    let term = |cluster: &Cluster| cluster.leader().map(|(_, control)| control.proposer().status().term);
    let before = term(cluster);
    for id in cluster.hosts.iter().map(|host| host.id).collect::<Vec<_>>() {
        faults::pause(cluster, id, STALL);
    }
    cluster.run_for(STALL + Duration::from_millis(300));
    assert_eq!(term(cluster), before, "the leader has lost its term in a stall of all hosts");
}
