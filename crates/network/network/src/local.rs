//! Local networks, which exist on one host only, and the attachments of containers to them.

mod attach;
pub(crate) mod link;
pub(crate) mod networks;
pub(crate) mod overlay;
pub(crate) mod ports;
mod reconcile;
pub(crate) mod record;
mod vlan;

use std::net::{IpAddr, Ipv4Addr};

use packet_filter::LocalBridge;

use crate::{HostPort, InterfaceOptions, Ipv4Net, Ipv6Interface, Ipv6Request, Ipv6Subnet, Mac};

/// The id of the default network on every host: the bridge [`Bridge::Open`](crate::Bridge::Open).
pub const DEFAULT_NETWORK: &str = "bridge";
/// The id of [`Bridge::Isolated`](crate::Bridge::Isolated), which gives egress to containers whose other
/// networks have none.
pub const GATEWAY_NETWORK: &str = "gateway";

/// A network on this host only.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalNetwork {
    /// The id; must be a valid file name.
    pub id: String,
    pub driver: LocalDriver,
    pub subnet: Ipv4Net,
    /// The default gateway: the host itself for a bridge, a router of the parent's network for a macvlan.
    pub gateway: Ipv4Addr,
    /// The part of the subnet from which addresses are allocated.
    pub range: Ipv4Net,
    /// Addresses that are never allocated.
    pub reserved: Vec<Ipv4Addr>,
    /// `None` for a network with IPv4 alone.
    pub ipv6: Option<Ipv6Subnet>,
    /// The MTU of its interfaces; `None` takes that of the default route's link.
    pub mtu: Option<u32>,
    /// `true` if the network has no connection to the outside.
    pub is_internal: bool,
}

/// The driver of a local network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LocalDriver {
    /// A bridge of its own.
    Bridge {
        /// The name of the network link.
        link: String,
        /// `true` if its containers cannot reach each other.
        is_isolated: bool,
        /// `true` if the source address of outgoing connections is masqueraded.
        is_masqueraded: bool,
    },
    /// Macvlan interfaces: containers have addresses in the network of the parent link.
    Macvlan {
        /// The name of the parent link.
        parent: String,
    },
}

/// The desired attachment of a container to local networks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LocalAttachment {
    /// The endpoints, in the order of their interfaces.
    pub endpoints: Vec<LocalEndpoint>,
    /// The network whose gateway is the default route; must have an endpoint.
    pub default_route_network: Option<String>,
    /// The published ports; they lead to the address on the network with the default route, and need one.
    pub host_ports: Vec<HostPort>,
}

/// The desired endpoint of a container on a local network, or on an overlay that it joins while running.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LocalEndpoint {
    pub network: String,
    /// `None` allocates a free address; required on an overlay.
    pub address: Option<Ipv4Addr>,
    pub ipv6: Ipv6Request,
    /// `None` derives the MAC address from the IP address.
    pub mac: Option<Mac>,
    /// The name inside the container; `None` takes the first free one of `eth0`, `eth1` and so on.
    pub name: Option<String>,
    pub options: InterfaceOptions,
}

/// The present attachment of a container to local networks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LocalAttachmentStatus {
    /// The interfaces in order of creation.
    pub interfaces: Vec<LocalInterface>,
    /// The network whose gateway is the default route.
    pub default_route_network: Option<String>,
    /// The published ports, including those that the kernel chose.
    pub host_ports: Vec<HostPort>,
}

/// A container's interface on a local network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalInterface {
    pub network: String,
    /// The name inside the container.
    pub name: String,
    pub address: Ipv4Addr,
    /// The prefix length of the subnet.
    pub prefix: u8,
    /// The gateway; unspecified on an overlay, which has none.
    pub gateway: Ipv4Addr,
    pub ipv6: Option<Ipv6Interface>,
    pub mac: Mac,
    pub options: InterfaceOptions,
}

impl LocalEndpoint {
    /// Returns `true` if the interface is as desired.
    pub(crate) fn is_satisfied_by(&self, interface: &LocalInterface) -> bool {
        // Options apply when the interface is created.
        let LocalEndpoint { network, address, ipv6, mac, name, options: _ } = self;
        let has_ipv6_address = match ipv6 {
            Ipv6Request::Address(address) => {
                interface.ipv6.is_some_and(|ipv6| ipv6.address.addr() == *address)
            }
            Ipv6Request::Any | Ipv6Request::Disabled => true,
        };
        *network == interface.network
            && has_ipv6_address
            && address.is_none_or(|address| address == interface.address)
            && mac.is_none_or(|mac| mac == interface.mac)
            && name.as_ref().is_none_or(|name| *name == interface.name)
    }
}

impl LocalInterface {
    /// Returns the addresses in the subnets of the network, that of IPv4 first.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> + use<> {
        [self.address.into()].into_iter().chain(self.ipv6.map(|ipv6| ipv6.address.addr().into()))
    }
}

impl LocalNetwork {
    /// Returns the network's bridge for the packet filter; `None` for a macvlan.
    pub(crate) fn local_bridge(&self) -> Option<LocalBridge> {
        match &self.driver {
            LocalDriver::Bridge { link, is_isolated, is_masqueraded } => Some(LocalBridge {
                link: link.clone(),
                subnet: self.subnet,
                is_isolated: *is_isolated,
                is_masqueraded: *is_masqueraded,
                is_internal: self.is_internal,
            }),
            LocalDriver::Macvlan { .. } => None,
        }
    }

    /// Returns the name of the bridge or the parent link.
    pub(crate) fn link(&self) -> &str {
        match &self.driver {
            LocalDriver::Bridge { link, .. } => link,
            LocalDriver::Macvlan { parent } => parent,
        }
    }
}

impl LocalAttachmentStatus {
    /// Returns the address that published ports lead to.
    pub(crate) fn published_address(&self) -> Option<Ipv4Addr> {
        self.default_interface().map(|interface| interface.address)
    }

    /// Returns the interface with the default route of IPv6: that of IPv4 if it has an IPv6 gateway, or else the first
    /// that has one.
    pub(crate) fn ipv6_default_interface(&self) -> Option<&LocalInterface> {
        let mut candidates = self.default_interface().into_iter().chain(&self.interfaces);
        candidates.find(|interface| interface.ipv6.is_some_and(|ipv6| ipv6.gateway.is_some()))
    }

    /// Returns the interface with the default route.
    pub(crate) fn default_interface(&self) -> Option<&LocalInterface> {
        let default_route_network = self.default_route_network.as_ref()?;
        self.interfaces.iter().find(|interface| interface.network == *default_route_network)
    }
}
