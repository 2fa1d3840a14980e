//! The faults that nodes find by sampling containers: limits, full volumes, refused connections and crash loops.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use model::{NetworkId, Node, PortSet, Service, ServiceId, Task, TaskState};
use problem::latency::{CPU_DELAY, REFUSAL_DELAY};
use problem::node_report::Reports;
use problem::node_report::container::{CrashLoop, Faults};
use problem::{Command, Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::Input;

/// The time for which clients may wait for a server that seems to be starting.
const SERVER_START_DELAY: Duration = Duration::from_secs(120);

type TaskFaults<'a> = (&'a Task, &'a Faults);

pub(crate) fn problems(input: &Input<'_>) -> Vec<Detected> {
    let (view, mut found) = (input.view, Vec::new());
    let mut by_service: BTreeMap<ServiceId, Vec<TaskFaults<'_>>> = BTreeMap::new();
    for (id, report) in input.reports {
        let Some(node) = view.node(*id) else { continue };
        found.extend(report.containers.crash_loops.iter().map(|(name, it)| crash_loop(node, name, it)));
        for (task, faults) in &report.containers.faults {
            let task = task.parse().ok().and_then(|task| view.task(task));
            if let Some(task) = task.filter(|task| task.node == Some(*id)) {
                by_service.entry(task.service).or_default().push((&**task, faults));
            }
        }
    }
    let has_refusals = by_service.values().flatten().any(|(_, faults)| !faults.refused_by.is_empty());
    let owners = if has_refusals { address_owners(view) } else { BTreeMap::new() };
    for (id, mut reported) in by_service {
        let Some(service) = view.service(id) else { continue };
        reported.retain(|(task, _)| {
            !task.desired_state.is_stop()
                || (task.status.state == TaskState::Failed && task.spec_version == service.spec_version)
        });
        let faults = ServiceFaults { view, service, reported };
        found.extend(faults.cpu_limit().into_iter().chain(faults.pids_limit()));
        found.extend(faults.full_mounts());
        found.extend(faults.refused_connections(input.reports, &owners));
    }
    found
}

fn crash_loop(node: &Node, name: &str, CrashLoop { restarts, exit_code, log }: &CrashLoop) -> Detected {
    let cause = format!("the container {name} keeps exiting with status {exit_code}");
    let remedy = Remedy::advice(
        "its restart policy starts it again until it is stopped. The command shows more of its output",
    )
    .command(Command::ContainerLogs { container: name.to_owned() })
    .on_node(node.name());
    Detected::new(Kind::ContainerCrashLoop, Severity::Warning, Object::node(node), cause, remedy)
        .key(name)
        .evidence([format!("restarts: {restarts}")])
        .output(log)
        .reported_by([node.id])
}

type AddressOwners = BTreeMap<(NetworkId, Ipv4Addr), ServiceId>;

fn address_owners(view: &View) -> AddressOwners {
    let mut owners = AddressOwners::new();
    for service in view.services() {
        owners.extend(service.endpoint.virtual_ips.iter().map(|it| ((it.network, it.address), service.id)));
    }
    for task in view.tasks().filter(|task| task.status.state == TaskState::Running) {
        owners.extend(task.addresses.iter().map(|it| ((it.network, it.address), task.service)));
    }
    owners
}

/// A service with the faults of its current tasks.
struct ServiceFaults<'a> {
    view: &'a View,
    service: &'a Service,
    reported: Vec<TaskFaults<'a>>,
}

impl<'a> ServiceFaults<'a> {
    /// Jobs are meant to use what they get, and an autoscaler responds to load itself.
    fn cpu_limit(&self) -> Option<Detected> {
        let tasks =
            self.tasks_with(|task, faults| faults.is_at_cpu_limit && !task.is_job && !is_starting(task));
        (!tasks.is_empty() && self.service.spec.autoscale_bounds().is_none()).then(|| {
            let cause = "its tasks are constantly at their CPU limit".to_owned();
            let remedy =
                Remedy::advice("raise --limit-cpu or add replicas, unless the program is in an endless loop");
            self.problem(Kind::CpuLimitReached, Severity::Warning, cause, remedy, &tasks).delay(CPU_DELAY)
        })
    }

    fn pids_limit(&self) -> Option<Detected> {
        let limit = self.reported.iter().find_map(|(_, faults)| faults.reached_pids_limit)?;
        let tasks = self.tasks_with(|_, faults| faults.reached_pids_limit.is_some());
        let cause = format!("its tasks have reached their limit of {limit} processes and threads");
        let remedy = Remedy::advice(
            "raise --limit-pids, or let the program start fewer workers; --init removes orphaned zombies",
        );
        Some(self.problem(Kind::PidsLimitReached, Severity::Warning, cause, remedy, &tasks))
    }

    fn full_mounts(&self) -> Vec<Detected> {
        let mounts = self.reported.iter().flat_map(|(_, faults)| &faults.full_mounts);
        let by_target: BTreeMap<_, _> = mounts.map(|mount| (&mount.target, mount)).collect();
        let problems = by_target.into_iter().map(|(target, mount)| {
            let tasks = self.tasks_with(|_, faults| faults.full_mounts.iter().any(|it| it.target == *target));
            let name = mount.volume.as_ref().map_or("bind mount".to_owned(), |name| format!("volume {name}"));
            let state = if mount.lacks_inodes { "has no free inodes" } else { "is full" };
            let cause = format!("the {name} at {target} {state} on {}", self.node_names(&tasks));
            let remedy = Remedy::advice(
                "enlarge its file system, or move files from it that the program does not need",
            );
            self.problem(Kind::VolumeFull, Severity::Critical, cause, remedy, &tasks).key(target)
        });
        problems.collect()
    }

    /// Leaves out connections among the replicas of a service, of which only an elected one may listen.
    fn refused_connections(&self, reports: &Reports, owners: &AddressOwners) -> Vec<Detected> {
        let mut clients: BTreeMap<(ServiceId, u16), Vec<&Task>> = BTreeMap::new();
        for &(task, faults) in &self.reported {
            for address in &faults.refused_by {
                let owner = task.addresses.iter().find_map(|own| owners.get(&(own.network, *address.ip())));
                if let Some(server) = owner.filter(|server| **server != task.service) {
                    clients.entry((*server, address.port())).or_default().push(task);
                }
            }
        }
        let problem = |((server, port), tasks): ((ServiceId, u16), Vec<&Task>)| {
            self.refused_connection(reports, self.view.service(server)?, port, &tasks)
        };
        clients.into_iter().filter_map(problem).collect()
    }

    /// A server without replicas, or with a closed target port, has a problem of its own.
    fn refused_connection(
        &self,
        reports: &Reports,
        server: &Service,
        port: u16,
        clients: &[&Task],
    ) -> Option<Detected> {
        let replicas: Vec<&Task> = self
            .view
            .tasks_of_service(server.id)
            .map(|task| &**task)
            .filter(|task| task.is_ready())
            .collect();
        let open: PortSet = replicas.iter().flat_map(|task| open_ports(task, reports)).collect();
        let has_port = |ports: &PortSet| ports.iter().any(|other| other == port);
        if replicas.is_empty() || has_port(&open) || has_port(&server.spec.target_ports()) {
            return None;
        }
        let listeners = || replicas.iter().filter_map(|task| task.status.listeners.as_ref());
        let may_be_starting =
            listeners().all(|it| it.open.is_empty()) || listeners().any(|it| has_port(&it.closed));
        let name = &server.spec.name;
        let listen = format!("let {name} listen on 0.0.0.0:{port}");
        let (ports, advice) = match open.is_empty() {
            true => ("on no reachable port".to_owned(), listen),
            false => (
                format!("only on {open}"),
                format!("configure {} for {open}, or {listen}", self.service.spec.name),
            ),
        };
        let cause = format!("its tasks keep connecting to port {port} of {name}, which listens {ports}");
        let problem =
            self.problem(Kind::ConnectionRefused, Severity::Warning, cause, Remedy::advice(advice), clients);
        Some(problem.key(name).key(port).delay(if may_be_starting {
            SERVER_START_DELAY
        } else {
            REFUSAL_DELAY
        }))
    }

    fn tasks_with(&self, has: impl Fn(&Task, &Faults) -> bool) -> Vec<&'a Task> {
        self.reported.iter().filter(|(task, faults)| has(task, faults)).map(|(task, _)| *task).collect()
    }

    fn node_names(&self, tasks: &[&Task]) -> String {
        let names = tasks.iter().filter_map(|task| Some(self.view.node(task.node?)?.name()));
        name_some(names.collect::<BTreeSet<_>>())
    }

    fn problem(
        &self,
        kind: Kind,
        severity: Severity,
        cause: String,
        remedy: Remedy,
        tasks: &[&Task],
    ) -> Detected {
        let count = tasks.iter().map(|task| (task.slot, task.node)).collect::<BTreeSet<_>>().len();
        Detected::new(kind, severity, Object::service(self.service), cause, remedy)
            .evidence([format!("affected replicas: {count}, on {}", self.node_names(tasks))])
            .reported_by(tasks.iter().filter_map(|task| task.node).collect::<BTreeSet<_>>())
    }
}

/// Returns `true` also for a task that has opened none of its known ports.
fn is_starting(task: &Task) -> bool {
    !task.is_ready()
        || task.status.listeners.as_ref().is_some_and(|it| it.open.is_empty() && !it.closed.is_empty())
}

fn open_ports(task: &Task, reports: &Reports) -> Vec<u16> {
    match task.node.and_then(|node| reports.get(&node)?.tasks.sockets.get(&task.id.to_string())) {
        Some(sockets) => sockets.open.iter().copied().collect(),
        None => task.status.listeners.iter().flat_map(|listeners| listeners.open.iter()).collect(),
    }
}

#[cfg(test)]
mod tests;
