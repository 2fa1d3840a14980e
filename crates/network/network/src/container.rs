//! The network namespace of a container: one interface per overlay, and one on a bridge of the host.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use netlink::link::{self, Link, Macvlan, Veth, links};
use netlink::{Batch, Protocol, Socket};

use crate::host_port::HostPort;
use crate::ipv6::enable_ipv6;
use crate::namespace::{self, NamespaceHandle};
use crate::overlay::OverlayNamespace;
use crate::{Bridge, Error, InterfaceOptions, Ipv4Net, Ipv6Interface, Mac, Resolver, mac_of};

pub(crate) const LOOPBACK_INDEX: u32 = 1;

/// The networks and published ports of a container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Attachment {
    /// The overlays, in the order of the interfaces `eth0`, `eth1` and so on.
    pub overlays: Vec<OverlayAddress>,
    /// `true` for access to the outside; published ports imply it.
    pub egress: bool,
    /// The published ports.
    pub host_ports: Vec<HostPort>,
}

/// An endpoint of a container on an overlay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OverlayAddress {
    /// The network's id in [`Overlay`](crate::Overlay).
    pub network_id: String,
    pub address: Ipv4Addr,
    /// The prefix length of the subnet.
    pub prefix: u8,
    pub mac: Mac,
}

/// The host's own bridge that a container is attached to if it needs one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Uplink {
    pub bridge: Bridge,
    /// `None` derives the MAC address from the IP address.
    pub mac: Option<Mac>,
}

/// A container's interface on one of the host's own bridges.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BridgeInterface {
    pub bridge: Bridge,
    /// The name inside the container.
    pub name: String,
    pub address: Ipv4Addr,
    /// The prefix length of the bridge's subnet.
    pub prefix: u8,
    /// The host's address on the bridge.
    pub gateway: Ipv4Addr,
    pub mac: Mac,
}

/// The present networks of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachmentStatus {
    /// The path of the network namespace, for `setns(2)`; containers may share it.
    pub namespace: PathBuf,
    /// The address on the host's own bridge.
    pub bridge_address: Option<Ipv4Addr>,
    /// The interface on the host's own bridge. Without it and without overlays, the container only has a
    /// loopback.
    pub interface: Option<BridgeInterface>,
    /// The endpoints on overlays, in the order of the interfaces.
    pub overlays: Vec<OverlayAddress>,
    /// Set if DNS queries are redirected to sockets of [`Network::open_resolver`].
    ///
    /// [`Network::open_resolver`]: crate::Network::open_resolver
    pub resolver: Option<Resolver>,
    /// The published ports, including those that the kernel chose.
    pub host_ports: Vec<HostPort>,
}

/// The host's side of a container's interfaces.
pub(crate) struct HostSide<'a> {
    pub(crate) socket: &'a Socket,
    pub(crate) uplink: Uplink,
    pub(crate) bridge: u32,
    pub(crate) mtu: u32,
    pub(crate) gateway: Ipv4Addr,
    pub(crate) prefix: u8,
    /// `true` if the ports of the bridge must be isolated, as bridged frames bypass the packet filter.
    pub(crate) is_isolated: bool,
    /// The counter for unique names of veth ends.
    pub(crate) names: &'a AtomicU32,
}

/// The desired state of a container's namespace, to create, check and repair it.
pub(crate) struct NamespaceBuilder<'a> {
    pub(crate) id: &'a str,
    pub(crate) path: &'a Path,
    pub(crate) host: HostSide<'a>,
    pub(crate) overlays: Vec<(Arc<OverlayNamespace>, OverlayAddress)>,
    pub(crate) bridge_address: Option<Ipv4Addr>,
    /// The interfaces on networks that the container joined while running; created by other means.
    pub(crate) joined: Vec<JoinedInterface>,
}

/// An interface on a network that a container joined while running.
pub(crate) struct JoinedInterface {
    pub(crate) interface: Interface,
    /// The overlay with the veth's peer; `None` if that is on the host.
    pub(crate) overlay: Option<Arc<OverlayNamespace>>,
}

/// The desired state of an interface inside a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Interface {
    pub(crate) name: String,
    pub(crate) mac: Mac,
    pub(crate) mtu: u32,
    pub(crate) address: Ipv4Net,
    /// `RoutesOnly` omits the route to the subnet, as on isolated overlays.
    pub(crate) reachability: Reachability,
    pub(crate) routes: Vec<Ipv4Net>,
    pub(crate) gateway: Option<Ipv4Addr>,
    pub(crate) peer: InterfacePeer,
    pub(crate) options: InterfaceOptions,
    /// It has a gateway only if the interface has the default route of IPv6.
    pub(crate) ipv6: Option<Ipv6Interface>,
}

impl Interface {
    pub(crate) fn uses_ipv6(&self) -> bool {
        self.ipv6.is_some() || self.options.link_local.iter().any(std::net::IpAddr::is_ipv6)
    }
}

/// The other end of an interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InterfacePeer {
    /// A veth end that is a bridge port.
    BridgePort(BridgePortConfig),
    /// None: a macvlan on this parent link of the host.
    ParentLink(u32),
}

/// The desired state of a bridge port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BridgePortConfig {
    pub(crate) bridge: u32,
    pub(crate) is_isolated: bool,
    pub(crate) is_hairpin: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reachability {
    Subnet,
    RoutesOnly,
}

impl NamespaceBuilder<'_> {
    /// Creates the namespace with all its interfaces; after an error, nothing is left of it.
    ///
    /// The calling thread stays in the new namespace.
    pub(crate) fn create(&self) -> Result<(), Error> {
        let namespace = namespace::create(self.path)?;
        self.fill(&namespace).inspect_err(|_| {
            let _ = namespace::release(self.path);
        })
    }

    fn fill(&self, namespace: &NamespaceHandle) -> Result<(), Error> {
        let socket = self.socket()?;
        set_kernel_options()?;
        let interfaces = self.interfaces()?;
        let mut peer_ends = Vec::new();
        for interface in &interfaces {
            if let InterfacePeer::BridgePort(port) = interface.peer {
                peer_ends.push((interface, self.make_pair(interface, port, namespace)?));
            }
        }
        self.configure(&interfaces, &socket)?;
        for (interface, peer_end) in &peer_ends {
            link::wait_until_up(self.peer_namespace(interface).0, peer_end)?;
        }
        // A bridge goes up with its first port.
        if self.bridge_address.is_some() {
            link::wait_until_up(self.host.socket, self.host.uplink.bridge.name())?;
        }
        Ok(())
    }

    /// Opens a netlink socket in the container; the calling thread must be in its namespace.
    pub(crate) fn socket(&self) -> Result<Socket, Error> {
        Socket::open(Protocol::Route).map_err(Error::kernel("open a socket in the container"))
    }

    /// Returns the desired interfaces: on overlays, on the host's own bridge, and on networks that the
    /// container joined while running.
    pub(crate) fn interfaces(&self) -> Result<Vec<Interface>, Error> {
        let mut interfaces = Vec::new();
        for (overlay, endpoint) in &self.overlays {
            let settings = overlay.attach_settings()?;
            let address =
                Ipv4Net::new(endpoint.address, endpoint.prefix).ok_or_else(|| Error::BadOverlay {
                    network: endpoint.network_id.clone(),
                    reason: format!("a prefix of {} bits is none", endpoint.prefix),
                })?;
            interfaces.push(Interface {
                name: format!("eth{}", interfaces.len()),
                mac: endpoint.mac,
                mtu: settings.mtu,
                address,
                reachability: if settings.is_isolated {
                    Reachability::RoutesOnly
                } else {
                    Reachability::Subnet
                },
                routes: settings.routes_of(endpoint.address),
                gateway: None,
                peer: InterfacePeer::BridgePort(BridgePortConfig {
                    bridge: settings.bridge,
                    is_isolated: settings.is_isolated,
                    is_hairpin: false,
                }),
                options: InterfaceOptions::default(),
                ipv6: None,
            });
        }
        if let Some(address) = self.bridge_address {
            let net = Ipv4Net::new(address, self.host.prefix);
            interfaces.push(Interface {
                name: format!("eth{}", interfaces.len()),
                mac: self.host.uplink.mac.unwrap_or(mac_of(address)),
                mtu: self.host.mtu,
                address: net.expect("the length is that of the bridge's range"),
                reachability: Reachability::Subnet,
                routes: Vec::new(),
                gateway: Some(self.host.gateway),
                peer: InterfacePeer::BridgePort(BridgePortConfig {
                    bridge: self.host.bridge,
                    is_isolated: self.host.is_isolated,
                    // Hairpin mode lets a container use its own published port.
                    is_hairpin: !self.host.is_isolated,
                }),
                options: InterfaceOptions::default(),
                ipv6: None,
            });
        }
        interfaces.extend(self.joined.iter().map(|joined| joined.interface.clone()));
        Ok(interfaces)
    }

    /// Returns the ids of the overlays with the interfaces' peers, in order; `None` is the host.
    pub(crate) fn outside_names(&self) -> Vec<Option<String>> {
        let overlays = self.overlays.iter().map(|(overlay, _)| Some(overlay));
        let bridge = self.bridge_address.iter().map(|_| None);
        let joined = self.joined.iter().map(|joined| joined.overlay.as_ref());
        let all = overlays.chain(bridge).chain(joined);
        all.map(|overlay| overlay.map(|overlay| overlay.id().to_owned())).collect()
    }

    /// Returns the netlink socket of this overlay, or of the host for `None`.
    pub(crate) fn outside_socket(&self, name: &Option<String>) -> &Socket {
        let joined = self.joined.iter().filter_map(|joined| joined.overlay.as_ref());
        let mut overlays = self.overlays.iter().map(|(overlay, _)| overlay).chain(joined);
        let overlay = overlays.find(|overlay| Some(overlay.id()) == name.as_deref());
        overlay.map_or(self.host.socket, |overlay| overlay.socket())
    }

    /// Returns the netlink socket of the namespace with an interface's peer, and a description for errors.
    pub(crate) fn peer_namespace(&self, interface: &Interface) -> (&Socket, String) {
        let position = interface.name.strip_prefix("eth").and_then(|number| number.parse::<usize>().ok());
        let overlay = match self.joined.iter().find(|joined| joined.interface.name == interface.name) {
            Some(joined) => joined.overlay.as_ref(),
            None => position.and_then(|position| self.overlays.get(position)).map(|(overlay, _)| overlay),
        };
        match overlay {
            Some(overlay) => (overlay.socket(), format!("network {}", overlay.id())),
            None => (self.host.socket, self.host.uplink.bridge.name().to_owned()),
        }
    }

    /// Creates an interface directly in the container's namespace. The calling thread must be in that namespace.
    pub(crate) fn make(&self, interface: &Interface, inside: &NamespaceHandle) -> Result<(), Error> {
        match interface.peer {
            InterfacePeer::BridgePort(port) => self.make_pair(interface, port, inside).map(drop)?,
            InterfacePeer::ParentLink(parent) => {
                let Interface { name, mac, mtu, .. } = interface;
                let macvlan = Macvlan { name, parent, mac: *mac, mtu: *mtu, inside: inside.fd() };
                let socket =
                    Socket::open(Protocol::Route).map_err(Error::kernel("open a socket in the container"))?;
                macvlan.create(self.host.socket, &socket, &self.description())?;
            }
        }
        if interface.ipv6.is_some() {
            enable_ipv6(&interface.name)?;
        }
        interface.options.set_sysctls(&interface.name)
    }

    /// Creates a veth pair with one end in the container, and returns the name of the end on the bridge.
    fn make_pair(
        &self,
        interface: &Interface,
        port: BridgePortConfig,
        inside: &NamespaceHandle,
    ) -> Result<String, Error> {
        let BridgePortConfig { bridge, is_isolated, is_hairpin } = port;
        let outside = format!("dv{:08x}", self.host.names.fetch_add(1, Ordering::Relaxed));
        let veth = Veth {
            name: &outside,
            bridge,
            mtu: interface.mtu,
            inside_name: &interface.name,
            inside_mac: interface.mac,
            inside: inside.fd(),
        };
        let mut batch = Batch::default();
        batch.add_link("make an interface", veth.message());
        if is_isolated || is_hairpin {
            let port = link::bridge_port(&outside, is_isolated, is_hairpin);
            batch.set_link("set the flags of a bridge port", port);
        }
        let (socket, location) = self.peer_namespace(interface);
        batch.send(socket, &format!("{} on {location}", self.description()))?;
        Ok(outside)
    }

    /// Sets the addresses, routes and other properties of existing interfaces.
    pub(crate) fn configure(&self, interfaces: &[Interface], socket: &Socket) -> Result<(), Error> {
        let links = links(socket)?;
        let mut batch = Batch::default();
        batch.set_link("bring up the loopback", link::up(LOOPBACK_INDEX));
        for Interface { name, mac, mtu, address, reachability, routes, gateway, peer: _, options, ipv6 } in
            interfaces
        {
            let not_found = || Error::kernel(format!("find {name}"))(std::io::ErrorKind::NotFound.into());
            let link = link::find_by_name(&links, name).ok_or_else(not_found)?;
            let index = link.index;
            if link.mac != Some(*mac) {
                batch.set_link("set an interface's MAC address", link::with_mac(index, *mac));
            }
            if link.mtu != *mtu {
                batch.set_link("set an interface's MTU", link::with_mtu(index, *mtu));
            }
            match reachability {
                Reachability::Subnet => batch.add_address(index, *address),
                Reachability::RoutesOnly => batch.add_address_without_route(index, *address),
            }
            batch.set_link("bring up an interface", link::up(index));
            if *reachability == Reachability::Subnet {
                batch.add_subnet_route(index, *address);
            }
            for net in routes {
                batch.add_link_route(index, *net);
            }
            if let Some(gateway) = gateway {
                batch.add_default_route(index, *gateway);
            }
            options.add_addresses(&mut batch, index);
            if let Some(ipv6) = ipv6 {
                ipv6.add_address(&mut batch, index);
                ipv6.gateway.into_iter().for_each(|gateway| batch.add_ipv6_default_route(index, gateway));
            }
        }
        batch.send(socket, &self.description())?;
        Ok(())
    }

    /// Repairs the bridge port of an interface.
    pub(crate) fn repair_bridge_port(
        &self,
        interface: &Interface,
        port: BridgePortConfig,
        peer_end: &Link,
    ) -> Result<(), Error> {
        let BridgePortConfig { bridge, is_isolated, is_hairpin } = port;
        let mut batch = Batch::default();
        batch.set_link("attach an interface to its bridge", link::with_master(peer_end.index, bridge));
        batch.set_link("set an interface's MTU", link::with_mtu(peer_end.index, interface.mtu));
        let port = link::bridge_port(&peer_end.name, is_isolated, is_hairpin);
        batch.set_link("set the flags of a bridge port", port);
        let (socket, location) = self.peer_namespace(interface);
        batch.send(socket, &format!("{} on {location}", self.description()))?;
        Ok(())
    }

    pub(crate) fn description(&self) -> String {
        format!("container {}", self.id)
    }
}

/// Releases a container's namespace, and removes its interfaces in the background, which takes 36 ms each.
///
/// The kernel would remove them with the namespace, but a closed TCP socket whose peer is gone keeps that alive for
/// minutes. Meanwhile they would answer for addresses that other containers can get.
pub(crate) fn remove(path: &Path) -> Result<(), Error> {
    let opened = NamespaceHandle::open(path);
    namespace::release(path)?;
    let Some(namespace) = opened? else { return Ok(()) };
    let run = move || {
        if let Err(error) = remove_interfaces(&namespace) {
            let error = &error as &dyn std::error::Error;
            tracing::warn!(error, "cannot remove the interfaces of a container");
        }
    };
    std::thread::Builder::new().name("network".into()).spawn(run).map_err(Error::kernel("start a thread"))?;
    Ok(())
}

/// Removes the veth and macvlan links of a namespace. The calling thread stays in it.
fn remove_interfaces(namespace: &NamespaceHandle) -> Result<(), Error> {
    namespace.enter().map_err(Error::kernel("enter a namespace"))?;
    let socket = Socket::open(Protocol::Route).map_err(Error::kernel("open a socket in the container"))?;
    let mut batch = Batch::default();
    for link in links(&socket)?.iter().filter(|link| matches!(link.kind.as_str(), "veth" | "macvlan")) {
        batch.remove_link("remove an interface", link::by_name(&link.name));
    }
    Ok(batch.send(&socket, "a removed container")?)
}

/// Sets the same sysctls as Docker. The calling thread must be in the container's namespace.
fn set_kernel_options() -> Result<(), Error> {
    namespace::set_sysctl("net/ipv4/ip_unprivileged_port_start", "0")?;
    namespace::set_sysctl("net/ipv4/ping_group_range", "0 2147483647")?;
    // The host would send ICMP redirects to the container behind a published port, which isolation makes
    // unreachable.
    namespace::set_sysctl("net/ipv4/conf/all/accept_redirects", "0")?;
    namespace::set_sysctl("net/ipv4/conf/default/accept_redirects", "0")?;
    // Interfaces on networks with IPv6 turn it on for themselves.
    namespace::set_sysctl_if_supported("net/ipv6/conf/default/disable_ipv6", "1")
}
