//! Adds up the reports of nodes for one service, and finds what is missing; pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engine_json::extension::{LOAD_HEARTBEAT, LoadQuery, LoadReport, LoadSources};
use model::{
    ForwardingMode, LoadSignal, Node, NodeId, NodeState, Service, ServiceSpec, Task, TaskState, Timestamp,
};
use store::View;

use crate::warm_up::WarmUp;

/// The age at which a report counts as missing.
pub(crate) const REPORT_AGE_MAX: Duration = LOAD_HEARTBEAT.saturating_mul(3);
/// Keeps a program that exits at once from being started in a busy loop.
const EXITED_AGE_MIN: Duration = Duration::from_secs(5);
/// Workers are not trusted, and one infinite value would stay in an average for ever.
const VALUE_MAX: f64 = 1e15;

/// A report with the query that it answers, and the time of its arrival.
pub(crate) struct ReceivedReport {
    pub report: LoadReport,
    pub query: Arc<LoadQuery>,
    pub at: Duration,
}

/// The state and the load of a service at one time.
#[derive(Debug, Default)]
pub(crate) struct Observation {
    pub replicas: u64,
    pub warm_replicas: u64,
    /// The totals of what was measured.
    pub load: BTreeMap<LoadSignal, f64>,
    /// Set if the service has just been used in any way.
    pub has_traffic: bool,
    /// Set if clients wait in a proxy, or are rejected.
    pub has_backlog: bool,
    /// Set if the replicas have exited successfully, and are not restarted.
    pub has_exited: bool,
    /// The time of the oldest report that was used.
    pub measured_at: Duration,
    pub blocker: Option<ScaleDownBlocker>,
}

/// A reason not to scale down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ScaleDownBlocker {
    Update,
    /// Without replicas, a service that has never started would satisfy those that depend on it.
    NoneReady,
    WarmUp,
    /// The name of a node, and the cause.
    Unmeasured(String, &'static str),
}

/// Returns what nodes have to measure for a service.
pub(crate) fn sources(service: &Service) -> LoadSources {
    let spec = &service.spec;
    let targets = spec.load_targets().unwrap_or_default();
    let has = |signal| targets.contains_key(&signal);
    let scales_from_zero = spec.labels.extensions().autoscale.scales_from_zero();
    let bypasses_proxy = spec.endpoint.host_ports().next().is_some() || may_have_earlier_connections(service);
    let http_ports = http_ports(spec);
    LoadSources {
        proxy: has(LoadSignal::Requests)
            || scales_from_zero
            || has(LoadSignal::Connections) && !http_ports.is_empty(),
        sockets: has(LoadSignal::Connections) || scales_from_zero && bypasses_proxy,
        http_ports,
        cgroups: has(LoadSignal::Cpu) || has(LoadSignal::Memory),
        active_connections: false,
    }
}

/// Returns `true` if tasks may have run before the lower bound became 0. Connections to the virtual IP from that time do
/// not pass the proxy.
fn may_have_earlier_connections(service: &Service) -> bool {
    let has_kept_tasks =
        service.revisions.previous.as_ref().is_some_and(|previous| previous.version == service.spec_version);
    let mut decisions = service.scaling_decisions.iter();
    let was_at_zero = decisions.any(|it| it.from == 0 && it.based_on > service.spec_based_on);
    !service.spec.task.networks.is_empty() && has_kept_tasks && !was_at_zero
}

/// Returns the target ports to which proxies send HTTP requests, except those that are also published in host mode or
/// as TCP ports.
fn http_ports(spec: &ServiceSpec) -> BTreeSet<u16> {
    let extensions = spec.labels.extensions();
    let is_http = |target: &u16| extensions.port(*target).forwarding_mode == ForwardingMode::Http;
    let (mut http, mut other): (BTreeSet<u16>, _) =
        spec.endpoint.ingress_ports().map(|port| port.target).partition(is_http);
    http.extend(spec.routes().iter().map(|route| route.port));
    http.extend(&extensions.traffic.balanced_ports);
    other.extend(spec.endpoint.host_ports().map(|port| port.target));
    &http - &other
}

/// All that the leader knows at one time.
pub(crate) struct Observer<'a> {
    pub view: &'a View,
    pub reports: &'a BTreeMap<NodeId, ReceivedReport>,
    /// The monotonic time of reports.
    pub now: Duration,
    /// The time of the log.
    pub log_time: Timestamp,
}

impl Observer<'_> {
    pub fn observe(&self, service: &Service) -> Observation {
        let (id, sources) = (service.id.to_string(), sources(service));
        let targets = service.spec.load_targets().unwrap_or_default();
        let replicas = service.spec.replicas().unwrap_or_default();
        let mut observation = Observation { replicas, measured_at: self.now, ..Observation::default() };
        let is_up = |node: &&Arc<Node>| node.status.state != NodeState::Down;
        let warm_up = WarmUp::of(self.view, service, self.log_time);
        let mut has_ready_task = false;
        let tasks = self.view.tasks_of_service(service.id);
        for task in tasks.filter(|task| task.is_live() && task.is_ready()) {
            let Some(node) = task.node.and_then(|node| self.view.node(node)).filter(is_up) else { continue };
            has_ready_task = true;
            self.add_task(&mut observation, task, node, &sources, &targets, &warm_up);
        }
        // Clients may reach the proxy of any node.
        for node in self.view.nodes().take_while(|_| sources.proxy).filter(is_up) {
            self.add_proxy(&mut observation, &id, node);
        }
        if service.is_rolling_out() {
            observation.blocker = Some(ScaleDownBlocker::Update);
        } else if !has_ready_task && replicas > 0 {
            observation.blocker = Some(ScaleDownBlocker::NoneReady);
            observation.has_exited = self.has_exited(service);
        }
        observation
    }

    fn has_exited(&self, service: &Service) -> bool {
        let tasks = || self.view.tasks_of_service(service.id);
        let is_over = |task: &Arc<Task>| {
            task.desired_state.is_stop()
                && self.log_time.duration_since(task.meta.created_at) >= EXITED_AGE_MIN
        };
        let newest = tasks().max_by_key(|task| task.meta.created_at);
        tasks().all(is_over) && newest.is_some_and(|task| task.status.state == TaskState::Complete)
    }

    fn add_task(
        &self,
        observation: &mut Observation,
        task: &Task,
        node: &Node,
        sources: &LoadSources,
        targets: &BTreeMap<LoadSignal, f64>,
        warm_up: &WarmUp,
    ) {
        let is_warm = warm_up.is_over(task);
        observation.warm_replicas += u64::from(is_warm);
        if !sources.sockets && !sources.cgroups {
            return;
        }
        let Some(received) = self.report_of(observation, node) else { return };
        let load = received.report.tasks.get(&task.id.to_string()).copied().unwrap_or_default();
        observation.has_traffic |= load.is_receiving || load.connections.is_some_and(|count| count > 0.0);
        if sources.cgroups && !is_warm {
            observation.blocker.get_or_insert(ScaleDownBlocker::WarmUp);
        }
        for (signal, value, is_needed) in [
            (LoadSignal::Connections, load.connections, sources.sockets),
            (LoadSignal::Cpu, load.cpu, targets.contains_key(&LoadSignal::Cpu) && is_warm),
            (LoadSignal::Memory, load.memory_bytes, targets.contains_key(&LoadSignal::Memory) && is_warm),
        ] {
            match value {
                _ if !is_needed => {}
                Some(value) => observation.add(signal, value),
                None => observation.record_missing(node, "a replica is not measured"),
            }
        }
    }

    fn add_proxy(&self, observation: &mut Observation, service: &str, node: &Node) {
        let Some(ReceivedReport { report, query, .. }) = self.report_of(observation, node) else { return };
        let Some(sources) = query.services.get(service).filter(|sources| sources.proxy) else {
            return observation.record_missing(node, "it has not reported yet");
        };
        let Some(loads) = &report.proxy else {
            return observation.record_missing(node, "its proxy does not answer");
        };
        if let Some(load) = loads.get(service) {
            observation.has_traffic = true;
            observation.has_backlog |= load.has_backlog;
            observation.add(LoadSignal::Requests, load.requests);
            observation.add(LoadSignal::Connections, load.held_connections);
            if !sources.http_ports.is_empty() {
                // In place of the proxy's pool, which lacks queued requests and outlasts its clients.
                observation.add(LoadSignal::Connections, load.requests);
            }
        }
    }

    fn report_of(&self, observation: &mut Observation, node: &Node) -> Option<&ReceivedReport> {
        let received = self.reports.get(&node.id).filter(|received| self.now < received.at + REPORT_AGE_MAX);
        match received {
            Some(received) => observation.measured_at = observation.measured_at.min(received.at),
            None => observation.record_missing(node, "it does not report"),
        }
        received
    }
}

impl Observation {
    fn add(&mut self, signal: LoadSignal, value: f64) {
        *self.load.entry(signal).or_default() += value.clamp(0.0, VALUE_MAX);
    }

    fn record_missing(&mut self, node: &Node, cause: &'static str) {
        self.blocker = Some(ScaleDownBlocker::Unmeasured(node.name(), cause));
    }
}

#[cfg(test)]
mod tests {
    use engine_json::extension::{ProxyLoad, TaskLoad};
    use testkit::notation::{NOW, id_bits, parse};

    use super::*;

    /// Observes a cluster in which only node `a` reports: 3 requests, and one CPU for each task of any node.
    fn observe(nodes: &str, service: &str, change: fn(&mut ReceivedReport)) -> Observation {
        let mut view =
            parse(&format!("node a | {nodes} | web drover.autoscale=1..9 drover.autoscale.target={service}"));
        for task in view.clone().tasks() {
            let meta = model::Meta { updated_at: task.status.at, ..task.meta };
            view.apply_unchecked(&store::Change::Put(Task { meta, ..Task::clone(task) }.into()));
        }
        let service = view.service_by_name("web").unwrap();
        let load = TaskLoad { cpu: Some(1.0), memory_bytes: Some(1.0), ..TaskLoad::default() };
        let report = LoadReport {
            proxy: Some(
                [(service.id.to_string(), ProxyLoad { requests: 3.0, ..ProxyLoad::default() })].into(),
            ),
            tasks: view.tasks().map(|task| (task.id.to_string(), load)).collect(),
        };
        let query = Arc::new(LoadQuery { services: [(service.id.to_string(), sources(service))].into() });
        let mut received = ReceivedReport { report, query, at: REPORT_AGE_MAX };
        change(&mut received);
        let reports = [(NodeId::from_bits(id_bits("a")), received)].into();
        Observer { view: &view, reports: &reports, now: REPORT_AGE_MAX, log_time: NOW }.observe(service)
    }

    fn unmeasured(node: &str, cause: &'static str) -> Option<ScaleDownBlocker> {
        Some(ScaleDownBlocker::Unmeasured(node.to_owned(), cause))
    }

    #[test]
    fn requests_need_a_current_report_of_each_node_that_is_not_down() {
        let blocker = |nodes, change| observe(nodes, "requests=1 : 1→a running", change).blocker;

        assert_eq!(blocker("node b down", |_| {}), None);
        assert_eq!(blocker("node b", |_| {}), unmeasured("b", "it does not report"));
        assert_eq!(
            blocker("node b down", |it| it.at = Duration::ZERO),
            unmeasured("a", "it does not report")
        );
        assert_eq!(
            blocker("node b down", |it| it.report.proxy = None),
            unmeasured("a", "its proxy does not answer")
        );
        assert_eq!(
            blocker("node b down", |it| it.query = Arc::default()),
            unmeasured("a", "it has not reported yet")
        );
    }

    #[test]
    fn service_has_exited_once_no_task_is_left_to_restart() {
        for (tasks, expected) in [
            ("1→a complete to-shutdown", true),
            ("1→a complete to-shutdown 0s made=1s", false),
            ("1→a complete to-shutdown, 1→a ready to-ready", false),
            ("1→a failed to-shutdown", false),
        ] {
            assert_eq!(
                observe("node b", &format!("cpu=1 : {tasks}"), |_| {}).has_exited,
                expected,
                "{tasks}"
            );
        }
    }

    #[test]
    fn cpu_counts_only_for_warm_tasks_of_the_reporting_node() {
        for (rest, cpu, blocker) in [
            (": 1→a running, 2→a running, 3→a starting", Some(2.0), None),
            (": 1→a running, 2→a running 1s made=1s", Some(1.0), Some(ScaleDownBlocker::WarmUp)),
            (": 1→a running, 2→b running", Some(1.0), unmeasured("b", "it does not report")),
            (": 1→a starting", None, Some(ScaleDownBlocker::NoneReady)),
            ("status=paused : 1→a running", Some(1.0), Some(ScaleDownBlocker::Update)),
        ] {
            let observed = observe("node b", &format!("cpu=1 {rest}"), |_| {});

            assert_eq!(
                (observed.load.get(&LoadSignal::Cpu).copied(), observed.blocker),
                (cpu, blocker),
                "{rest}"
            );
        }
    }

    #[test]
    fn requests_count_in_place_of_the_connections_to_http_ports() {
        for (words, ports, connections) in [
            ("publish=90:80", vec![], None),
            ("publish=90:80 drover.port.80.app_protocol=http", vec![80], Some(3.0)),
            ("publish=90:80 drover.balance_requests=81", vec![81], Some(3.0)),
            ("publish=90:80 drover.balance_requests=80", vec![], None),
        ] {
            let service = testkit::notation::service(&format!("web {words}"));

            let observed = observe("node b down", &format!("connections=1 {words} : 1→a running"), |_| {});

            assert_eq!(Vec::from_iter(sources(&service).http_ports), ports, "{words}");
            assert_eq!(observed.load.get(&LoadSignal::Connections).copied(), connections, "{words}");
        }
    }
}
