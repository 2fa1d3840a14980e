//! Scaling, updates, restarts, failed health checks and overload of a service that listens late, on a port that nothing declares.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use agent::TaskAssignment;
use model::{CheckFailure, EndCause, Listeners, Mode, PortSet, TaskId};
use rand::Rng;
use rand::seq::{IteratorRandom, SliceRandom};
use tokio::sync::watch;

use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::host::Host;
use crate::{clock, fake_runtime, history, network, workload};

const SERVICE: &str = "shop";
const NOTATION: &str = "shop x3 publish=80:80 delay=0s monitor=1s";
const PORT: u16 = 9000;
const LIMIT: Duration = Duration::from_secs(120);

/// The programs of that service on one host, and its clients there.
#[derive(Default)]
pub struct Programs(watch::Sender<State>);

#[derive(Default)]
struct State {
    listening: BTreeSet<TaskId>,
    failures: BTreeMap<TaskId, CheckFailure>,
    /// The time for which clients keep the address of a task.
    cache_time: Duration,
    /// The withdrawn addresses, with the time until which clients use them.
    cached: BTreeMap<Ipv4Addr, Duration>,
}

impl Programs {
    pub fn stop_listening(&self, task: TaskId) {
        self.0.send_modify(|state| _ = state.listening.remove(&task));
    }

    pub fn listeners(&self, assignment: &TaskAssignment) -> Option<Listeners> {
        if self.0.borrow().listening.contains(&assignment.task.id) {
            return Some(Listeners { open: PortSet::from_iter([PORT]), ..Listeners::default() });
        }
        let ports =
            assignment.task.expected_ports.as_ref().filter(|_| assignment.spec.service_name == SERVICE)?;
        Some(Listeners { closed: ports.common.clone(), ..Listeners::default() })
    }

    pub async fn wait_for_listener(&self, assignment: &TaskAssignment, last: &Listeners) -> Listeners {
        if assignment.spec.service_name != SERVICE || !last.open.is_empty() {
            return std::future::pending().await;
        }
        fake_runtime::delay(1500).await;
        self.0.send_modify(|state| _ = state.listening.insert(assignment.task.id));
        Listeners { open: PortSet::from_iter([PORT]), ..Listeners::default() }
    }

    pub async fn wait_for_check(&self, task: TaskId, last: Option<CheckFailure>) -> Option<CheckFailure> {
        let failure = |state: &State| state.failures.get(&task).copied();
        failure(
            &self.0.subscribe().wait_for(|state| failure(state) != last).await.expect("the sender exists"),
        )
    }

    pub fn dns_answer_lifetime(&self, address: Ipv4Addr) -> Duration {
        let lifetime = self.0.borrow().cache_time;
        if !lifetime.is_zero() {
            self.0.send_modify(|state| _ = state.cached.insert(address, clock::now() + lifetime));
        }
        lifetime
    }
}

/// Runs each event once, in a random order, and then the restarts. Returns the duration of the last of these.
pub fn run(cluster: &mut Cluster) -> Duration {
    history::with(|history| history.has_overload = true);
    cluster.on_manager(|control| async move {
        control
            .create_service(testkit::notation::service(NOTATION).spec)
            .await
            .expect("a service can be created");
    });
    cluster.run_for(Duration::from_secs(4));
    let mut events: [fn(&mut Cluster); 6] = [scale, update, fail_check, hang, overload, recover];
    events.shuffle(&mut cluster.rng);
    for event in events {
        let cache_time = if cluster.rng.random() { cluster.millis(0..3000) } else { Duration::ZERO };
        change(cluster, |state| state.cache_time = cache_time);
        event(cluster);
    }
    restart(cluster);
    let started_at = clock::now();
    roll_back_during_restart(cluster);
    clock::now() - started_at
}

fn restart(cluster: &mut Cluster) {
    let old = running(cluster);
    start_restart(cluster, &old);
    settle(cluster, 2..=3, |running| *running == old);
}

/// The rollback must not stop the only updated replica while another one restarts.
fn roll_back_during_restart(cluster: &mut Cluster) {
    let old = running(cluster);
    cluster.on_manager(|control| {
        workload::update(control, SERVICE.into(), |spec| {
            spec.task.force_update += 1;
            spec.update.as_mut().expect("the notation sets the monitoring period").delay = LIMIT / 4;
        })
    });
    cluster.run_until(LIMIT, |cluster| {
        let (running, backends) = (running(cluster), history::with(|history| history.backends.clone()));
        let is_routed = backends.values().all(|tasks| tasks.is_empty() || *tasks == running);
        require!(running.len() == 3 && running != old && is_routed, "no updated replica serves");
        Ok(())
    });
    let kept = &running(cluster) & &old;
    start_restart(cluster, &kept);
    cluster.on_manager(|control| async move {
        let view = workload::read(&control).await.expect("the cluster has a leader");
        let service = view.service_by_name(SERVICE).expect("the service exists");
        control.rollback_service(service.id, service.meta.version).await.expect("the service was updated");
    });
    settle(cluster, 2..=3, |running| running.is_superset(&kept));
}

/// Restarts the container of one of these tasks, and waits until managers know of it.
fn start_restart(cluster: &mut Cluster, tasks: &BTreeSet<TaskId>) {
    let task = *tasks.iter().choose(&mut cluster.rng).expect("the service runs");
    // A task that has never listened would not wait for its port.
    cluster.run_for(Duration::from_secs(2));
    let id = cluster.choose(|host| host.runtime.running_tasks().contains(&task)).expect("the task runs");
    cluster.host(id).runtime.request_restart(task);
    cluster.host(id).wake();
    cluster.run_until(LIMIT, |_| {
        let view = history::with(|history| history.latest_view());
        require!(view.task(task).is_some_and(|task| task.is_restarting()), "{task} does not restart");
        Ok(())
    });
}

fn scale(cluster: &mut Cluster) {
    for replicas in [6, 3] {
        cluster.on_manager(|control| {
            workload::update(control, SERVICE.into(), move |spec| spec.mode = Mode::Replicated { replicas })
        });
        settle(cluster, 3..=6, |running| running.len() as u64 == replicas);
    }
}

fn update(cluster: &mut Cluster) {
    let old = running(cluster);
    cluster
        .on_manager(|control| workload::update(control, SERVICE.into(), |spec| spec.task.force_update += 1));
    settle(cluster, 2..=3, |running| running.is_disjoint(&old));
    // A failure within the monitoring period would pause the update.
    cluster.run_for(Duration::from_secs(2));
}

fn fail_check(cluster: &mut Cluster) {
    let task = running(cluster).into_iter().choose(&mut cluster.rng).expect("the service runs");
    change(cluster, |state| _ = state.failures.insert(task, CheckFailure::Unhealthy));
    settle(cluster, 2..=3, |running| !running.contains(&task));
    let view = history::with(|history| history.latest_view());
    assert_eq!(view.task(task).and_then(|task| task.end_cause()), Some(EndCause::Unhealthy));
}

fn hang(cluster: &mut Cluster) {
    let old = fail_all(cluster, CheckFailure::Unresponsive);
    settle(cluster, 2..=3, |running| running.is_disjoint(&old));
}

fn overload(cluster: &mut Cluster) {
    let old = fail_all(cluster, CheckFailure::Overloaded);
    settle(cluster, 3..=4, |running| running.is_disjoint(&old));
}

/// Ends an overload before a successor can have passed its monitoring period.
fn recover(cluster: &mut Cluster) {
    let old = fail_all(cluster, CheckFailure::Overloaded);
    cluster.run_until(LIMIT, |cluster| {
        require!(running(cluster) != old, "no successor starts");
        Ok(())
    });
    change(cluster, |state| state.failures.clear());
    settle(cluster, 3..=4, |running| *running == old);
}

fn fail_all(cluster: &mut Cluster, failure: CheckFailure) -> BTreeSet<TaskId> {
    let tasks = running(cluster);
    change(cluster, |state| state.failures.extend(tasks.iter().map(|task| (*task, failure))));
    tasks
}

fn change(cluster: &mut Cluster, change: impl Fn(&mut State)) {
    for host in &mut cluster.hosts {
        host.runtime.programs.0.send_modify(&change);
        host.wake();
    }
}

fn running(cluster: &Cluster) -> BTreeSet<TaskId> {
    cluster.hosts.iter().flat_map(|host| host.runtime.running_tasks()).collect()
}

/// Ends the sessions and Raft connections of a host. Faults that take a node down would excuse lost requests.
fn reset_connections(cluster: &mut Cluster) {
    let host = cluster.choose(|_| true).expect("a cluster has hosts");
    network::with(|network| network.reset_connections(host));
    cluster.hosts.iter_mut().for_each(Host::wake);
}

/// Checks the invariants at each step, until the cluster has converged with the expected containers.
fn settle(
    cluster: &mut Cluster,
    capacity: std::ops::RangeInclusive<usize>,
    is_expected: impl Fn(&BTreeSet<TaskId>) -> bool,
) {
    // After the write of the event, which is not repeated.
    let mut fault_at = Some(clock::now() + cluster.millis(300..3000));
    cluster.run_until(LIMIT, |cluster| {
        if fault_at.take_if(|time| *time <= clock::now()).is_some() {
            reset_connections(cluster);
        }
        let running = running(cluster);
        let states = || cluster.hosts.iter().map(|host| host.runtime.programs.0.borrow());
        let (view, backends) = history::with(|history| (history.latest_view(), history.backends.clone()));
        for (host, tasks) in backends.iter().filter(|(_, tasks)| !tasks.is_empty()) {
            assert!(
                capacity.contains(&tasks.len()),
                "{host} routes to {} replicas, not {capacity:?}",
                tasks.len()
            );
            for task in tasks {
                assert!(running.contains(task), "{task} is stopped while {host} routes to it");
                assert!(
                    states().any(|state| state.listening.contains(task)),
                    "{host} routes to {task} before it listens"
                );
            }
        }
        let used = view.tasks().filter(|task| running.contains(&task.id)).flat_map(|task| &task.addresses);
        let used: BTreeSet<Ipv4Addr> = used.map(|it| it.address).collect();
        for state in states() {
            for (address, expiry) in &state.cached {
                assert!(
                    *expiry <= clock::now() || used.contains(address),
                    "{address} is gone before its DNS answers"
                );
            }
        }
        require!(!view.tasks().any(|task| task.is_restarting()), "a container restarts");
        require!(is_expected(&running), "the containers are {running:?}");
        convergence::check(cluster)
    });
}
