//! Container networking on one host: bridges with egress and published ports, VXLAN overlays to containers on
//! other nodes, load balancing of virtual IPs, and redirection of DNS queries. Also a loopback port that yields to
//! other programs.
//!
//! [`Network`] owns everything it creates. [`Network::apply`] takes the desired [`Overlay`]s and sends only
//! the differences to the kernel; [`Network::attach`] creates a container's namespace with its interfaces and
//! returns its [`AttachmentStatus`]. [`Network::reconcile`] repairs what others changed. A [`Transport`] moves
//! the overlays into the encrypted [`tunnel`].
//!
//! A *host* is the network namespace of the thread that calls [`Network::open`]. Several may share one
//! kernel, so no name here is global. After a restart, existing state is found again through
//! [`Config::run_directory`].
//!
//! It never floods or learns MAC addresses (the caller provides all peers), never runs `ip`, `nft` or
//! iptables, never decides which addresses exist, and knows nothing of services or tasks.

mod adopt;
mod bridge;
mod bridge_address;
mod confinement;
mod connection_reset;
mod container;
mod container_filter;
mod container_sockets;
mod controller;
mod data_path;
mod descriptors;
mod drift;
mod error;
mod firewall;
mod host_networks;
mod host_port;
mod hostname_redirect;
mod interface_options;
mod ipv6;
mod ipv6_proxy;
mod local;
mod mac;
mod mtu_report;
mod namespace;
mod network;
mod overlay;
mod path_mtu;
mod path_probe;
mod plan;
mod pool;
mod proxy_redirect;
mod quickack;
mod reconcile;
mod record;
mod report;
mod return_path;
mod settings;
mod socket_activation;
mod transparent_proxy;
mod transport;
pub mod tunnel;
mod underlay;
mod unreadable;
mod virtual_ips;

pub use crate::tunnel::SUBNET as TUNNEL_SUBNET;
pub use connection_reset::{Loss, Losses};
pub use container::{Attachment, AttachmentStatus, BridgeInterface, OverlayAddress, Uplink};
pub use container_filter::{RESOLVER, Resolver, ResolverSockets};
pub use container_sockets::refusals::RefusalMonitor;
pub use container_sockets::responses::{ResponseMonitor, Responses};
pub use container_sockets::{Activity, ContainerSockets, DrainedWhen, ListeningSockets};
pub use descriptors::ProcessList;
pub use drift::Subject;
pub use error::Error;
pub use host_port::HostPort;
pub use interface_options::{InterfaceOptions, InterfaceSysctl};
pub use ipv6::{Ipv6Interface, Ipv6Request, Ipv6Subnet};
pub use local::{
    DEFAULT_NETWORK, GATEWAY_NETWORK, LocalAttachment, LocalAttachmentStatus, LocalDriver, LocalEndpoint,
    LocalInterface, LocalNetwork,
};
pub use mac::mac_of;
pub use namespace::{NamespaceHandle, connect_from};
pub use netlink::{Difference, Ipv4Net, Ipv6Net, Mac, ParseNetError};
pub use network::{Config, Network};
pub use packet_filter::proxy_redirect::ProxiedDestinations;
pub use packet_filter::{Bridge, FirewallDrop, Protocol, VirtualIp};
pub use path_probe::PathFault;
pub use plan::{EndpointDelta, Overlay, Peer};
pub use proxy_redirect::{ContainerListener, ContainerListeners};
pub use report::{ReconcileResult, RepairHistory, Report};
pub use return_path::supports_transparent_proxies;
pub use settings::{Ipv6SubnetPool, Settings, SubnetPool, default_subnets};
pub use socket_activation::inherited_sockets;
pub use transport::Transport;
