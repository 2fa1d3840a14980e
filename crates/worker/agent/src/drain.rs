//! Decides for which connections a stopping task waits.
//!
//! A task that drains gets no new connections. While another replica takes them, a long wait costs nothing. Without one
//! the wait is an outage, and the idle connections of a pool would extend it to the whole timeout.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{ForwardingMode, Protocol, SpecVersion, StopCause, Task, TaskId, TaskState};
use tokio::sync::watch;
use wire::assignment::{AssignedEndpoint, AssignedPort, AssignmentItem, AssignmentItems, ItemKey};

use crate::runtime::{Runtime, TaskAssignment};

/// The time that clients have for further requests, as those of a transaction, in idle timeouts.
const REQUEST_DEADLINE_FACTOR: u32 = 5;
/// The time for which proxies ask the last replica of a version for the assets of pages that it has just served.
const ASSET_GRACE_PERIOD: Duration = Duration::from_secs(3);

/// The connections for which a stopping task waits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DrainScope {
    /// All that were used, since another replica takes the new ones, or the service is removed.
    Used,
    /// Those that are not idle, and those of HTTP proxies, which close a connection after its last response.
    Active {
        /// The time without data after which a connection is idle.
        idle_timeout: Duration,
        /// The time from which a connection that has been idle during the drain is no longer awaited.
        request_deadline: Option<Duration>,
        /// The service has a route or an HTTP port, which the ingress proxy serves.
        has_http_ingress: bool,
        /// The ports to which proxies balance the requests of other containers.
        balanced_ports: BTreeSet<u16>,
    },
}

impl DrainScope {
    /// Returns the scope for a task that is withdrawn in `items`.
    pub(crate) fn of(assignment: &TaskAssignment, items: &AssignmentItems) -> Self {
        match has_ready_replica(&assignment.task, items) || is_service_removed(&assignment.task, items) {
            true => Self::Used,
            false => Self::active(assignment, items),
        }
    }

    fn active(assignment: &TaskAssignment, items: &AssignmentItems) -> Self {
        let task = &assignment.task;
        let has_http_ingress = items.contains_key(&ItemKey::Routes(task.service))
            || ports(items)
                .any(|port| port.service == task.service && port.forwarding_mode == ForwardingMode::Http);
        let balanced_ports = match items.get(&ItemKey::Policy(task.service)) {
            Some(AssignmentItem::Policy(policy)) => policy.traffic.balanced_ports.clone(),
            _ => BTreeSet::new(),
        };
        let labels = &assignment.spec.service_labels;
        let idle_timeout = labels.extensions().drain_idle_timeout;
        // No replacement waits for a task that is removed.
        let request_deadline = (task.desired_state != TaskState::Remove && !labels.has_drain_timeout())
            .then(|| idle_timeout.saturating_mul(REQUEST_DEADLINE_FACTOR));
        Self::Active { idle_timeout, request_deadline, has_http_ingress, balanced_ports }
    }
}

/// Returns `true` if a user has removed a task, and no name, port or route leads to its service.
fn is_service_removed(task: &Task, items: &AssignmentItems) -> bool {
    let names = task.addresses.iter().map(|address| ItemKey::Service(address.network, task.service));
    task.desired_state == TaskState::Remove
        && task.is_stopped_for(StopCause::User)
        && !names.chain([ItemKey::Routes(task.service)]).any(|key| items.contains_key(&key))
        && ports(items).all(|port| port.service != task.service)
}

/// Returns `true` if another replica gets traffic in a network of the task.
pub(crate) fn has_ready_replica(task: &Task, items: &AssignmentItems) -> bool {
    ready_replicas(task, items).next().is_some()
}

fn ports(items: &AssignmentItems) -> impl Iterator<Item = &AssignedPort> {
    items
        .range(ItemKey::Port(0, Protocol::Tcp)..)
        .map_while(|(_, item)| if let AssignmentItem::Port(port) = item { Some(port) } else { None })
}

/// Waits while proxies may still ask a withdrawn task for assets.
pub(crate) async fn serve_assets(assignment: &TaskAssignment, items: &AssignmentItems) {
    if is_last_with_assets(assignment, items) {
        let timeout = assignment.spec.service_labels.extensions().drain_timeout;
        tokio::time::sleep(ASSET_GRACE_PERIOD.min(timeout)).await;
    }
}

/// Returns `true` if a task serves HTTP through proxies, and only replicas of other versions remain.
fn is_last_with_assets(assignment: &TaskAssignment, items: &AssignmentItems) -> bool {
    let DrainScope::Active { has_http_ingress, balanced_ports, .. } = DrainScope::active(assignment, items)
    else {
        return false;
    };
    let versions = ready_replicas(&assignment.task, items).map(|it| it.spec_version);
    let mut known = versions.filter(|version| *version != SpecVersion::default()).peekable();
    (has_http_ingress || !balanced_ports.is_empty())
        && known.peek().is_some()
        && known.all(|version| version != assignment.task.spec_version)
}

/// Waits for the requests that have outlasted the drain, as long as managers [allow](Task::has_extended_drain) it. Idle
/// connections do not count, since a pool would keep the task until the timeout.
pub(crate) async fn extend(
    runtime: &dyn Runtime,
    mut assignments: watch::Receiver<TaskAssignment>,
    items: &AssignmentItems,
) {
    let mut assignment = assignments.borrow().clone();
    if !assignment.task.has_extended_drain() {
        return;
    }
    let Some(labels) = assignment.spec.service_labels.with_extended_drain() else { return };
    Arc::make_mut(&mut assignment.spec).service_labels = labels;
    let scope = DrainScope::active(&assignment, items);
    let revoked = async { drop(assignments.wait_for(|it| !it.task.has_extended_drain()).await) };
    tokio::select! {
        () = runtime.drain(&assignment, &scope) => {}
        () = revoked => {}
    }
}

/// Returns the endpoints of the other replicas that get traffic in a network of the task.
fn ready_replicas<'a>(
    task: &'a Task,
    items: &'a AssignmentItems,
) -> impl Iterator<Item = &'a AssignedEndpoint> {
    let endpoints = task.addresses.iter().flat_map(|address| {
        let key = |task| ItemKey::Endpoint(address.network, TaskId::from_bits(task));
        items.range(key(0)..=key(u128::MAX))
    });
    endpoints
        .filter_map(|(_, item)| if let AssignmentItem::Endpoint(it) = item { Some(it) } else { None })
        .filter(|it| it.service == task.service && it.task != task.id && it.serving && !it.is_waiting)
}

#[cfg(test)]
mod tests {
    use model::{NodeId, PortTimeouts, ServiceId, TrafficPolicy};
    use testkit::notation::{self, id_bits};
    use wire::assignment::{AssignedPolicy, AssignedService};

    use super::*;

    const STOPPING: &str = "1→a running to-shutdown ip=back:10.0.1.2";

    fn scope(services: &str, further: Option<AssignmentItem>) -> DrainScope {
        let (assignment, items) = stopping(services, further);
        DrainScope::of(&assignment, &items)
    }

    /// Returns the task that stops on node `a`. A task in the state `starting` stands for one that waits
    /// for a port.
    fn stopping(services: &str, further: Option<AssignmentItem>) -> (TaskAssignment, AssignmentItems) {
        let view = notation::parse(&format!("node a | node b | net back | net front | {services}"));
        let own_node = Some(NodeId::from_bits(id_bits("a")));
        let own_tasks = || view.tasks().filter(|task| task.node == own_node);
        let endpoints = view.tasks().map(|task| AssignedEndpoint {
            network: task.addresses[0].network,
            task: task.id,
            service: task.service,
            address: task.addresses[0].address,
            node: task.node.unwrap(),
            serving: task.is_live(),
            name: String::new(),
            hostname: String::new(),
            is_node_down: false,
            accepts_client_address: false,
            spec_version: task.spec_version,
            is_waiting: task.status.state == TaskState::Starting,
            is_fallback: false,
        });
        let items =
            endpoints.map(AssignmentItem::Endpoint).chain(own_tasks().cloned().map(AssignmentItem::Task));
        let items = items.chain(further).map(|item| (item.key(), item)).collect();
        let task = Arc::clone(own_tasks().find(|task| !task.is_live()).unwrap());
        let spec = Arc::clone(view.template(task.template_id()).unwrap());
        (TaskAssignment { task, spec, ..crate::fake::assignment("1→a running") }, items)
    }

    fn service_name() -> AssignmentItem {
        AssignmentItem::Service(AssignedService {
            network: model::NetworkId::from_bits(id_bits("back")),
            service: ServiceId::from_bits(id_bits("db")),
            name: "db".to_owned(),
            aliases: Vec::new(),
            stack: None,
            virtual_ip: None,
            ports: Vec::new(),
        })
    }

    #[test]
    fn removed_service_drains_all_used_connections() {
        for (item, state, expected) in [
            (None, TaskState::Remove, true),
            (None, TaskState::Shutdown, false),
            (Some(service_name()), TaskState::Remove, false),
        ] {
            let (mut assignment, items) = stopping(&format!("db : {STOPPING}"), item);
            let task = Arc::make_mut(&mut assignment.task);
            task.desired_state = TaskState::Running;
            task.request_stop(state, StopCause::User);

            assert_eq!(DrainScope::of(&assignment, &items) == DrainScope::Used, expected, "{state:?}");
        }
    }

    #[test]
    fn only_the_last_replica_of_a_version_with_http_serves_assets() {
        let policy = AssignmentItem::Policy(AssignedPolicy {
            service: ServiceId::from_bits(id_bits("web")),
            traffic: TrafficPolicy { balanced_ports: [80].into(), ..TrafficPolicy::default() },
            is_autoscaled: false,
            scales_from_zero: false,
            has_several_replicas: false,
            has_planned_gap: false,
        });
        for (service, others, expected) in [
            ("web", "", false),
            ("web", ", 2→b running ip=back:10.0.1.3", true),
            ("web", ", 2→b running ip=back:10.0.1.3, 3→b running v1 ip=back:10.0.1.4", false),
            ("db", ", 2→b running ip=back:10.0.1.3", false),
        ] {
            let (assignment, items) =
                stopping(&format!("{service} v2 : {STOPPING} v1{others}"), Some(policy.clone()));

            assert_eq!(is_last_with_assets(&assignment, &items), expected, "{service}{others}");
        }
    }

    #[test]
    fn idle_connections_are_awaited_only_while_another_replica_takes_new_ones() {
        for (options, others, is_awaited) in [
            ("", "", false),
            ("", ", 2→b running ip=back:10.0.1.3", true),
            ("", ", 1→a running ip=back:10.0.1.3", true),
            ("", ", 2→b starting ip=back:10.0.1.3", false),
            ("", ", 2→b running to-shutdown ip=back:10.0.1.3", false),
            ("", ", 1→b running ip=front:10.0.2.3", false),
            ("", " | web : 1→b running ip=back:10.0.1.3", false),
            ("volume=data", ", 1→a starting ip=back:10.0.1.3", false),
            ("volume=data", ", 1→a running ip=back:10.0.1.3", true),
            ("volume=data", ", 2→a running ip=back:10.0.1.3", true),
            ("volume-ro=data", ", 1→a running ip=back:10.0.1.3", true),
        ] {
            let scope = scope(&format!("db {options} : {STOPPING}{others}"), None);

            assert_eq!(scope == DrainScope::Used, is_awaited, "{options}{others}");
        }
    }

    #[test]
    fn all_requests_are_awaited_if_no_replacement_waits_or_the_user_has_set_a_timeout() {
        for service in [
            "db : 1→a running to-remove ip=back:10.0.1.2",
            &format!("db drover.drain.timeout=10s : {STOPPING}"),
        ] {
            assert!(
                matches!(
                    scope(service, Some(service_name())),
                    DrainScope::Active { request_deadline: None, .. }
                ),
                "{service}"
            );
        }
    }

    #[test]
    fn service_scaled_to_zero_waits_for_requests_but_not_for_idle_connections() {
        let tasks = "db : 1→a running to-remove ip=back:10.0.1.2, 2→b running to-remove ip=back:10.0.1.3";

        assert!(matches!(
            scope(tasks, Some(service_name())),
            DrainScope::Active { request_deadline: None, has_http_ingress: false, .. }
        ));
    }

    #[test]
    fn only_replica_waits_for_the_connections_of_http_proxies() {
        let port = |service, forwarding_mode| {
            AssignmentItem::Port(AssignedPort {
                port_moves: Vec::new(),
                published: 8080,
                protocol: Protocol::Tcp,
                target: 80,
                service: ServiceId::from_bits(id_bits(service)),
                service_name: String::new(),
                forwarding_mode,
                timeouts: PortTimeouts::default(),
                preserves_client_address: false,
                host_ips: Vec::new(),
            })
        };
        let policy = AssignmentItem::Policy(AssignedPolicy {
            service: ServiceId::from_bits(id_bits("web")),
            traffic: TrafficPolicy { balanced_ports: [80].into(), ..TrafficPolicy::default() },
            is_autoscaled: false,
            scales_from_zero: false,
            has_several_replicas: false,
            has_planned_gap: false,
        });

        for (item, has_http_ingress, balanced_ports) in [
            (port("web", ForwardingMode::Http), true, BTreeSet::new()),
            (port("web", ForwardingMode::Bytes), false, BTreeSet::new()),
            (port("other", ForwardingMode::Http), false, BTreeSet::new()),
            (policy, false, [80].into()),
        ] {
            let scope = scope(&format!("web : {STOPPING}"), Some(item));

            let (idle_timeout, request_deadline) = (Duration::from_millis(200), Some(Duration::from_secs(1)));
            assert_eq!(
                scope,
                DrainScope::Active { idle_timeout, request_deadline, has_http_ingress, balanced_ports }
            );
        }
    }
}
