//! The hosts of a run, and the event loop that advances time.

use std::collections::BTreeMap;
use std::time::Duration;

use control::Control;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{Rng, SeedableRng};

use crate::clock::{self, Clock};
use crate::host::{Crash, Host, HostId};
use crate::invariants::ManagerChecker;
use crate::{Workload, history, network, volume};

const HOST_COUNT: u8 = 5;
/// The interval at which a condition is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub struct Cluster {
    pub hosts: Vec<Host>,
    /// The source of the decisions of the scenario.
    pub rng: StdRng,
    /// Set if the cluster is initialized with a hold on the previous format.
    pub starts_with_hold: bool,
    /// For each host, the checker of its manager.
    checkers: BTreeMap<HostId, ManagerChecker>,
}

impl Cluster {
    /// Creates hosts that are not part of a cluster, whose clocks differ by up to a second and by 2 % in speed.
    pub fn new(seed: u64, workload: Workload) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let host = |number| {
            let clock = Clock {
                rate_ppm: rng.random_range(990_000..=1_010_000),
                offset_ms: rng.random_range(-500..=500),
            };
            Host::new(HostId(number), clock, rng.random(), workload)
        };
        let hosts = (1..=HOST_COUNT).map(host).collect();
        Self { hosts, rng, starts_with_hold: false, checkers: BTreeMap::new() }
    }

    pub fn host(&mut self, id: HostId) -> &mut Host {
        &mut self.hosts[usize::from(id.0) - 1]
    }

    /// Returns a random one of the hosts that meet a condition.
    pub fn choose(&mut self, condition: impl Fn(&Host) -> bool) -> Option<HostId> {
        self.hosts.iter().filter(|host| condition(host)).map(|host| host.id).choose(&mut self.rng)
    }

    /// Returns the manager that considers itself the leader, in the highest term.
    pub fn leader(&self) -> Option<(HostId, Control)> {
        let managers = self.hosts.iter().filter_map(|host| Some((host.id, host.control()?)));
        let leaders = managers.filter(|(_, control)| control.proposer().status().is_leader());
        leaders.max_by_key(|(_, control)| control.proposer().status().term)
    }

    /// Runs an operation on a random manager, if one is running.
    pub fn on_manager<F>(&mut self, operation: impl FnOnce(Control) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let Some(id) = self.choose(|host| host.control().is_some()) else { return };
        let control = self.host(id).control().expect("it was chosen for it");
        self.host(id).spawn(|_| operation(control));
    }

    /// Returns a random duration.
    pub fn millis(&mut self, range: std::ops::Range<u64>) -> Duration {
        Duration::from_millis(self.rng.random_range(range))
    }

    pub fn crash(&mut self, id: HostId, crash: Crash, downtime: Duration) {
        self.host(id).crash(crash, downtime);
        self.checkers.remove(&id);
        history::with(|history| history.busy_hosts.remove(&id));
    }

    /// Delivers segments and runs hosts in the order of time, and checks the invariants after each step.
    pub fn run_for(&mut self, duration: Duration) {
        let end = clock::now() + duration;
        loop {
            let steps = self
                .hosts
                .iter()
                .enumerate()
                .filter_map(|(index, host)| Some((host.next_step_at()?, Some(index))));
            let arrival = network::with(|network| network.next_arrival()).map(|time| (time, None));
            let Some((time, host)) = steps.chain(arrival).min().filter(|(time, _)| *time <= end) else {
                break;
            };
            clock::set_now(time.max(clock::now()));
            match host {
                Some(index) => self.step(index),
                None => {
                    network::with(|network| network.deliver()).into_iter().for_each(|id| self.host(id).wake())
                }
            }
        }
        clock::set_now(end);
    }

    /// Runs until `check` returns no error, and fails with its error if that takes longer than `limit`.
    pub fn run_until(&mut self, limit: Duration, mut check: impl FnMut(&mut Self) -> Result<(), String>) {
        let deadline = clock::now() + limit;
        while let Err(reason) = check(self) {
            if clock::now() >= deadline {
                history::with(|history| log_state(&history.latest_view()));
                panic!("no convergence within {limit:?}: {reason}");
            }
            self.run_for(POLL_INTERVAL);
        }
    }

    /// Runs in small steps while a condition holds, for half a second at most.
    pub fn run_while(&mut self, condition: impl Fn(&Self) -> bool) {
        let deadline = clock::now() + Duration::from_millis(500);
        while condition(self) && clock::now() < deadline {
            self.run_for(Duration::from_millis(1));
        }
    }

    fn step(&mut self, index: usize) {
        self.hosts[index].step();
        for id in volume::with(|volumes| std::mem::take(&mut volumes.changed_hosts)) {
            self.host(id).wake();
        }
        let host = &mut self.hosts[index];
        if host.disk.has_crashed() {
            let (id, crash) = (host.id, host.pending_crash);
            let downtime = self.millis(10..2000);
            self.crash(id, crash, downtime);
        } else if let Some(checker) = self.checkers.get_mut(&host.id) {
            if !checker.check() {
                self.checkers.remove(&host.id);
            }
        } else if let Some(control) = host.control() {
            let mut checker = ManagerChecker::new(&control);
            checker.check();
            self.checkers.insert(host.id, checker);
        }
    }
}

fn log_state(view: &store::View) {
    for node in view.nodes() {
        tracing::info!(id = %node.id, name = node.name(), ?node.role, ?node.spec, ?node.status, "simulation: node");
    }
    for binding in view.volume_bindings() {
        tracing::info!(binding.name, ?binding.copies, ?binding.obsolete, "simulation: binding");
    }
    for service in view.services() {
        let (name, mode) = (&service.spec.name, &service.spec.mode);
        tracing::info!(name, ?mode, ?service.spec_version, ?service.update_status, "simulation: service");
        for task in view.tasks_of_service(service.id) {
            let node = task.node.and_then(|node| view.node(node)).map(|node| node.name());
            tracing::info!(
                id = %task.id, task.slot, node, ?task.spec_version, ?task.desired_state, addresses = task.addresses.len(),
                created_at = task.meta.created_at.0, ?task.status, "simulation: task"
            );
        }
    }
}
