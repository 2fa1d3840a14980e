//! Network links: bridges, VXLAN devices, macvlans, and veth pairs whose peer is created in another
//! namespace.

use std::net::IpAddr;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::time::{Duration, Instant};

use rtnetlink::packet_route::RouteNetlinkMessage;
use rtnetlink::packet_route::link::{InfoData, InfoVeth, LinkAttribute, LinkMessage, MacVlanMode};
use rtnetlink::{
    LinkBridge, LinkBridgePort, LinkMacVlan, LinkMessageBuilder, LinkUnspec, LinkVeth, LinkVlan, LinkVxlan,
    LinkWireguard,
};

use crate::reader::{Attributes, address, field, text, u32_at};
use crate::route::{get_request, list_request};
use crate::socket::Socket;
use crate::{Batch, Error, Mac};

/// A network link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// The interface index, unique in its namespace.
    pub index: u32,
    pub name: String,
    /// The type of a virtual link, such as `bridge`; empty for others.
    pub kind: String,
    pub mtu: u32,
    /// The MAC address; `None` for links without one of six bytes.
    pub mac: Option<Mac>,
    /// A free text that identifies the link to its owner (`ip link set … alias`).
    pub alias: Option<String>,
    /// The VXLAN attributes; `None` for other links.
    pub vxlan: Option<VxlanConfig>,
    /// The administrative state (`IFF_UP`).
    pub is_up: bool,
    /// The index of the bridge that the link is a port of.
    pub master: Option<u32>,
    /// The index of a veth's peer, in whatever namespace that is.
    pub peer: Option<u32>,
    /// The bridge port flags; the default if the link is not a bridge port.
    pub port: BridgePort,
}

/// The flags of a bridge port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BridgePort {
    /// Port isolation: frames are not forwarded to other isolated ports.
    pub is_isolated: bool,
    /// Hairpin mode: a frame may leave by the port it came in by.
    pub is_hairpin: bool,
    /// MAC learning.
    pub is_learning: bool,
}

/// The attributes that identify a VXLAN device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VxlanConfig {
    /// The VXLAN network identifier.
    pub vni: u32,
    /// The local address of the tunnel.
    pub local: IpAddr,
    /// The UDP port.
    pub port: u16,
    /// `true` with learning off and the ARP proxy on: peers come from static entries only.
    pub is_static: bool,
}

/// Lists the links of the socket's namespace.
pub fn links(socket: &Socket) -> Result<Vec<Link>, Error> {
    const FIXED_BYTES: usize = 16;
    const IFLA_ADDRESS: u16 = 1;
    const IFLA_IFNAME: u16 = 3;
    const IFLA_MTU: u16 = 4;
    const IFLA_LINK: u16 = 5;
    const IFLA_MASTER: u16 = 10;
    const IFLA_LINKINFO: u16 = 18;
    const IFLA_IFALIAS: u16 = 20;
    const IFLA_INFO_KIND: u16 = 1;
    const IFF_UP: u32 = 1;
    let mut found = Vec::new();
    let request = list_request(RouteNetlinkMessage::GetLink(LinkMessage::default()));
    let result = socket.list(request, |_, payload| {
        let Some(index) = u32_at(payload, 4) else { return };
        let is_up = u32_at(payload, 8).is_some_and(|flags| flags & IFF_UP != 0);
        let mut link = Link {
            index,
            name: String::new(),
            kind: String::new(),
            mtu: 0,
            mac: None,
            alias: None,
            vxlan: None,
            is_up,
            master: None,
            peer: None,
            port: BridgePort::default(),
        };
        for (kind, value) in Attributes::after(FIXED_BYTES, payload) {
            match kind {
                IFLA_IFNAME => link.name = text(value),
                IFLA_MTU => link.mtu = u32_at(value, 0).unwrap_or(0),
                IFLA_ADDRESS => link.mac = value.try_into().ok(),
                IFLA_IFALIAS => link.alias = Some(text(value)),
                IFLA_MASTER => link.master = u32_at(value, 0),
                IFLA_LINK => link.peer = u32_at(value, 0),
                IFLA_LINKINFO => {
                    link.kind = field(value, IFLA_INFO_KIND).map(text).unwrap_or_default();
                    link.vxlan = if link.kind == "vxlan" { vxlan_identity(value) } else { None };
                    link.port = port(value).unwrap_or_default();
                }
                _ => {}
            }
        }
        found.push(link);
    });
    result.map_err(Error::during("list the links"))?;
    Ok(found)
}

/// Returns the index of a link, or `None` if it does not exist. Unlike [`links`], it takes constant time.
pub fn index_of(socket: &Socket, name: &str) -> Result<Option<u32>, Error> {
    let mut index = None;
    let request = get_request(RouteNetlinkMessage::GetLink(by_name(name)));
    match socket.list(request, |_, payload| index = u32_at(payload, 4)) {
        Err(error) if error.raw_os_error() == Some(nix::errno::Errno::ENODEV as i32) => Ok(None),
        result => result.map(|()| index).map_err(Error::during(format!("find {name}"))),
    }
}

/// Waits until a bridge or bridge port is operationally up (`IF_OPER_UP`), shortly after its peer.
///
/// A frame sent earlier would be lost, and the sender retries only after a second. Recent kernels update the
/// state when it is queried; on others the update is already queued and takes a few milliseconds.
pub fn wait_until_up(socket: &Socket, name: &str) -> Result<(), Error> {
    const TIMEOUT: Duration = Duration::from_secs(2);
    const POLL_INTERVAL: Duration = Duration::from_millis(1);
    let end = Instant::now() + TIMEOUT;
    while !is_up(socket, name)? {
        if Instant::now() > end {
            return Err(Error::during(format!("wait until {name} is up"))(
                std::io::ErrorKind::TimedOut.into(),
            ));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn is_up(socket: &Socket, name: &str) -> Result<bool, Error> {
    const FIXED_BYTES: usize = 16;
    const IFLA_OPERSTATE: u16 = 16;
    const IF_OPER_UP: u8 = 6;
    let mut is_up = false;
    let request = get_request(RouteNetlinkMessage::GetLink(by_name(name)));
    let result = socket.list(request, |_, payload| {
        let state = Attributes::after(FIXED_BYTES, payload).find(|(kind, _)| *kind == IFLA_OPERSTATE);
        is_up = state.is_some_and(|(_, value)| value == [IF_OPER_UP]);
    });
    result.map_err(Error::during(format!("ask for the state of {name}")))?;
    Ok(is_up)
}

/// Parses the VXLAN attributes of `IFLA_LINKINFO`; returns `None` for other links.
fn vxlan_identity(description: &[u8]) -> Option<VxlanConfig> {
    const IFLA_INFO_DATA: u16 = 2;
    const IFLA_VXLAN_ID: u16 = 1;
    const IFLA_VXLAN_LOCAL: u16 = 4;
    const IFLA_VXLAN_LEARNING: u16 = 7;
    const IFLA_VXLAN_PROXY: u16 = 11;
    const IFLA_VXLAN_PORT: u16 = 15;
    const IFLA_VXLAN_LOCAL6: u16 = 17;
    let data = field(description, IFLA_INFO_DATA)?;
    let local = field(data, IFLA_VXLAN_LOCAL).or_else(|| field(data, IFLA_VXLAN_LOCAL6))?;
    let port = <[u8; 2]>::try_from(field(data, IFLA_VXLAN_PORT)?).ok()?;
    Some(VxlanConfig {
        vni: u32_at(field(data, IFLA_VXLAN_ID)?, 0)?,
        local: address(local)?,
        port: u16::from_be_bytes(port),
        is_static: field(data, IFLA_VXLAN_LEARNING) == Some(&[0])
            && field(data, IFLA_VXLAN_PROXY) == Some(&[1]),
    })
}

/// Parses the bridge port flags of `IFLA_LINKINFO`; returns `None` if the link is not a bridge port.
fn port(description: &[u8]) -> Option<BridgePort> {
    const IFLA_INFO_SLAVE_KIND: u16 = 4;
    const IFLA_INFO_SLAVE_DATA: u16 = 5;
    const IFLA_BRPORT_MODE: u16 = 4;
    const IFLA_BRPORT_LEARNING: u16 = 8;
    const IFLA_BRPORT_ISOLATED: u16 = 33;
    if text(field(description, IFLA_INFO_SLAVE_KIND)?) != "bridge" {
        return None;
    }
    let data = field(description, IFLA_INFO_SLAVE_DATA)?;
    let is_enabled = |kind| field(data, kind) == Some(&[1]);
    Some(BridgePort {
        is_isolated: is_enabled(IFLA_BRPORT_ISOLATED),
        is_hairpin: is_enabled(IFLA_BRPORT_MODE),
        is_learning: is_enabled(IFLA_BRPORT_LEARNING),
    })
}

/// Returns the link with this name.
pub fn find_by_name<'a>(links: &'a [Link], name: &str) -> Option<&'a Link> {
    links.iter().find(|link| link.name == name)
}

/// Returns the message for a bridge that is up.
pub fn bridge(name: &str, mtu: u32, mac: Mac) -> LinkMessage {
    LinkBridge::new(name).mtu(mtu).address(mac.to_vec()).up().build()
}

/// Returns the message that passes the IPv6 frames of a bridge through the packet filter.
pub fn bridge_with_ipv6_filter(name: &str) -> LinkMessage {
    LinkBridge::new(name).nf_call_ip6tables(true).build()
}

/// A VXLAN device without MAC learning: its peers come from static entries.
pub struct Vxlan<'a> {
    pub name: &'a str,
    /// The VXLAN network identifier.
    pub vni: u32,
    /// The local address of the tunnel.
    pub local: IpAddr,
    /// The UDP port, the same on all nodes.
    pub port: u16,
    pub mtu: u32,
    /// The namespace in which the device is created; its UDP socket stays in the namespace of the request.
    pub namespace: BorrowedFd<'a>,
}

impl Vxlan<'_> {
    /// Returns the message that creates the device.
    pub fn message(&self) -> LinkMessage {
        let builder = LinkVxlan::new(self.name, self.vni);
        let builder = match self.local {
            // The inner frames carry checksums of their own.
            IpAddr::V4(address) => builder.local(address).udp_csum(false),
            // Receivers drop UDP over IPv6 without a checksum (RFC 8200), so it stays on.
            IpAddr::V6(address) => builder.local6(address),
        };
        builder
            .port(self.port)
            .learning(false)
            .proxy(true)
            .mtu(self.mtu)
            .setns_by_fd(self.namespace.as_raw_fd())
            .build()
    }
}

/// Returns the message that changes the local address of a VXLAN device to another one of the same family.
pub fn vxlan_with_local(name: &str, local: IpAddr) -> LinkMessage {
    let builder = LinkMessageBuilder::<LinkVxlan>::new(name);
    match local {
        IpAddr::V4(address) => builder.local(address).build(),
        IpAddr::V6(address) => builder.local6(address).build(),
    }
}

/// Returns the message for a WireGuard link that is down.
pub fn wireguard(name: &str) -> LinkMessage {
    LinkWireguard::new(name).build()
}

/// Returns the message for an 802.1Q link on top of the link `trunk`. It is down.
pub fn vlan(name: &str, trunk: u32, id: u16) -> LinkMessage {
    LinkVlan::new(name, trunk, id).build()
}

/// A veth pair: one end is a bridge port, its peer is in another namespace.
pub struct Veth<'a> {
    /// The name of the end on the bridge.
    pub name: &'a str,
    /// The interface index of the bridge.
    pub bridge: u32,
    /// The MTU of both ends.
    pub mtu: u32,
    pub inside_name: &'a str,
    pub inside_mac: Mac,
    /// The namespace in which the peer is created.
    pub inside: BorrowedFd<'a>,
}

impl Veth<'_> {
    /// Returns the message that creates both ends.
    pub fn message(&self) -> LinkMessage {
        // By default the kernel creates queues for each CPU, removes all but one, and waits for an RCU grace period.
        let with_one_queue = |mut message: LinkMessage| {
            message.attributes.extend([LinkAttribute::NumTxQueues(1), LinkAttribute::NumRxQueues(1)]);
            message
        };
        let inside = LinkMessageBuilder::<LinkUnspec>::new()
            .name(self.inside_name)
            .address(self.inside_mac.to_vec())
            .mtu(self.mtu)
            .setns_by_fd(self.inside.as_raw_fd())
            .build();
        let pair = LinkVeth::new(self.name, self.inside_name)
            .set_info_data(InfoData::Veth(InfoVeth::Peer(with_one_queue(inside))))
            .mtu(self.mtu)
            .controller(self.bridge)
            .up();
        with_one_queue(pair.build())
    }
}

/// A macvlan interface in another namespace, on top of a link of this one.
pub struct Macvlan<'a> {
    pub name: &'a str,
    /// The interface index of the parent link.
    pub parent: u32,
    pub mac: Mac,
    pub mtu: u32,
    /// The namespace in which the interface is created.
    pub inside: BorrowedFd<'a>,
}

impl Macvlan<'_> {
    /// Creates the interface in bridge mode, with sockets of the parent's namespace and of its own.
    ///
    /// It is renamed afterwards, because older kernels, such as 6.1, refuse a name that the parent's namespace has too.
    pub fn create(&self, outside: &Socket, inside: &Socket, description: &str) -> Result<(), Error> {
        const TEMPORARY_NAME: &str = "drover-new";
        let mut batch = Batch::default();
        batch.remove_link("remove an unfinished interface", by_name(TEMPORARY_NAME));
        batch.send(inside, description)?;

        let link = LinkMacVlan::new(TEMPORARY_NAME, self.parent, MacVlanMode::Bridge)
            .address(self.mac.to_vec())
            .mtu(self.mtu)
            .setns_by_fd(self.inside.as_raw_fd());
        let mut batch = Batch::default();
        batch.add_link("make an interface", link.build());
        batch.send(outside, description)?;

        let not_found = || Error::during("find a new interface")(std::io::ErrorKind::NotFound.into());
        let index = index_of(inside, TEMPORARY_NAME)?.ok_or_else(not_found)?;
        let mut batch = Batch::default();
        batch.set_link("rename an interface", LinkUnspec::new_with_index(index).name(self.name).build());
        batch.send(inside, description)
    }
}

/// Returns the message that sets port isolation and hairpin mode of a bridge port.
pub fn bridge_port(name: &str, is_isolated: bool, is_hairpin: bool) -> LinkMessage {
    LinkBridgePort::new(0).name(name).isolated(is_isolated).hairpin(is_hairpin).build()
}

/// Returns the messages that make a link a bridge port, bring it up, and turn off MAC learning.
pub fn static_port(name: &str, bridge: u32) -> [LinkMessage; 2] {
    let join = LinkMessageBuilder::<LinkUnspec>::new().name(name).controller(bridge).up().build();
    [join, LinkBridgePort::new(0).name(name).learning(false).build()]
}

/// Returns a message that selects a link by name, for queries and removal.
pub fn by_name(name: &str) -> LinkMessage {
    LinkUnspec::new_with_name(name).build()
}

/// Returns the message that makes a link a bridge port and brings it up.
pub fn with_master(index: u32, bridge: u32) -> LinkMessage {
    LinkMessageBuilder::<LinkUnspec>::new().index(index).controller(bridge).up().build()
}

/// Returns the message that brings a link up.
pub fn up(index: u32) -> LinkMessage {
    LinkUnspec::new_with_index(index).up().build()
}

/// Returns the message that sets a link's alias.
pub fn with_alias(index: u32, alias: &str) -> LinkMessage {
    LinkUnspec::new_with_index(index).alias(alias).build()
}

/// Returns the message that limits the segments of a GSO packet. The kernel splits larger packets before it sends them.
pub fn with_gso_max_segments(name: &str, count: u32) -> LinkMessage {
    let mut message = by_name(name);
    message.attributes.push(rtnetlink::packet_route::link::LinkAttribute::GsoMaxSegs(count));
    message
}

/// Returns the message that sets a link's MTU.
pub fn with_mtu(index: u32, mtu: u32) -> LinkMessage {
    LinkUnspec::new_with_index(index).mtu(mtu).build()
}

/// Returns the message that sets a link's MAC address.
pub fn with_mac(index: u32, mac: Mac) -> LinkMessage {
    LinkUnspec::new_with_index(index).address(mac.to_vec()).build()
}
