//! nftables rules for containers: published ports (destination NAT), masquerading, isolation of networks,
//! load balancing of virtual IPs, and redirection of DNS queries. Also transparent proxying of a loopback port, and
//! the filter of the VXLAN port ([`DataPath`]) and of the [`tunnel`].
//!
//! A host has one [`Table`] for its own bridges, one for those of networks that users created, an
//! [`Ipv6Table`], a [`TransparentProxyTable`], and its own [`Firewall`], in which container traffic is accepted.
//! Each container's namespace has the tables of
//! [`balance`], [`dns_redirect`], [`hostname_redirect`], [`proxy_redirect`] and [`return_path`]. Every change is one transaction, and each table can be compared with its
//! desired contents, as [`Difference`]s.
//!
//! [`port_redirect`] accepts the connections to a port that dockerd still holds.
//!
//! It never creates links or namespaces, and never decides which ports or addresses exist.
//!
//! [`Difference`]: netlink::Difference

pub mod balance;
mod bridge;
mod bridge_rules;
mod confinement;
mod data_path;
pub mod dns_redirect;
mod element_format;
mod firewall;
mod firewall_drop;
mod host_bridges;
pub mod hostname_redirect;
mod input;
pub mod iptables_legacy;
mod ipv6;
mod local;
pub mod port_redirect;
mod protocol;
pub mod proxy_redirect;
pub mod return_path;
mod table;
mod transparent_proxy;
pub mod tunnel;
mod udp_conntrack;
mod virtual_ip;

pub use bridge::Bridge;
pub use data_path::DataPath;
pub use firewall::{BridgeNames, Firewall};
pub use firewall_drop::FirewallDrop;
pub use host_bridges::{FORWARDING_KINDS, HostRules};
pub use input::InputPort;
pub use ipv6::{Ipv6Port, Ipv6Rules, Ipv6Table};
pub use local::LocalBridge;
pub use protocol::Protocol;
pub use table::{Endpoint, ForwardPolicy, PublishedPort, Table, TableRules};
pub use transparent_proxy::{TransparentProxy, TransparentProxyTable};
pub use udp_conntrack::Conntrack;
pub use virtual_ip::{AppliedBackends, BackendTable, VirtualIp, assign_backends, replace_backends};
