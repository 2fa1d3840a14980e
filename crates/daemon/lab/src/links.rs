//! The network links of a lab: a bridge in its own network namespace, with a port for each host and one for the
//! machine.

use std::fs::File;
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::Path;

use netlink::link::{self, Veth};
use netlink::route::{self, LinkAddress};
use netlink::{Batch, Ipv4Net, Mac, Protocol, Socket};

use crate::error::{Error, Result};
use crate::host::LabHost;
use crate::namespace::{NamespaceKind, PinnedNamespaces};

/// The name of the network namespace that contains the bridge.
pub(crate) const SWITCH_NAMESPACE: &str = "switch";
const BRIDGE: &str = "br0";
const BRIDGE_MAC: Mac = [0x02, 0xd0, 0, 0, 0, 1];
const UPLINK: &str = "uplink";
const HOST_LINK: &str = "eth0";
/// The index of the loopback interface in each network namespace.
const LOOPBACK_INDEX: u32 = 1;
const MTU: u32 = 1500;
const PREFIX_LENGTH: u8 = 24;
/// The last byte of the machine's address in a lab's subnet.
const MACHINE_ADDRESS_BYTE: u8 = 254;
const GATEWAY_ADDRESS_BYTE: u8 = 253;

/// Returns the name of the machine's link to a lab, which is unique per subnet.
pub(crate) fn machine_link(subnet: u8) -> String {
    format!("drlab{subnet}")
}

pub(crate) fn address(subnet: u8, host: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 99, subnet, host)
}

pub(crate) fn gateway(subnet: u8) -> Ipv4Addr {
    address(subnet, GATEWAY_ADDRESS_BYTE)
}

/// Returns the subnets that do not overlap with an address or route of the machine.
pub(crate) fn free_subnets() -> Result<Vec<u8>> {
    let socket = open_socket(Protocol::Route)?;
    let addresses = route::addresses(&socket)?.into_iter().filter_map(LinkAddress::v4);
    let used: Vec<_> = addresses.chain(route::destinations(&socket)?).collect();
    let is_free = |subnet: &u8| !used.iter().any(|net| net.overlaps(in_subnet(address(*subnet, 0))));
    Ok((1..=254).filter(is_free).collect())
}

/// Creates the bridge.
pub(crate) fn create_bridge(namespaces: &PinnedNamespaces) -> Result<()> {
    let mut batch = Batch::default();
    batch.set_link("bring up the loopback", link::up(LOOPBACK_INDEX));
    batch.add_link("create the bridge", link::bridge(BRIDGE, MTU, BRIDGE_MAC));
    Ok(batch.send(&socket_in(namespaces, SWITCH_NAMESPACE, Protocol::Route)?, "the lab")?)
}

/// Gives the bridge the address of the gateway.
pub(crate) fn add_gateway(namespaces: &PinnedNamespaces, gateway: Ipv4Addr) -> Result<()> {
    let socket = socket_in(namespaces, SWITCH_NAMESPACE, Protocol::Route)?;
    let mut batch = Batch::default();
    batch.add_address(link_index(&socket, BRIDGE)?, in_subnet(gateway));
    Ok(batch.send(&socket, "the lab")?)
}

/// Connects the machine to the bridge. Returns `false` if a link of that name exists already.
pub(crate) fn connect_machine(namespaces: &PinnedNamespaces, subnet: u8, owner: &str) -> Result<bool> {
    let (name, address) = (machine_link(subnet), address(subnet, MACHINE_ADDRESS_BYTE));
    match connect(namespaces, UPLINK, &name, address, Path::new("/proc/thread-self/ns/net")) {
        Err(Error::Netlink(error)) if error.source.kind() == ErrorKind::AlreadyExists => return Ok(false),
        connected => connected?,
    }
    let socket = open_socket(Protocol::Route)?;
    let index = link_index(&socket, &name)?;
    let mut batch = Batch::default();
    batch.set_link("set the alias of the link", link::with_alias(index, owner));
    batch.set_link("bring up the link", link::up(index));
    batch.add_address(index, in_subnet(address));
    batch.send(&socket, "the machine")?;
    Ok(true)
}

/// Removes the machine's link to a lab: the link with the alias `owner`, or the one of the subnet if it has no alias.
pub(crate) fn disconnect_machine(subnet: Option<u8>, owner: &str) -> Result<()> {
    let unmarked = subnet.map(machine_link);
    let socket = open_socket(Protocol::Route)?;
    let mut batch = Batch::default();
    for found in link::links(&socket)? {
        // After a crash between creating the link and setting its alias, it has none.
        let is_ours = match &found.alias {
            Some(alias) => alias == owner,
            None => unmarked.as_ref() == Some(&found.name),
        };
        if is_ours {
            batch.remove_link("remove the link to the lab", link::by_name(&found.name));
        }
    }
    Ok(batch.send(&socket, "the machine")?)
}

/// Connects a host to the bridge, and configures its address.
pub(crate) fn connect_host(namespaces: &PinnedNamespaces, host: &LabHost) -> Result<()> {
    let LabHost { name, address, .. } = host;
    connect(namespaces, name, HOST_LINK, *address, &namespaces.path(name, NamespaceKind::Net))?;
    let socket = socket_in(namespaces, name, Protocol::Route)?;
    let index = link_index(&socket, HOST_LINK)?;
    let mut batch = Batch::default();
    batch.set_link("bring up the loopback", link::up(LOOPBACK_INDEX));
    batch.set_link("bring up the link", link::up(index));
    batch.add_address(index, in_subnet(*address));
    if let Some(gateway) = host.gateway {
        batch.add_default_route(index, gateway);
    }
    Ok(batch.send(&socket, &format!("host {name}"))?)
}

/// Sets the number of segments that a host may send as one GSO packet.
pub(crate) fn set_gso_max_segments(namespaces: &PinnedNamespaces, host: &str, count: u32) -> Result<()> {
    let mut batch = Batch::default();
    batch.set_link("limit segmentation offload", link::with_gso_max_segments(HOST_LINK, count));
    Ok(batch.send(&socket_in(namespaces, host, Protocol::Route)?, &format!("host {host}"))?)
}

/// Disconnects a host by removing its port from the bridge. A missing port is no error.
pub(crate) fn disconnect_host(namespaces: &PinnedNamespaces, host: &str) -> Result<()> {
    if namespaces.inode(SWITCH_NAMESPACE, NamespaceKind::Net).is_none() {
        return Ok(());
    }
    let mut batch = Batch::default();
    batch.remove_link("remove the link", link::by_name(host));
    Ok(batch.send(&socket_in(namespaces, SWITCH_NAMESPACE, Protocol::Route)?, &format!("host {host}"))?)
}

/// Creates a port of the bridge, whose peer is in another namespace.
fn connect(
    namespaces: &PinnedNamespaces,
    port: &str,
    inside_name: &str,
    address: Ipv4Addr,
    namespace: &Path,
) -> Result<()> {
    let namespace_file = File::open(namespace).map_err(Error::file("open", namespace))?;
    let socket = socket_in(namespaces, SWITCH_NAMESPACE, Protocol::Route)?;
    let bridge = link_index(&socket, BRIDGE)?;
    let inside_mac = mac_address(address);
    let veth = Veth { name: port, bridge, mtu: MTU, inside_name, inside_mac, inside: namespace_file.as_fd() };
    let mut batch = Batch::default();
    batch.add_link(format!("create the link {inside_name}"), veth.message());
    Ok(batch.send(&socket, port)?)
}

/// Returns a MAC address that is derived from the IP address. It stays the same when a host restarts, so that the ARP
/// caches of its peers remain valid.
pub(crate) fn mac_address(address: Ipv4Addr) -> Mac {
    let [a, b, c, d] = address.octets();
    [0x02, 0xd0, a, b, c, d]
}

fn in_subnet(address: Ipv4Addr) -> Ipv4Net {
    Ipv4Net::new(address, PREFIX_LENGTH).expect("the prefix length is at most 32")
}

fn link_index(socket: &Socket, name: &str) -> Result<u32> {
    let links = link::links(socket)?;
    let found = link::find_by_name(&links, name).ok_or_else(|| netlink::Error {
        action: format!("find the link {name}"),
        source: ErrorKind::NotFound.into(),
    });
    Ok(found?.index)
}

/// Opens a socket in a pinned network namespace. It stays there, whichever thread uses it.
pub(crate) fn socket_in(namespaces: &PinnedNamespaces, owner: &str, protocol: Protocol) -> Result<Socket> {
    namespaces.run_in_network_namespace(owner, || open_socket(protocol))
}

fn open_socket(protocol: Protocol) -> Result<Socket> {
    Socket::open(protocol).map_err(Error::NetlinkSocket)
}
