//! Service endpoints: endpoint mode, published ports and virtual IPs.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use crate::{Invalid, LabelFormat, NetworkId};

/// The endpoint specification of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EndpointSpec {
    pub mode: EndpointMode,
    pub ports: Vec<PortSpec>,
    /// The labels of the service that have routes, if any. Written by `control` with each spec, never by users.
    pub route_format: Option<LabelFormat>,
    /// Set if other stacks may use the middlewares in these labels. Written in the same way.
    pub shares_middlewares: bool,
}

/// The way a service's name resolves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum EndpointMode {
    /// To a virtual IP that is load balanced over the tasks.
    #[default]
    Vip,
    /// To the addresses of all tasks (DNS round robin).
    Dnsrr,
}

/// A published port as specified by the user.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortSpec {
    /// A name without further meaning.
    pub name: String,
    pub protocol: Protocol,
    /// The port inside the container.
    pub target: u16,
    /// The port outside; 0 allocates one.
    pub published: u16,
    pub mode: PublishMode,
    /// The addresses of a node on which the port is open, sorted; empty for all. Written by
    /// [`ServiceSpec::with_host_ips`](crate::ServiceSpec::with_host_ips). Allocated ports and tasks outlive the label.
    pub host_ips: Vec<IpAddr>,
}

impl PortSpec {
    /// Returns `true` if the port is not open on all addresses.
    pub fn is_restricted(&self) -> bool {
        !self.host_ips.is_empty()
    }
}

impl fmt::Display for PortSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.published != 0 {
            write!(f, "{}:", self.published)?;
        }
        write!(f, "{}/{}", self.target, self.protocol.as_str())
    }
}

/// A published port as allocated: a [`PortSpec`] whose `published` is never 0.
pub type PublishedPort = PortSpec;

/// A transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Protocol {
    Tcp,
    Udp,
    Sctp,
}

impl Protocol {
    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The nodes on which a port is published.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PublishMode {
    /// On every node, through the routing mesh.
    Ingress,
    /// On the nodes that run a task, for that task only.
    Host,
}

impl EndpointSpec {
    pub(crate) fn validate(&self) -> Result<(), Invalid> {
        let mut seen = BTreeSet::new();
        for port in &self.ports {
            if port.target == 0 {
                return Err(Invalid::because(
                    "invalid port: a published port needs a target port from 1 to 65535",
                ));
            }
            if self.mode == EndpointMode::Dnsrr && port.mode == PublishMode::Ingress {
                return Err(Invalid::because(
                    "EndpointSpec: port published with ingress mode can't be used with dnsrr mode",
                ));
            }
            if port.published != 0 && !seen.insert((port.published, port.protocol, port.mode)) {
                return Err(Invalid::because(format!(
                    "EndpointSpec: duplicate published ports provided: {}/{} is published twice",
                    port.published,
                    port.protocol.as_str()
                )));
            }
        }
        Ok(())
    }

    /// Returns `true` if the ingress proxy connects to the tasks.
    pub fn needs_ingress_network(&self) -> bool {
        self.route_format.is_some() || self.ingress_ports().next().is_some()
    }

    /// Returns the ports published on every node.
    pub fn ingress_ports(&self) -> impl Iterator<Item = &PortSpec> {
        self.ports.iter().filter(|port| port.mode == PublishMode::Ingress)
    }

    /// Returns the ports published only on the task's node.
    pub fn host_ports(&self) -> impl Iterator<Item = &PortSpec> {
        self.ports.iter().filter(|port| port.mode == PublishMode::Host)
    }
}

/// The allocated endpoint of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Endpoint {
    /// The spec for which the endpoint was allocated; absent before the first allocation.
    pub spec: Option<EndpointSpec>,
    pub ports: Vec<PublishedPort>,
    /// One virtual IP per network in `vip` mode.
    pub virtual_ips: Vec<VirtualIp>,
}

/// The virtual IP of a service on one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VirtualIp {
    pub network: NetworkId,
    pub address: Ipv4Addr,
}
