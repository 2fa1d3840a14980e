//! The messages between the daemon and the process. Builds of different versions exchange them, so that the
//! serialized names must stay. Only those that `Dataplane` sends solely over its own lasting connection, such as
//! `ChangeServices`, stay within one build.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use ingress::{
    EndpointDelta, HostCertificate, ListenError, Load, NodeHealth, Policy, PortCounters, PublishedPort,
    RequestOutcomes, Responses, RouteDelta, RoutedService, Routing, ServiceChange, ServiceCounters, Span,
    Table, TakeoverError, Transport, TrustedProxies, VersionQuery, VirtualIp, VirtualIpDelta,
};
use serde::{Deserialize, Serialize};

use crate::DaemonSockets;
use crate::containers::ContainerChange;

/// The first message of the process on each connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub build: String,
    /// The network in whose namespace the backends are.
    pub network: String,
}

/// A request of the daemon.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Replace the table.
    Replace(Table),
    /// Replace and remove single entries of the table.
    Change(TableChange),
    /// Add and remove backends of ports.
    #[serde(rename = "Turn")]
    ApplyDeltas(Vec<EndpointDelta>),
    /// Add and remove backends of services with routes.
    ApplyRouteDeltas(Vec<RouteDelta>),
    /// Replace and remove single services and certificates.
    ChangeServices(ServiceChange),
    /// Add and remove backends of virtual IPs.
    ApplyVirtualIpDeltas(Vec<VirtualIpDelta>),
    /// Change the containers that call virtual IPs.
    Containers(ContainerChange),
    /// Retry requests that wait for these tasks, whose nodes are down.
    MarkLost(Vec<String>),
    /// Serve a TCP port that another program holds.
    TakeOver(u16),
    /// Send the routes and certificates of the table.
    Routing,
    /// Change the log level.
    Log { level: String },
    /// Change the share of HTTP requests that begin a trace.
    Trace { ratio: f64 },
    /// Send the traffic counters of all ports.
    Counters,
    /// Send the counters of all services.
    ServiceCounters,
    /// Send the load of the measured services.
    Load,
    /// Send the outcomes of requests, and forget them.
    TakeOutcomes,
    /// Send the responses of versions of services, and start probes.
    Responses(Vec<VersionQuery>),
    /// Send the services whose clients wait for a first replica, once they differ from the known ones.
    WaitForHeld { known: BTreeSet<String>, timeout: Duration },
    /// Send the spans of traced requests, and forget them.
    TakeSpans,
    /// Store the attached sockets for a later daemon, in place of those of the same name.
    #[serde(rename = "Keep")]
    StoreFds { name: String },
    /// Remove the stored sockets of a name.
    #[serde(rename = "Forget")]
    RemoveFds { name: String },
    /// Hide these files of stored sockets whenever a daemon has ended.
    HideWithoutDaemon(DaemonSockets),
    /// Send all stored sockets.
    #[serde(rename = "ShowKept")]
    ListFds,
    /// Send all sockets, close them, and exit after the last connection.
    HandOver,
    /// Keep the table from expiring.
    Heartbeat,
    /// Exit at once.
    End,
}

/// A reply of the process.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// The request was executed; these ports could not be opened.
    Done(Vec<ListenFailure>),
    Counters(Vec<PortCounters>),
    ServiceCounters(Vec<ServiceCounters>),
    Load(BTreeMap<String, Load>),
    Responses(BTreeMap<String, Vec<Responses>>),
    Outcomes(BTreeMap<String, RequestOutcomes>),
    Held(BTreeSet<String>),
    Spans(Vec<Span>),
    Routing(Routing),
    TakenOver(Result<(), TakeoverError>),
    /// The number of frames with stored sockets that follow.
    #[serde(rename = "Kept")]
    StoredFds(usize),
    /// The number of frames that follow with the sockets of one port each. The stored sockets come after them.
    HandedOver(usize),
}

/// The message to which the listening sockets of a port are attached.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ListenerHeader {
    pub port: u16,
    pub transport: Transport,
}

/// The message to which stored sockets are attached.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredFdHeader {
    pub name: String,
}

/// A published port that could not be opened. The process retries it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListenFailure {
    pub port: u16,
    pub transport: Transport,
    /// The error message of the kernel.
    pub error: String,
}

impl From<ListenError> for ListenFailure {
    fn from(problem: ListenError) -> Self {
        let ListenError { port, transport, error } = problem;
        Self { port, transport, error: error.to_string() }
    }
}

/// The difference between two tables. Processes of other builds receive it only from [`removal`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TableChange {
    ports: MapChange<u16, PublishedPort>,
    services: MapChange<String, RoutedService>,
    certificates: MapChange<String, HostCertificate>,
    local_subnets: Vec<(Ipv4Addr, u8)>,
    #[serde(default)]
    policies: MapChange<String, Policy>,
    #[serde(default)]
    virtual_ips: MapChange<String, VirtualIp>,
    /// `None` if they are unchanged.
    #[serde(default)]
    trusted_proxies: Option<TrustedProxies>,
    /// `None` if it is unchanged.
    #[serde(default)]
    health: Option<NodeHealth>,
}

#[derive(Debug, Serialize, Deserialize)]
struct MapChange<K: Ord, V> {
    put: BTreeMap<K, V>,
    removed: Vec<K>,
}

/// Returns the request that turns one table into another.
pub(crate) fn diff(before: &Table, after: &Table) -> Request {
    let Table {
        ports,
        routing: Routing { services, certificates, trusted_proxies, health },
        local_subnets,
        policies,
        virtual_ips,
    } = after;
    Request::Change(TableChange {
        ports: MapChange::between(&before.ports, ports),
        services: MapChange::between(&before.routing.services, services),
        certificates: MapChange::between(&before.routing.certificates, certificates),
        local_subnets: local_subnets.clone(),
        trusted_proxies: (before.routing.trusted_proxies != *trusted_proxies)
            .then(|| trusted_proxies.clone()),
        health: (before.routing.health != *health).then_some(*health),
        policies: MapChange::between(&before.policies, policies),
        virtual_ips: MapChange::between(&before.virtual_ips, virtual_ips),
    })
}

/// Returns the request that removes ports. The next table restores the local subnets, which it has to replace.
pub(crate) fn removal(ports: Vec<u16>) -> Request {
    let ports = ports.into_iter().map(|port| (port, PublishedPort::default())).collect();
    diff(&Table { ports, ..Table::default() }, &Table::default())
}

impl TableChange {
    pub(crate) fn apply(self, table: &mut Table) {
        let TableChange {
            ports,
            services,
            certificates,
            local_subnets,
            policies,
            virtual_ips,
            trusted_proxies,
            health,
        } = self;
        ports.apply(&mut table.ports);
        services.apply(&mut table.routing.services);
        certificates.apply(&mut table.routing.certificates);
        policies.apply(&mut table.policies);
        virtual_ips.apply(&mut table.virtual_ips);
        table.local_subnets = local_subnets;
        table.routing.health = health.unwrap_or(table.routing.health);
        if let Some(proxies) = trusted_proxies {
            table.routing.trusted_proxies = proxies;
        }
    }
}

impl<K: Ord, V> Default for MapChange<K, V> {
    fn default() -> Self {
        Self { put: BTreeMap::new(), removed: Vec::new() }
    }
}

impl<K: Ord + Clone, V: PartialEq + Clone> MapChange<K, V> {
    fn between(before: &BTreeMap<K, V>, after: &BTreeMap<K, V>) -> Self {
        let changed = after.iter().filter(|(key, value)| before.get(key) != Some(value));
        Self {
            put: changed.map(|(key, value)| (key.clone(), value.clone())).collect(),
            removed: before.keys().filter(|key| !after.contains_key(key)).cloned().collect(),
        }
    }

    fn apply(self, map: &mut BTreeMap<K, V>) {
        self.removed.iter().for_each(|key| drop(map.remove(key)));
        map.extend(self.put);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(ports: &[(u16, usize)]) -> Table {
        let backends = |count: usize| {
            (0..count)
                .map(|index| ingress::Backend::new(([10, 0, 0, index as u8], 80).into(), index.to_string()))
        };
        Table {
            ports: ports.iter().map(|(port, count)| (*port, backends(*count).collect())).collect(),
            ..Table::default()
        }
    }

    #[test]
    fn only_ports_that_differ_are_sent() {
        let before = table(&[(1, 1), (2, 2), (3, 3)]);
        let mut after = table(&[(1, 1), (2, 3), (4, 1)]);
        after.routing.health.is_drained = true;

        let Request::Change(change) = diff(&before, &after) else { panic!("a change") };

        assert_eq!(change.ports.put.keys().copied().collect::<Vec<_>>(), [2, 4]);
        assert_eq!(change.ports.removed, [3]);
        let mut changed = before;
        change.apply(&mut changed);
        assert_eq!(changed, after);
    }
}
