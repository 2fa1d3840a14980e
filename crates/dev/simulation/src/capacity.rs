//! A database between two services that are scaled beyond the capacity of the cluster.

use std::time::Duration;

use model::{Mode, TaskId};
use rand::seq::{IndexedRandom, SliceRandom};
use testkit::notation;

use crate::cluster::Cluster;
use crate::convergence::require;
use crate::host::{Crash, HostId};
use crate::{clock, faults, history, workload};

const SERVICES: [&str; 3] = ["web", "db", "api"];
const SCALED_SERVICES: [&str; 2] = ["web", "api"];
const LIMIT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy)]
enum Event {
    Crash,
    Update,
    UpdateWithLeaderLoss,
    Reboot,
}

/// Runs each event once, and returns the time in which the cluster has converged after the last one.
pub fn run(cluster: &mut Cluster, seed: u64) -> Duration {
    // Each of the four nodes has room for two replicas, and the network has 13 addresses.
    let (needs, capacity) = if seed.is_multiple_of(2) { ("mem=100gb", 8) } else { ("on=small", 10) };
    create_services(cluster, needs);
    await_replicas(cluster, |counts| counts == [1; 3]);
    for name in SCALED_SERVICES {
        cluster.on_manager(|control| {
            workload::update(control, name.into(), |spec| spec.mode = Mode::Replicated { replicas: 10 })
        });
    }
    await_replicas(cluster, |counts| counts.iter().sum::<usize>() == capacity);
    let expected = replica_counts(cluster);
    let mut events = [Event::Crash, Event::Update, Event::UpdateWithLeaderLoss, Event::Reboot];
    events.shuffle(&mut cluster.rng);
    let mut healed_at = clock::now();
    for event in events {
        run_event(cluster, event);
        healed_at = clock::now();
        await_replicas(cluster, |counts| counts == expected);
    }
    clock::now() - healed_at
}

fn create_services(cluster: &mut Cluster, needs: &'static str) {
    let order = *["stop", "start"].choose(&mut cluster.rng).expect("there are orders");
    cluster.on_manager(|control| async move {
        let view = notation::parse("net small ask=10.77.0.0/28");
        let network = view.network_by_name("small").expect("the notation has it").spec.clone();
        let network = control.create_network(network).await.expect("a network can be created");
        for name in SERVICES {
            let mut service = notation::service(&format!(
                "{name} {needs} delay=1s order={order}-first parallel=3 monitor=1s"
            ));
            service
                .spec
                .task
                .networks
                .iter_mut()
                .for_each(|attachment| attachment.target = network.to_string());
            control.create_service(service.spec).await.expect("a service can be created");
        }
    });
}

fn run_event(cluster: &mut Cluster, event: Event) {
    tracing::info!(?event, "simulation: capacity");
    let downtime = cluster.millis(1000..9000);
    match event {
        Event::Crash => {
            for name in SERVICES {
                let (host, task) = *replicas(cluster, name).choose(&mut cluster.rng).expect("a replica runs");
                cluster.host(host).runtime.exit(task, 1);
                cluster.host(host).wake();
            }
        }
        Event::Update | Event::UpdateWithLeaderLoss => {
            for name in SERVICES {
                cluster.on_manager(|control| {
                    workload::update(control, name.into(), |spec| spec.task.force_update += 1)
                });
            }
            let delay = cluster.millis(100..1000);
            cluster.run_for(delay);
            if let (Event::UpdateWithLeaderLoss, Some((leader, _))) = (event, cluster.leader()) {
                // Its node is not down by then. In a full cluster, the replicas of a lost node have no place.
                cluster.crash(leader, Crash::Process, Duration::from_secs(1));
            }
        }
        Event::Reboot => {
            let (host, _) = replicas(cluster, "db")[0];
            cluster.crash(host, Crash::PowerLoss, downtime);
        }
    }
    cluster.run_for(downtime);
    faults::heal(cluster);
}

fn await_replicas(cluster: &mut Cluster, is_expected: impl Fn([usize; 3]) -> bool) {
    cluster.run_until(LIMIT, |cluster| {
        let (counts, view) = (replica_counts(cluster), history::with(|history| history.latest_view()));
        require!(is_expected(counts), "{SERVICES:?} have {counts:?} replicas");
        require!(!view.services().any(|service| service.is_rolling_out()), "an update does not end");
        Ok(())
    });
    cluster.run_for(Duration::from_secs(2));
}

fn replica_counts(cluster: &Cluster) -> [usize; 3] {
    SERVICES.map(|name| replicas(cluster, name).len())
}

/// Returns the running containers of a service's current version.
fn replicas(cluster: &Cluster, name: &str) -> Vec<(HostId, TaskId)> {
    let view = history::with(|history| history.latest_view());
    let Some(current) = view.service_by_name(name).map(|service| service.template_id()) else {
        return Vec::new();
    };
    let running = cluster
        .hosts
        .iter()
        .flat_map(|host| host.runtime.running_tasks().into_iter().map(|task| (host.id, task)));
    running.filter(|(_, task)| view.task(*task).is_some_and(|task| task.template_id() == current)).collect()
}
