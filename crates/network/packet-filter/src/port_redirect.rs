//! Accepts the new connections to a TCP port of this host that another program holds, or that its rules translate.
//!
//! [`start`] delivers them to a listener on a free port. It uses transparent proxying (TPROXY), so that the host's
//! firewall and the accepted sockets see the original port. Established connections stay where they are, both when the
//! redirect begins and when it ends.
//!
//! It covers neither UDP nor IPv6, and does not decide which ports to redirect.

use std::any::Any;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use netlink::nft::Expression::{Dnat, DnatAddress, Equal, Immediate, Load, TransparentProxy};
use netlink::nft::{Field, Hook, OUTPUT, Register, Transaction, link_name};
use netlink::{Protocol, Socket};
use socket2::{Domain, Type};

/// Ahead of the destination NAT of iptables, at -100: only the first translation of a connection applies.
const NAT_PREROUTING: Hook = Hook { kind: "nat", number: 0, priority: -110 };
const NAT_OUTPUT: Hook = Hook { priority: NAT_PREROUTING.priority, ..OUTPUT };
/// After destination NAT, when packets of connections that others have translated no longer have a local destination.
const DELIVERY: Hook = Hook { kind: "filter", number: 0, priority: -90 };
/// The routing type of the host's own addresses.
const RTN_LOCAL: [u8; 4] = 2_u32.to_ne_bytes();
const IPPROTO_TCP: [u8; 1] = [6];
/// The accept backlog; the kernel caps it at `net.core.somaxconn`.
const BACKLOG: i32 = 4096;

/// Redirects a port in the calling thread's network namespace. Returns a guard, and the non-blocking listener.
///
/// The guard owns the nftables table `drover_redirect_PORT`: the kernel removes it when the guard is dropped or the process
/// is killed.
pub fn start(port: u16) -> io::Result<(Box<dyn Any + Send>, TcpListener)> {
    let listener = listen()?;
    let owner = Socket::open(Protocol::Netfilter)?;
    let table = build_table(port, listener.local_addr()?.port());
    table.commit(&owner, "redirect a port").map_err(|error| error.source)?;
    Ok((Box::new(owner), listener))
}

fn listen() -> io::Result<TcpListener> {
    let socket = socket2::Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_ip_transparent_v4(true)?;
    // Accepted sockets have the original port. Without this option, nobody could listen on it while they exist.
    socket.set_reuse_address(true)?;
    socket.set_tcp_nodelay(true)?;
    socket.set_keepalive(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)).into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

fn build_table(port: u16, listener_port: u16) -> Transaction {
    let mut table = Transaction::new(&format!("drover_redirect_{port}"));
    let [first, second] = [Register::FIRST, Register::FIRST.next(1)];
    let (port, listener_port, bridge) =
        (port.to_be_bytes(), listener_port.to_be_bytes(), link_name("bridge"));
    let is_to_port = [
        Load(Field::Protocol, first),
        Equal(first, &IPPROTO_TCP),
        Load(Field::DestinationPort, first),
        Equal(first, &port),
        Load(Field::DestinationKind, first),
        Equal(first, &RTN_LOCAL),
    ];
    let is_from_bridge = [Load(Field::InputKind, first), Equal(first, &bridge)];
    let listener = [Load(Field::Destination, first), Immediate(&listener_port, second)];
    // A translation that changes nothing keeps later chains from translating the connection.
    let keep_destination = [&is_to_port[..], &[Load(Field::Destination, first), DnatAddress(first)]].concat();
    table.add_owned_table();
    table.add_chain("prerouting", Some(NAT_PREROUTING));
    // With `br_netfilter`, these packets pass the hook in the bridge, and lose the socket that TPROXY has assigned.
    table.add_rule("prerouting", &[&is_to_port[..], &is_from_bridge, &listener, &[Dnat(first)]].concat());
    table.add_rule("prerouting", &keep_destination);
    table.add_chain("output", Some(NAT_OUTPUT));
    table.add_rule("output", &keep_destination);
    table.add_chain("delivery", Some(DELIVERY));
    table.add_rule("delivery", &[&is_to_port[..], &listener, &[TransparentProxy(first)]].concat());
    table
}
