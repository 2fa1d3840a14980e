//! Crashes of replicas while the quorum is lost or a node is cut off, and the return of the managers.

use std::collections::BTreeSet;
use std::time::Duration;

use model::TaskId;
use rand::Rng;
use rand::seq::IndexedRandom;

use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::host::{Crash, Host, HostId};
use crate::{clock, history, network};

/// Each service has a replica on each of the four nodes, except for `single`.
const SERVICES: [&str; 4] = [
    "web x4 max=1 publish=80:80 delay=1s",
    "limited x4 max=1 delay=1s attempts=1",
    "fenced x4 max=1 delay=1s drover.fencing.timeout=1h",
    "single x1 delay=1s",
];
/// The worker, which stays on.
const WORKER: HostId = HostId(4);
/// The time in which a node has to act without managers.
const REACTION_LIMIT: Duration = Duration::from_secs(10);
const LIMIT: Duration = Duration::from_secs(120);

/// Returns the time that the cluster needs to converge after the return of its quorum.
pub fn run(cluster: &mut Cluster) -> Duration {
    for notation in SERVICES {
        cluster.on_manager(|control| async move {
            let spec = testkit::notation::service(notation).spec;
            control.create_service(spec).await.expect("a service can be created");
        });
        cluster.run_for(Duration::from_secs(3));
    }
    convergence::wait(cluster, LIMIT, |_| Ok(()));
    crash_beside_a_leader(cluster);
    let outage = REACTION_LIMIT * 6 + cluster.millis(0..540_000);
    let returns_at = clock::now() + outage;
    crash_without_quorum(cluster, outage);
    cluster.run_for(returns_at - clock::now());

    convergence::wait(cluster, LIMIT, |_| Ok(()));
    clock::now() - returns_at
}

/// A node that reaches no manager leaves a crash to them, since its peers have sessions.
fn crash_beside_a_leader(cluster: &mut Cluster) {
    let managers = managers(cluster);
    // Otherwise the worker has no peer.
    if managers.len() == 3 {
        return;
    }
    let task = replica(cluster, "web", WORKER);
    network::with(|network| managers.iter().for_each(|manager| network.partition(WORKER, *manager)));
    crash(cluster, WORKER, task);
    stays_down(cluster, &[task]);
    network::with(|network| network.heal());
    cluster.hosts.iter_mut().for_each(Host::wake);
    convergence::wait(cluster, LIMIT, |_| Ok(()));
    assert!(!running(cluster).contains(&task));
}

fn crash_without_quorum(cluster: &mut Cluster, outage: Duration) {
    let managers = managers(cluster);
    let lost = &managers[..managers.len().div_ceil(2)];
    let survivors = cluster.hosts.iter().filter(|host| !lost.contains(&host.id) && host.node().is_some());
    let hosts: Vec<HostId> = survivors.map(|host| host.id).collect();
    let host = *hosts.choose(&mut cluster.rng).expect("the worker stays on");
    let [web, limited, fenced] = ["web", "limited", "fenced"].map(|service| replica(cluster, service, host));
    let single: Vec<_> =
        hosts.iter().flat_map(|host| Some((*host, replicas(cluster, "single", *host).pop()?))).collect();
    let serving: BTreeSet<TaskId> = hosts.iter().flat_map(|host| replicas(cluster, "web", *host)).collect();

    lost.iter().for_each(|manager| cluster.crash(*manager, Crash::PowerLoss, outage));
    // Mostly before the nodes have noticed the loss.
    let pause = cluster.millis(0..6000);
    cluster.run_for(pause);
    [web, limited, fenced].into_iter().for_each(|task| crash(cluster, host, task));
    single.iter().for_each(|(host, task)| crash(cluster, *host, *task));

    cluster.run_until(REACTION_LIMIT, |cluster| {
        require!(running(cluster).is_superset(&[web, limited].into()), "the replicas are not restarted");
        routes_to(&hosts, &serving)
    });
    if cluster.rng.random() {
        cluster.host(host).runtime.fail_next_restart(web);
    }
    crash(cluster, host, web);
    crash(cluster, host, limited);
    cluster.run_until(REACTION_LIMIT, |cluster| {
        require!(running(cluster).contains(&web), "the replica is not restarted again");
        routes_to(&hosts, &serving)
    });
    stays_down(cluster, &single.iter().map(|(_, task)| *task).chain([limited, fenced]).collect::<Vec<_>>());

    // A replica that cannot return is withdrawn on all nodes.
    cluster.host(host).runtime.shut_down();
    cluster.host(host).wake();
    let remaining = &serving & &running(cluster);
    cluster.run_until(REACTION_LIMIT, |_| routes_to(&hosts, &remaining));
}

fn crash(cluster: &mut Cluster, host: HostId, task: TaskId) {
    cluster.host(host).runtime.exit(task, 1);
    cluster.host(host).wake();
}

fn stays_down(cluster: &mut Cluster, tasks: &[TaskId]) {
    cluster.run_for(REACTION_LIMIT * 2);
    let running = running(cluster);
    assert!(!tasks.iter().any(|task| running.contains(task)), "one of {tasks:?} was restarted");
}

fn routes_to(hosts: &[HostId], expected: &BTreeSet<TaskId>) -> Result<(), String> {
    for host in hosts {
        let backends = history::with(|history| history.backends[host].clone());
        require!(backends == *expected, "{host} routes to {backends:?}, not to {expected:?}");
    }
    Ok(())
}

fn managers(cluster: &Cluster) -> Vec<HostId> {
    cluster.hosts.iter().filter(|host| host.control().is_some()).map(|host| host.id).collect()
}

fn running(cluster: &Cluster) -> BTreeSet<TaskId> {
    cluster.hosts.iter().flat_map(|host| host.runtime.running_tasks()).collect()
}

fn replicas(cluster: &Cluster, service: &str, host: HostId) -> Vec<TaskId> {
    let view = history::with(|history| history.latest_view());
    let service = view.service_by_name(service).expect("the service exists").id;
    let tasks = cluster.hosts.iter().filter(|it| it.id == host).flat_map(|host| host.runtime.running_tasks());
    tasks.filter(|task| view.task(*task).is_some_and(|task| task.service == service)).collect()
}

fn replica(cluster: &Cluster, service: &str, host: HostId) -> TaskId {
    replicas(cluster, service, host).pop().expect("the replicas are spread")
}
