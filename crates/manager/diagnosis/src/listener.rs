//! Running replicas that refuse the connections of a published port, a route or other services.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{PortMove, PortSet, PortSpec, Protocol, ServiceSpec, Task, TaskState, Timestamp};
use problem::node_report::Reports;
use problem::node_report::task::Sockets;
use problem::{Detected, Kind, Remedy, Severity, name_some};

use crate::replicas::{Replicas, nodes_of};

/// The time that a program has for opening its ports, before the delay.
const START_TIME: Duration = Duration::from_secs(8);
/// That time if other tasks of the service have opened the port, so that the setting is probably right. Until then,
/// a task that has not opened the port yet is not critical.
const SLOW_START_TIME: Duration = Duration::from_secs(120);
/// The time in which the report of a node follows the status of its task.
const DELAY: Duration = Duration::from_secs(2);
/// The time for which the image of a database may listen on a loopback address while it initializes its data.
const INTERNAL_DELAY: Duration = Duration::from_secs(30);

/// A running task whose sockets are known.
struct TaskPorts<'a> {
    task: &'a Task,
    /// The ports that its status lists, which includes those that it has closed since.
    opened: &'a PortSet,
    /// The present sockets; absent if they are as the status says.
    reported: Option<&'a Sockets>,
}

impl TaskPorts<'_> {
    fn accepts(&self, port: u16) -> bool {
        self.reported.map_or_else(|| contains(self.opened, port), |sockets| sockets.open.contains(&port))
    }

    fn open(&self) -> PortSet {
        self.reported.map_or_else(|| self.opened.clone(), |sockets| sockets.open.iter().copied().collect())
    }

    fn unreachable(&self) -> impl Iterator<Item = &std::net::SocketAddr> {
        self.reported.into_iter().flat_map(|sockets| &sockets.unreachable)
    }

    fn is_bound_elsewhere(&self, port: u16) -> bool {
        self.unreachable().any(|address| address.port() == port)
    }
}

/// Returns the problem of the lowest port that replicas refuse.
pub(crate) fn problem(replicas: &Replicas<'_>, reports: &Reports, now: Timestamp) -> Option<Detected> {
    let spec = &replicas.service.spec;
    let (routed, targets) = (routed_ports(spec), target_ports(spec));
    if targets.is_empty() {
        return internal_problem(replicas, reports);
    }
    let running = replicas.live().filter(|task| task.status.state == TaskState::Running);
    let observed: Vec<TaskPorts<'_>> = running.filter_map(|task| observe(task, reports)).collect();
    let moves = replicas.view.port_moves(replicas.service);
    targets.iter().take(PortSet::LEN_MAX).find_map(|&port| {
        let accepts = |it: &TaskPorts<'_>| it.accepts(PortMove::port_of(&moves, it.task.spec_version, port));
        let mut refusing: Vec<&TaskPorts<'_>> = observed.iter().filter(|it| !accepts(it)).collect();
        let is_served = refusing.len() < observed.len();
        let is_proven = is_proven(replicas, port);
        refusing.retain(|it| {
            let is_evident = contains(it.opened, port) || it.is_bound_elsewhere(port);
            let (used, others): (Vec<u16>, Vec<u16>) =
                it.open().iter().partition(|open| targets.contains(open));
            // Services publish ports that they do not use, or only on demand.
            let is_unused = !used.is_empty() && others.is_empty() && !contains(&routed, port);
            let is_slow = is_proven && !is_evident;
            let start_time = if is_slow { SLOW_START_TIME } else { START_TIME };
            (is_evident || !is_unused)
                && (contains(it.opened, port) && it.task.is_ready()
                    || is_expected_to_listen(replicas, it.task, is_served))
                && now.duration_since(it.task.meta.updated_at) >= start_time
        });
        let first = refusing.first()?;
        let tasks: Vec<&Task> = refusing.iter().map(|it| it.task).collect();
        let (sockets, remedy) = explain(replicas, first, port);
        let has_clients = is_served || first.open().iter().any(|open| targets.contains(&open));
        let may_be_starting = refusing.iter().all(|it| {
            !contains(it.opened, port)
                && !it.is_bound_elsewhere(port)
                && now.duration_since(it.task.meta.updated_at) < SLOW_START_TIME
        });
        let severity = if has_clients || may_be_starting { Severity::Warning } else { Severity::Critical };
        let problem = replicas.problem(
            Kind::NotListening,
            severity,
            format!("replicas refuse port {port}: {sockets}"),
            remedy,
        );
        Some(
            problem
                .evidence([replicas.affected(&tasks)])
                .evidence(sources(spec, port).map(|(source, _)| format!("{source} leads to port {port}")))
                .delay(DELAY)
                .reported_by(nodes_of(&tasks)),
        )
    })
}

/// Returns the problem of replicas that listen on the port of their image, but not in their networks.
fn internal_problem(replicas: &Replicas<'_>, reports: &Reports) -> Option<Detected> {
    let attached = replicas.live().filter(|_| !replicas.service.spec.task.networks.is_empty());
    let refusing: Vec<(u16, TaskPorts<'_>)> = attached
        .filter_map(|task| observe(task, reports))
        .filter_map(|it| Some((it.reported?.unreachable_exposed_port?, it)))
        .collect();
    let (port, first) = refusing.first()?;
    let tasks: Vec<&Task> = refusing.iter().map(|(_, it)| it.task).collect();
    let (sockets, remedy) = explain_address(first, *port);
    let cause = format!("replicas refuse port {port}: {sockets}");
    Some(
        replicas
            .problem(Kind::NotListening, replicas.severity(&tasks), cause, remedy)
            .evidence([replicas.affected(&tasks), format!("its image exposes port {port}")])
            .delay(INTERNAL_DELAY)
            .reported_by(nodes_of(&tasks)),
    )
}

/// Returns `true` if clients are led to the replicas, none of which has opened a port yet.
pub(crate) fn is_awaited(replicas: &Replicas<'_>) -> bool {
    replicas.live().all(|task| task.status.listeners.as_ref().is_some_and(|it| it.open.is_empty()))
        && !target_ports(&replicas.service.spec).is_empty()
}

/// Returns `true` if the status of each live task whose sockets are observed lists all target ports.
pub(crate) fn has_opened_target_ports(replicas: &Replicas<'_>) -> bool {
    target_ports(&replicas.service.spec).into_iter().all(|port| {
        replicas.live().filter_map(|task| task.status.listeners.as_ref()).all(|it| contains(&it.open, port))
    })
}

fn observe<'a>(task: &'a Task, reports: &'a Reports) -> Option<TaskPorts<'a>> {
    let opened = &task.status.listeners.as_ref()?.open;
    let sockets = reports.get(&task.node?).map(|report| &report.tasks.sockets).filter(|all| !all.is_empty());
    let reported = sockets.and_then(|all| all.get(&task.id.to_string()));
    Some(TaskPorts { task, opened, reported })
}

/// Returns `false` for a task that an update is about to replace, and for a standby replica, which gets no traffic.
fn is_expected_to_listen(replicas: &Replicas<'_>, task: &Task, is_served: bool) -> bool {
    let is_updated = task.spec_version == replicas.service.spec_version;
    match replicas.service.is_rolling_out() {
        true => is_updated || replicas.is_update_paused() && !is_served,
        false => task.is_ready() || !is_served,
    }
}

/// Returns what a task listens on instead, and the remedy.
fn explain(replicas: &Replicas<'_>, task: &TaskPorts<'_>, port: u16) -> (String, Remedy) {
    let open = task.open();
    if task.is_bound_elsewhere(port)
        || open.is_empty() && !contains(task.opened, port) && task.unreachable().next().is_some()
    {
        return explain_address(task, port);
    }
    if contains(task.opened, port) {
        let text =
            "replace the tasks with --force; with a health check (--health-cmd), that happens by itself";
        return ("they have stopped listening on it".to_owned(), Remedy::advice(text));
    }
    // Another open port may be for management or metrics, so it is never proposed as the target.
    let settings = Vec::from_iter(sources(&replicas.service.spec, port).map(|(_, setting)| setting));
    let change = port_change(replicas, port, &open).unwrap_or_default();
    let text = match is_proven(replicas, port) {
        true => format!(
            "keep the port, which other tasks have opened; `drover service logs {}` shows how far the start is",
            replicas.name()
        ),
        false if !change.is_empty() => {
            format!("{change}: correct {}, or make it listen there", settings.join(" and "))
        }
        false => format!(
            "a program that starts slowly needs a health check (--health-cmd); otherwise make it listen on port \
             {port}, or correct {}",
            settings.join(" and ")
        ),
    };
    let ports = if open.is_empty() { "no TCP port".to_owned() } else { open.to_string() };
    (format!("they listen on {ports}"), Remedy::advice(text))
}

/// Names the revision that has replaced an open port with this one as the target.
fn port_change(replicas: &Replicas<'_>, port: u16, open: &PortSet) -> Option<String> {
    let mut revisions = replicas.view.revisions_of_service(replicas.service.id);
    let before = revisions.rfind(|it| !target_ports(&it.spec).contains(&port))?;
    let current = target_ports(&replicas.service.spec);
    let old =
        target_ports(&before.spec).into_iter().find(|it| contains(open, *it) && !current.contains(it))?;
    Some(format!("revision {} has changed the port from {old} to {port}", before.id.number + 1))
}

/// Returns `true` if a present or earlier task has opened a port.
fn is_proven(replicas: &Replicas<'_>, port: u16) -> bool {
    replicas.tasks.iter().filter_map(|task| task.status.listeners.as_ref()).any(|it| contains(&it.open, port))
}

fn explain_address(task: &TaskPorts<'_>, port: u16) -> (String, Remedy) {
    let addresses = name_some(task.unreachable().map(ToString::to_string));
    (
        format!("they listen on {addresses}, which clients cannot reach"),
        Remedy::advice(format!("make the program listen on 0.0.0.0:{port}")),
    )
}

/// Returns what leads clients to a port, each with the setting that has the number.
fn sources(spec: &ServiceSpec, port: u16) -> impl Iterator<Item = (&'static str, &'static str)> {
    let is_published = published(spec).any(|it| it.target == port);
    let is_balanced = spec.labels.extensions().traffic.balanced_ports.contains(&port);
    let sources = [
        (is_published, "a published port", "the target of the published port"),
        (contains(&routed_ports(spec), port), "a route", "the port of the route (drover.route.port=PORT)"),
        (is_balanced, "--balance-requests", "--balance-requests"),
    ];
    sources.into_iter().filter_map(|(applies, source, setting)| applies.then_some((source, setting)))
}

/// Returns the remedies for a task that does not listen on these ports yet.
pub(crate) fn listen_help(spec: &ServiceSpec, awaited: &PortSet) -> String {
    let settings: BTreeSet<_> = awaited.iter().flat_map(|port| sources(spec, port)).map(|it| it.1).collect();
    let settings = Vec::from_iter(settings);
    let alternative = match settings.is_empty() {
        true => {
            "if it is not meant to listen there, a health check (--health-cmd) decides instead".to_owned()
        }
        false => format!("if it listens on another port or on none, correct {}", settings.join(" and ")),
    };
    format!(
        "drover service logs {} shows its output. It must listen on 0.0.0.0, not on 127.0.0.1; {alternative}",
        spec.name
    )
}

/// Returns the TCP ports to which clients are led.
pub(crate) fn target_ports(spec: &ServiceSpec) -> BTreeSet<u16> {
    let balanced = spec.labels.extensions().traffic.balanced_ports.iter().copied();
    published(spec).map(|port| port.target).chain(routed_ports(spec).iter()).chain(balanced).collect()
}

fn published(spec: &ServiceSpec) -> impl Iterator<Item = &PortSpec> {
    spec.endpoint.ports.iter().filter(|port| port.protocol == Protocol::Tcp)
}

/// Returns the ports of routes. The proxy answers redirects itself.
fn routed_ports(spec: &ServiceSpec) -> PortSet {
    spec.routes().iter().filter(|route| !route.is_redirect()).map(|route| route.port).collect()
}

fn contains(ports: &PortSet, port: u16) -> bool {
    ports.iter().any(|other| other == port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_does_not_blame_a_udp_port() {
        let mut spec = testkit::notation::service("web publish=53:53").spec;
        spec.endpoint.ports[0].protocol = Protocol::Udp;

        let help = listen_help(&spec, &PortSet::from_iter([53]));

        assert!(!help.contains("published port"), "{help}");
    }

    #[test]
    fn help_names_the_setting_that_leads_to_the_closed_port() {
        let words =
            "web drover.route=http://a.test drover.route.port=80 publish=90:81 drover.balance_requests=82";
        let mut spec = testkit::notation::service(words).spec;
        spec.endpoint.route_format = Some(model::LabelFormat::Drover);

        for port in 80..=83 {
            let help = listen_help(&spec, &PortSet::from_iter([port]));

            let named =
                ["drover.route.port", "published port", "--balance-requests"].map(|text| help.contains(text));
            assert_eq!(named, [port == 80, port == 81, port == 82], "{help}");
        }
    }
}
