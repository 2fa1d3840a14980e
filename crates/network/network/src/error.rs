//! Errors of a host's networks.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;

use crate::{Ipv4Net, Ipv6Net};

/// An error, with the action that failed and its target.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The kernel refused a request.
    #[error("{action}")]
    Kernel {
        /// The action and its target.
        action: String,
        source: io::Error,
    },
    /// A file or directory below [`Config::run_directory`](crate::Config::run_directory) could not be used.
    #[error("{action} {path}")]
    File { action: &'static str, path: PathBuf, source: io::Error },
    /// No link of this host has the node's address.
    #[error(
        "no link of this host has the address {address}; give the node an address that is configured here"
    )]
    NoUnderlay { address: IpAddr },
    /// The MTU of the underlay is too small for overlays.
    #[error(
        "the link {link} has an MTU of {mtu}, which leaves no room for overlays; raise it to 1400 or more"
    )]
    SmallMtu {
        /// The interface index of the underlay.
        link: u32,
        mtu: u32,
    },
    /// The node has no underlay address yet, which overlays need.
    #[error("this node has no address for overlay networks yet")]
    NotConnected,
    /// All private subnets for a bridge overlap with routes of the host.
    #[error(
        "no free subnet for the bridge {bridge}: 172.17.0.0 to 172.31.255.255 and 192.168.0.0/16 overlap with routes \
         of this host; set \"default-address-pools\" in daemon.json to a range that is free"
    )]
    NoFreeSubnet { bridge: &'static str },
    /// A network of this host has no free address.
    #[error("no address is left in {subnet}, the range of the network on this host")]
    NoFreeAddress { subnet: Ipv4Net },
    /// The kernel has no IPv6.
    #[error("the kernel has no IPv6: boot it without ipv6.disable=1, or use IPv4 alone")]
    NoIpv6,
    /// A network of this host has no free IPv6 address.
    #[error("no address is left in {range}, the IPv6 range of the network")]
    NoFreeIpv6Address { range: Ipv6Net },
    /// The id of a container or network cannot be a file name.
    #[error("{id:?} cannot name a namespace: use letters, digits, '_', '.' and '-'")]
    BadId { id: String },
    /// The overlay is not configured on this host.
    #[error("the network {network} is not known on this host yet")]
    UnknownOverlay { network: String },
    /// The configuration of an overlay is invalid.
    #[error("the network {network} cannot be applied: {reason}")]
    BadOverlay { network: String, reason: String },
    /// The container has no namespace here.
    #[error("container {container} has no networks on this host")]
    NotAttached { container: String },
    /// The requested address cannot be used on the network.
    #[error("containers on {subnet} cannot have the address {address}")]
    AddressOutOfSubnet { address: IpAddr, subnet: String },
    /// The requested address is in use; the message is Docker's.
    #[error("Address already in use")]
    AddressInUse { address: IpAddr },
    /// No network of this host has the id.
    #[error("network {network} does not exist on this host: see the daemon's log for the reason")]
    UnknownLocalNetwork { network: String },
    /// A link has the name of the network's bridge already.
    #[error("a link called {link} exists already: choose another name for the network's bridge")]
    LinkExists { link: String },
    /// The container has an interface with the requested name.
    #[error("the container has an interface called {name} already: choose another name")]
    InterfaceExists { name: String },
    /// The parent link of a macvlan network does not exist.
    #[error(
        "this host has no link {link}, the parent of the network: define it in the host's network configuration"
    )]
    UnknownParentLink { link: String },
    /// The network cannot be removed, as containers are connected to it.
    #[error("containers are on network {network}")]
    LocalNetworkInUse {
        network: String,
        /// The ids of the containers.
        containers: Vec<String>,
    },
    /// Another call is changing the same container.
    #[error("the networks of container {container} are being changed by another call")]
    Busy { container: String },
    /// Another container or process uses the published port; the message is Docker's.
    #[error("Bind for {} failed: port is already allocated", .port.split('/').next().unwrap_or(.port))]
    PortInUse {
        /// Host address, port and protocol in the notation of users.
        port: String,
        source: io::Error,
    },
    /// The published port cannot be bound for another reason.
    #[error("failed to bind host port {port}")]
    PortRefused {
        /// Host address, port and protocol in the notation of users.
        port: String,
        source: io::Error,
    },
    /// A UDP port on an IPv6 address cannot be forwarded by the kernel, and the proxy serves only TCP.
    #[error(
        "the port {port} cannot be published: UDP over IPv6 needs a network with --ipv6 and a host address other than ::1"
    )]
    UdpOverIpv6 { port: String },
    #[error(transparent)]
    Tunnel(#[from] crate::tunnel::Error),
    /// The worker thread panicked.
    #[error("the thread to {action} panicked")]
    Thread { action: &'static str },
}

impl Error {
    pub(crate) fn kernel(action: impl Into<String>) -> impl FnOnce(io::Error) -> Error {
        let action = action.into();
        move |source| Error::Kernel { action, source }
    }

    pub(crate) fn file(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Error {
        let path = path.into();
        move |source| Error::File { action, path, source }
    }
}

impl From<netlink::Error> for Error {
    fn from(error: netlink::Error) -> Error {
        let netlink::Error { action, source } = error;
        Error::Kernel { action, source }
    }
}
