//! The host addresses of published ports. A label holds them, since clients drop unknown fields when they update a
//! service. They protect a port, so that whatever is ambiguous is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use crate::{Invalid, PortSpec, PredefinedNetwork, Protocol, PublishMode, ServiceSpec};

/// The limit per port. Each address takes a socket per thread of the proxy.
const ADDRESSES_MAX: usize = 8;

/// The value of the label: the addresses of the published ports that have one target.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HostIps {
    /// For the ports without an entry of their own.
    shared: BTreeSet<IpAddr>,
    /// By the published port in the spec, which is 0 for a dynamic one.
    by_port: BTreeMap<(u16, Protocol), BTreeSet<IpAddr>>,
}

/// Parses an address, with or without brackets.
pub fn parse_host_ip(text: &str) -> Option<IpAddr> {
    let text = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    text.parse().ok().map(|address: IpAddr| address.to_canonical())
}

impl HostIps {
    /// Returns the shortest value for these ports. Those without addresses get no entry.
    pub fn new(by_port: BTreeMap<(u16, Protocol), BTreeSet<IpAddr>>) -> Self {
        match by_port.values().next().filter(|first| by_port.values().all(|other| other == *first)) {
            Some(shared) => Self { shared: shared.clone(), by_port: BTreeMap::new() },
            None => Self { shared: BTreeSet::new(), by_port },
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        let mut parsed = Self::default();
        for entry in text.split(',').map(str::trim) {
            let Some((socket, name)) = entry.split_once('/') else {
                parsed.shared.insert(parse_host_ip(entry)?);
                continue;
            };
            let protocol =
                [Protocol::Tcp, Protocol::Udp].into_iter().find(|protocol| protocol.as_str() == name)?;
            let socket: SocketAddr = socket.parse().ok()?;
            parsed.by_port.entry((socket.port(), protocol)).or_default().insert(socket.ip().to_canonical());
        }
        Some(parsed)
    }

    /// Returns the addresses that are named for a port. More than the limit are cut to one too many, so that a long label
    /// is not copied for each port before it is refused.
    pub fn of(&self, published: u16, protocol: Protocol) -> impl Iterator<Item = IpAddr> {
        self.by_port
            .get(&(published, protocol))
            .unwrap_or(&self.shared)
            .iter()
            .copied()
            .take(ADDRESSES_MAX + 1)
    }
}

impl fmt::Display for HostIps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut entries: Vec<String> = self.shared.iter().map(IpAddr::to_string).collect();
        for ((port, protocol), addresses) in &self.by_port {
            entries.extend(
                addresses.iter().map(|ip| format!("{}/{}", SocketAddr::new(*ip, *port), protocol.as_str())),
            );
        }
        f.write_str(&entries.join(","))
    }
}

impl ServiceSpec {
    /// Gives the ports the addresses in the labels. [`Self::validate`] refuses a spec in which the two differ.
    pub fn with_host_ips(mut self) -> Self {
        let ports = self.ports_with_host_ips().collect();
        self.endpoint.ports = ports;
        self
    }

    /// Returns the ports as [`Self::with_host_ips`] writes them.
    pub fn ports_with_host_ips(&self) -> impl Iterator<Item = PortSpec> {
        self.endpoint.ports.iter().cloned().map(move |mut port| {
            if port.host_ips.is_empty() {
                port.host_ips = restriction(self.labels.extensions().host_ips.get(&port.target), &port);
            }
            port
        })
    }
}

fn restriction(label: Option<&HostIps>, port: &PortSpec) -> Vec<IpAddr> {
    let named = label.into_iter().flat_map(|label| label.of(port.published, port.protocol));
    named.filter(|address| !address.is_unspecified()).collect()
}

pub(crate) fn validate(spec: &ServiceSpec) -> Result<(), Invalid> {
    let labels = &spec.labels.extensions().host_ips;
    let mut unused: BTreeSet<u16> = labels.keys().copied().collect();
    let mut networks = spec.task.networks.iter();
    let is_on_host =
        networks.any(|network| PredefinedNetwork::find(&network.target) == Some(PredefinedNetwork::Host));
    for port in &spec.endpoint.ports {
        unused.remove(&port.target);
        let on_host = (is_on_host && port.is_restricted())
            .then_some("on the host network, the program chooses its address; configure it there");
        if let Some(reason) = problem(labels.get(&port.target), port).or(on_host) {
            let name = label::PORT_HOST_IP.for_port(port.target);
            return Err(Invalid::because(format!(
                "invalid host address of port {port} (label {name}): {reason}"
            )));
        }
    }
    unused.first().map_or(Ok(()), |target| {
        Err(Invalid::because(format!(
            "the label {} restricts no port, since none has the target {target}: name the port of the containers, or \
             remove the label (--label-rm) along with the port whose host address it stores",
            label::PORT_HOST_IP.for_port(*target)
        )))
    })
}

fn problem(label: Option<&HostIps>, port: &PortSpec) -> Option<&'static str> {
    if port.host_ips != restriction(label, port) {
        return Some("HostIPs is read-only; set the label");
    }
    let named = label?.of(port.published, port.protocol).count();
    let is_unusable = |address: &IpAddr| match address {
        IpAddr::V4(address) => address.is_multicast() || address.is_broadcast(),
        IpAddr::V6(address) => address.is_multicast() || address.is_unicast_link_local(),
    };
    let is_udp_on_host = (port.mode, port.protocol) == (PublishMode::Host, Protocol::Udp);
    let problems = [
        (named == 0, "only other ports of this target have one; name its address, or 0.0.0.0 for all"),
        (named > ADDRESSES_MAX, "a port may have 8 addresses; remove some"),
        (
            port.is_restricted() && port.host_ips.len() < named,
            "it is published both on all addresses and on a single one; remove one of the two",
        ),
        (
            port.host_ips.iter().any(is_unusable),
            "multicast, broadcast and IPv6 link-local addresses cannot be used; name another",
        ),
        (
            is_udp_on_host && port.host_ips.iter().any(IpAddr::is_ipv6),
            "UDP on an IPv6 address needs mode=ingress",
        ),
    ];
    problems.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
}
