//! Batches of rtnetlink requests for links, addresses, routes and neighbours, and the addresses and routes of
//! a namespace.

use std::borrow::Cow;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};

use rtnetlink::packet_core::{
    NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL, NLM_F_REPLACE, NLM_F_REQUEST,
    NetlinkHeader, NetlinkMessage,
};
use rtnetlink::packet_route::RouteNetlinkMessage as Message;
use rtnetlink::packet_route::address::{AddressAttribute, AddressFlags, AddressMessage, AddressScope};
use rtnetlink::packet_route::link::LinkMessage;
use rtnetlink::packet_route::neighbour::NeighbourMessage;
use rtnetlink::packet_route::route::{
    RouteAddress, RouteAttribute, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use rtnetlink::{AddressMessageBuilder, RouteMessageBuilder};

use crate::reader::{Attributes, address, address_v4, u32_at};
use crate::socket::Socket;
use crate::{Error, Ipv4Net, Ipv6Net};

/// The maximum number of requests per system call: their acknowledgements must fit the socket's receive
/// buffer even if it cannot be enlarged.
const REQUESTS_PER_SEND: usize = 128;

/// The kernel's number of the main routing table.
const RT_TABLE_MAIN: u8 = 254;

/// The errors of a request that are ignored because its goal is already reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IgnoredError {
    /// None.
    None,
    /// The object to add exists.
    Exists,
    /// The object to remove does not exist.
    Missing,
}

impl IgnoredError {
    fn accepts(self, error: &io::Error) -> bool {
        match self {
            IgnoredError::None => false,
            IgnoredError::Exists => error.raw_os_error() == Some(libc::EEXIST),
            IgnoredError::Missing => {
                matches!(
                    error.raw_os_error(),
                    Some(libc::ENOENT | libc::ESRCH | libc::ENODEV | libc::EADDRNOTAVAIL)
                )
            }
        }
    }
}

struct Step {
    action: Cow<'static, str>,
    flags: u16,
    ignored_error: IgnoredError,
    message: Message,
}

/// A batch of requests; the kernel applies them in order and each on its own, not atomically.
#[derive(Default)]
pub struct Batch {
    steps: Vec<Step>,
}

impl Batch {
    pub fn add_link(&mut self, action: impl Into<Cow<'static, str>>, link: LinkMessage) {
        self.push(action, NLM_F_CREATE | NLM_F_EXCL, IgnoredError::None, Message::NewLink(link));
    }

    /// Changes an existing link.
    pub fn set_link(&mut self, action: impl Into<Cow<'static, str>>, link: LinkMessage) {
        self.push(action, 0, IgnoredError::None, Message::NewLink(link));
    }

    /// Removes a link; idempotent.
    pub fn remove_link(&mut self, action: impl Into<Cow<'static, str>>, link: LinkMessage) {
        self.push(action, 0, IgnoredError::Missing, Message::DelLink(link));
    }

    /// Adds an address to a link; idempotent.
    pub fn add_address(&mut self, link: u32, net: Ipv4Net) {
        let message = address_message(link, net);
        self.push(
            format!("add the address {net}"),
            NLM_F_CREATE,
            IgnoredError::Exists,
            Message::NewAddress(message),
        );
    }

    /// Adds an address without the kernel's route to its subnet (`noprefixroute`).
    pub fn add_address_without_route(&mut self, link: u32, net: Ipv4Net) {
        let mut message = address_message(link, net);
        message.attributes.push(AddressAttribute::Flags(AddressFlags::Noprefixroute));
        let action = format!("add the address {net}");
        self.push(action, NLM_F_CREATE, IgnoredError::Exists, Message::NewAddress(message));
    }

    /// Adds an address with link scope, which is never the source of routed packets; idempotent.
    pub fn add_link_local_address(&mut self, link: u32, net: Ipv4Net) {
        let mut message = address_message(link, net);
        message.header.scope = AddressScope::Link;
        let action = format!("add the address {net}");
        self.push(action, NLM_F_CREATE, IgnoredError::Exists, Message::NewAddress(message));
    }

    /// Adds an IPv6 address without duplicate address detection, so that it is usable at once; idempotent.
    pub fn add_ipv6_address(&mut self, link: u32, net: Ipv6Net) {
        let mut message = ipv6_address_message(link, net);
        message.attributes.push(AddressAttribute::Flags(AddressFlags::Nodad));
        let action = format!("add the address {net}");
        self.push(action, NLM_F_CREATE, IgnoredError::Exists, Message::NewAddress(message));
    }

    /// Removes an address from a link; idempotent.
    pub fn remove_address(&mut self, link: u32, net: Ipv4Net) {
        let message = address_message(link, net);
        self.push(
            format!("remove the address {net}"),
            0,
            IgnoredError::Missing,
            Message::DelAddress(message),
        );
    }

    /// Sets the default route. The output interface is given, as other links may have the gateway's address
    /// in their subnets too.
    pub fn add_default_route(&mut self, link: u32, gateway: Ipv4Addr) {
        let message = RouteMessageBuilder::<Ipv4Addr>::new().gateway(gateway).output_interface(link).build();
        self.push(
            "add the default route",
            NLM_F_CREATE | NLM_F_REPLACE,
            IgnoredError::None,
            Message::NewRoute(message),
        );
    }

    /// Removes the default route through a gateway; idempotent.
    pub fn remove_default_route(&mut self, gateway: Ipv4Addr) {
        let message = RouteMessageBuilder::<Ipv4Addr>::new().gateway(gateway).build();
        self.push("remove the default route", 0, IgnoredError::Missing, Message::DelRoute(message));
    }

    /// Adds an on-link route to a prefix: one without a gateway.
    pub fn add_link_route(&mut self, link: u32, net: Ipv4Net) {
        let message = link_route(link, net);
        self.push(
            format!("add a route to {net}"),
            NLM_F_CREATE | NLM_F_REPLACE,
            IgnoredError::None,
            Message::NewRoute(message),
        );
    }

    /// Routes a prefix to a link in the table `local`, which precedes policy routing. A blackhole route discards the
    /// packets while the link is down or missing. Idempotent.
    pub fn add_exclusive_route(&mut self, link: u32, net: Ipv4Net) {
        let on_link = in_local_table(net).output_interface(link).scope(RouteScope::Link).build();
        for route in [blackhole_route(net), on_link] {
            let action = format!("add a route to {net} to the table local");
            self.push(action, NLM_F_CREATE, IgnoredError::Exists, Message::NewRoute(route));
        }
    }

    /// Removes that blackhole route; idempotent.
    pub fn remove_blackhole_route(&mut self, net: Ipv4Net) {
        let message = Message::DelRoute(blackhole_route(net));
        self.push(format!("remove the blackhole route to {net}"), 0, IgnoredError::Missing, message);
    }

    /// Restores the route that the kernel adds for an address's subnet, replacing other routes to the subnet.
    pub fn add_subnet_route(&mut self, link: u32, net: Ipv4Net) {
        self.put_subnet_route(link, net, NLM_F_REPLACE, IgnoredError::None);
    }

    /// Restores that route behind other routes to the subnet.
    pub fn append_subnet_route(&mut self, link: u32, net: Ipv4Net) {
        self.put_subnet_route(link, net, NLM_F_APPEND, IgnoredError::Exists);
    }

    fn put_subnet_route(&mut self, link: u32, net: Ipv4Net, table: u16, ignored_error: IgnoredError) {
        let mut message = link_route(link, net);
        message.header.protocol = RouteProtocol::Kernel;
        message.attributes.push(RouteAttribute::PrefSource(RouteAddress::Inet(net.address())));
        let action = format!("add the route to {}", net.network());
        self.push(action, NLM_F_CREATE | table, ignored_error, Message::NewRoute(message));
    }

    /// Removes the route to a prefix over a link; idempotent.
    pub fn remove_route(&mut self, link: u32, net: Ipv4Net) {
        let message = RouteMessageBuilder::<Ipv4Addr>::new()
            .destination_prefix(net.address(), net.prefix())
            .output_interface(link)
            // Matches every scope.
            .scope(RouteScope::NoWhere)
            .protocol(RouteProtocol::Unspec)
            .build();
        self.push(format!("remove the route to {net}"), 0, IgnoredError::Missing, Message::DelRoute(message));
    }

    /// Removes an IPv6 address from a link; idempotent.
    pub fn remove_ipv6_address(&mut self, link: u32, net: Ipv6Net) {
        let message = Message::DelAddress(ipv6_address_message(link, net));
        self.push(format!("remove the address {net}"), 0, IgnoredError::Missing, message);
    }

    /// Restores the route that the kernel adds for the subnet of an IPv6 address; idempotent.
    pub fn add_ipv6_subnet_route(&mut self, link: u32, net: Ipv6Net) {
        /// The metric of the kernel's own route, by which it recognizes a duplicate.
        const METRIC: u32 = 256;
        let message = RouteMessageBuilder::<Ipv6Addr>::new()
            .destination_prefix(net.network(), net.prefix_len())
            .output_interface(link)
            .protocol(RouteProtocol::Kernel)
            .priority(METRIC)
            .build();
        let action = format!("add the route to {}", net.trunc());
        self.push(action, NLM_F_CREATE, IgnoredError::Exists, Message::NewRoute(message));
    }

    /// Sets the default route of IPv6.
    pub fn add_ipv6_default_route(&mut self, link: u32, gateway: Ipv6Addr) {
        let message = RouteMessageBuilder::<Ipv6Addr>::new().gateway(gateway).output_interface(link).build();
        let flags = NLM_F_CREATE | NLM_F_REPLACE;
        self.push("add the IPv6 default route", flags, IgnoredError::None, Message::NewRoute(message));
    }

    /// Adds or replaces an ARP or FDB entry.
    pub fn put_neighbour(&mut self, action: &'static str, entry: NeighbourMessage) {
        self.push(action, NLM_F_CREATE | NLM_F_REPLACE, IgnoredError::None, Message::NewNeighbour(entry));
    }

    /// Removes an ARP or FDB entry; idempotent.
    pub fn remove_neighbour(&mut self, action: &'static str, entry: NeighbourMessage) {
        self.push(action, 0, IgnoredError::Missing, Message::DelNeighbour(entry));
    }

    pub(crate) fn push(
        &mut self,
        action: impl Into<Cow<'static, str>>,
        flags: u16,
        ignored_error: IgnoredError,
        message: Message,
    ) {
        self.steps.push(Step { action: action.into(), flags, ignored_error, message });
    }

    /// Sends all requests, even if some fail, and returns the first error.
    pub fn send(self, socket: &Socket, subject: &str) -> Result<(), Error> {
        let mut first_failure = None;
        for steps in self.steps.chunks(REQUESTS_PER_SEND) {
            let mut open = steps.len();
            let result = socket.exchange(
                steps.len(),
                |first| steps.iter().zip(first..).flat_map(|(step, number)| step.encode(number)).collect(),
                |position, error| {
                    let step = &steps[position];
                    if let Some(source) = error.filter(|error| !step.ignored_error.accepts(error)) {
                        first_failure.get_or_insert((step.action.to_string(), source));
                    }
                    open -= 1;
                    open == 0
                },
            );
            if let Err(source) = result {
                return Err(Error { action: format!("change the links of {subject}"), source });
            }
        }
        match first_failure {
            None => Ok(()),
            Some((action, source)) => Err(Error { action: format!("{action} for {subject}"), source }),
        }
    }
}

impl Step {
    fn encode(&self, number: u32) -> Vec<u8> {
        encode(self.message.clone(), NLM_F_REQUEST | NLM_F_ACK | self.flags, number)
    }
}

fn encode(message: Message, flags: u16, number: u32) -> Vec<u8> {
    let mut header = NetlinkHeader::default();
    header.flags = flags;
    header.sequence_number = number;
    let mut message = NetlinkMessage::new(header, message.into());
    message.finalize();
    let mut bytes = vec![0; message.buffer_len().next_multiple_of(4)];
    message.serialize(&mut bytes);
    bytes
}

/// Returns an encoder for a dump request, given its sequence number.
pub(crate) fn list_request(message: Message) -> impl FnOnce(u32) -> Vec<u8> {
    move |number| encode(message, NLM_F_REQUEST | NLM_F_DUMP, number)
}

/// Returns an encoder for a request that gets one object, which arrives before the acknowledgement.
pub(crate) fn get_request(message: Message) -> impl FnOnce(u32) -> Vec<u8> {
    move |number| encode(message, NLM_F_REQUEST | NLM_F_ACK, number)
}

fn address_message(link: u32, net: Ipv4Net) -> AddressMessage {
    AddressMessageBuilder::<Ipv4Addr>::new().index(link).address(net.address(), net.prefix()).build()
}

fn ipv6_address_message(link: u32, net: Ipv6Net) -> AddressMessage {
    AddressMessageBuilder::<Ipv6Addr>::new().index(link).address(net.addr(), net.prefix_len()).build()
}

fn link_route(link: u32, net: Ipv4Net) -> RouteMessage {
    let net = net.network();
    RouteMessageBuilder::<Ipv4Addr>::new()
        .destination_prefix(net.address(), net.prefix())
        .output_interface(link)
        .scope(RouteScope::Link)
        .build()
}

fn in_local_table(net: Ipv4Net) -> RouteMessageBuilder<Ipv4Addr> {
    RouteMessageBuilder::<Ipv4Addr>::new()
        .destination_prefix(net.address(), net.prefix())
        .table_id(libc::RT_TABLE_LOCAL.into())
}

fn blackhole_route(net: Ipv4Net) -> RouteMessage {
    in_local_table(net).kind(RouteType::BlackHole).priority(u32::MAX).build()
}

/// Returns `true` if both routes of [`Batch::add_exclusive_route`] exist.
pub fn has_exclusive_route(socket: &Socket, link: u32, net: Ipv4Net) -> Result<bool, Error> {
    let found = list_routes(socket, |table, _| table == libc::RT_TABLE_LOCAL)?;
    Ok([Some(link), None].into_iter().all(|link| found.contains(&Route { net, link, gateway: None })))
}

/// An address of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkAddress {
    /// The interface index.
    pub link: u32,
    pub address: std::net::IpAddr,
    /// The prefix length in bits.
    pub prefix: u8,
}

impl LinkAddress {
    /// Returns the address and its prefix length; `None` for IPv6.
    pub fn v4(self) -> Option<Ipv4Net> {
        match self.address {
            std::net::IpAddr::V4(address) => Ipv4Net::new(address, self.prefix),
            std::net::IpAddr::V6(_) => None,
        }
    }

    /// Returns the address and its prefix length; `None` for IPv4.
    pub fn v6(self) -> Option<Ipv6Net> {
        match self.address {
            std::net::IpAddr::V4(_) => None,
            std::net::IpAddr::V6(address) => Ipv6Net::new(address, self.prefix).ok(),
        }
    }
}

/// Lists the addresses of all links in the socket's namespace.
pub fn addresses(socket: &Socket) -> Result<Vec<LinkAddress>, Error> {
    const FIXED_BYTES: usize = 8;
    const IFA_ADDRESS: u16 = 1;
    const IFA_LOCAL: u16 = 2;
    let mut found = Vec::new();
    let request = list_request(Message::GetAddress(AddressMessage::default()));
    let result = socket.list(request, |_, payload| {
        let field =
            |expected_kind| Attributes::after(FIXED_BYTES, payload).find(|(kind, _)| *kind == expected_kind);
        let value = field(IFA_LOCAL).or_else(|| field(IFA_ADDRESS)).and_then(|(_, value)| address(value));
        if let (Some(address), Some(&prefix), Some(link)) = (value, payload.get(1), u32_at(payload, 4)) {
            found.push(LinkAddress { link, address, prefix });
        }
    });
    result.map_err(Error::during("list the addresses"))?;
    Ok(found)
}

/// Lists the destinations of all IPv4 routes in the socket's namespace, except the default route.
pub fn destinations(socket: &Socket) -> Result<Vec<Ipv4Net>, Error> {
    Ok(routes_of_all_tables(socket)?.iter().map(|route| route.net).filter(|net| net.prefix() > 0).collect())
}

/// An IPv4 route.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Route {
    /// The destination.
    pub net: Ipv4Net,
    /// The index of the output interface; `None` for a multipath route.
    pub link: Option<u32>,
    /// `None` if the destination is on-link.
    pub gateway: Option<Ipv4Addr>,
}

impl Route {
    /// Returns `true` if this is the on-link route to the subnet of an address.
    pub fn is_on_link(&self, link: u32, net: Ipv4Net) -> bool {
        self.net == net.network() && self.link == Some(link) && self.gateway.is_none()
    }
}

/// Lists the unicast IPv4 routes of the main table.
pub fn routes(socket: &Socket) -> Result<Vec<Route>, Error> {
    const RTN_UNICAST: u8 = 1;
    list_routes(socket, |table, kind| table == RT_TABLE_MAIN && kind == RTN_UNICAST)
}

/// Lists the IPv4 routes of all tables, including those to the host's own addresses, but not those for broadcasts.
pub fn routes_of_all_tables(socket: &Socket) -> Result<Vec<Route>, Error> {
    const RTN_BROADCAST: u8 = 3;
    list_routes(socket, |_, kind| kind != RTN_BROADCAST)
}

/// Lists the IPv4 routes that `is_wanted` accepts by their table and type.
pub(crate) fn list_routes(socket: &Socket, is_wanted: impl Fn(u8, u8) -> bool) -> Result<Vec<Route>, Error> {
    const FIXED_BYTES: usize = 12;
    const RTA_DST: u16 = 1;
    const RTA_OIF: u16 = 4;
    const RTA_GATEWAY: u16 = 5;
    let mut found = Vec::new();
    let request = list_request(Message::GetRoute(RouteMessageBuilder::<Ipv4Addr>::new().build()));
    let result = socket.list(request, |_, payload| {
        if is_cached(payload)
            || !payload.get(4).zip(payload.get(7)).is_some_and(|(table, kind)| is_wanted(*table, *kind))
        {
            return;
        }
        let field = |expected_kind| {
            Attributes::after(FIXED_BYTES, payload)
                .find(|(kind, _)| *kind == expected_kind)
                .map(|(_, value)| value)
        };
        let address = field(RTA_DST).and_then(address_v4).unwrap_or(Ipv4Addr::UNSPECIFIED);
        let net = payload.get(1).and_then(|prefix| Ipv4Net::new(address, *prefix));
        let link = field(RTA_OIF).and_then(|value| u32_at(value, 0));
        let gateway = field(RTA_GATEWAY).and_then(address_v4);
        found.extend(net.map(|net| Route { net, link, gateway }));
    });
    result.map_err(Error::during("list the routes"))?;
    Ok(found)
}

/// Returns `true` for an exception that the kernel lists among the routes, such as the learned path MTU of an address.
fn is_cached(route: &[u8]) -> bool {
    const RTM_F_CLONED: u32 = 0x200;
    u32_at(route, 8).is_some_and(|flags| flags & RTM_F_CLONED != 0)
}

/// An IPv6 route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ipv6Route {
    /// The destination.
    pub net: Ipv6Net,
    /// The index of the output interface; `None` for a multipath route.
    pub link: Option<u32>,
}

/// Lists the IPv6 routes of the main table.
pub fn ipv6_routes(socket: &Socket) -> Result<Vec<Ipv6Route>, Error> {
    const FIXED_BYTES: usize = 12;
    const RTA_DST: u16 = 1;
    const RTA_OIF: u16 = 4;
    let mut found = Vec::new();
    let request = list_request(Message::GetRoute(RouteMessageBuilder::<Ipv6Addr>::new().build()));
    let result = socket.list(request, |_, payload| {
        if is_cached(payload) {
            return;
        }
        // A kernel without IPv6 lists the routes of all families.
        let [family, prefix, _, _, RT_TABLE_MAIN, ..] = *payload else { return };
        let field = |expected_kind| {
            Attributes::after(FIXED_BYTES, payload)
                .find(|(kind, _)| *kind == expected_kind)
                .map(|(_, value)| value)
        };
        let octets: [u8; 16] = field(RTA_DST).and_then(|value| value.try_into().ok()).unwrap_or_default();
        let net = Ipv6Net::new(octets.into(), prefix).ok().filter(|_| i32::from(family) == libc::AF_INET6);
        let link = field(RTA_OIF).and_then(|value| u32_at(value, 0));
        found.extend(net.map(|net| Ipv6Route { net, link }));
    });
    result.map_err(Error::during("list the IPv6 routes"))?;
    Ok(found)
}

/// Returns the output interface of the default route with the lowest metric.
pub fn default_link(socket: &Socket) -> Result<Option<u32>, Error> {
    const FIXED_BYTES: usize = 12;
    const RTA_OIF: u16 = 4;
    const RTA_PRIORITY: u16 = 6;
    let mut found: Option<(u32, u32)> = None;
    let request = list_request(Message::GetRoute(RouteMessageBuilder::<Ipv4Addr>::new().build()));
    let result = socket.list(request, |_, payload| {
        if payload.get(1) != Some(&0) || payload.get(4) != Some(&RT_TABLE_MAIN) {
            return;
        }
        let field = |expected_kind| {
            let field = Attributes::after(FIXED_BYTES, payload).find(|(kind, _)| *kind == expected_kind);
            field.and_then(|(_, value)| u32_at(value, 0))
        };
        if let Some(link) = field(RTA_OIF) {
            let candidate = (field(RTA_PRIORITY).unwrap_or(0), link);
            found = Some(found.map_or(candidate, |found| found.min(candidate)));
        }
    });
    result.map_err(Error::during("list the routes"))?;
    Ok(found.map(|(_, link)| link))
}
