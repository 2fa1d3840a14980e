//! Egress of a lab: a relay process makes the TCP connections and DNS queries of hosts from the machine.
//!
//! Routing would need IP forwarding and rules in the machine's firewall, which Docker and ufw close, and would not reach
//! a resolver on its loopback. The relay listens in the namespace of the bridge, and changes nothing on the machine.

mod relay;
pub(crate) mod resolv_conf;

use std::convert::Infallible;
use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::path::Path;
use std::thread;

use netlink::Protocol;
use netlink::nft::{Expression, Field, Hook, Register, Transaction};

use crate::error::{Error, Result};
use crate::links::{self, SWITCH_NAMESPACE};
use crate::namespace::{NamespaceKind, PinnedNamespaces};
use crate::process::{DaemonCommand, READY, spawn_until_ready};
use crate::state::State;

const DNS_PORT: u16 = 53;
/// The port to which connections are redirected. It is that of DNS, so that one listener serves both.
const RELAY_PORT: u16 = DNS_PORT;
const PREROUTING: Hook = Hook { kind: "nat", number: 0, priority: -100 };
const PROTOCOL_TCP: u8 = 6;

/// Sets the gateway up, and waits until its relay listens.
pub(crate) fn start(namespaces: &PinnedNamespaces, gateway: Ipv4Addr, relay: &DaemonCommand) -> Result<()> {
    links::add_gateway(namespaces, gateway)?;
    redirect_connections(namespaces, gateway)?;
    spawn_until_ready(relay).map_err(Error::Relay)
}

fn redirect_connections(namespaces: &PinnedNamespaces, gateway: Ipv4Addr) -> Result<()> {
    use Expression::{Dnat, Equal, Immediate, Load, NotEqual};
    let [first, second] = [Register::FIRST, Register::FIRST.next(1)];
    let (address, port) = (gateway.octets(), RELAY_PORT.to_be_bytes());
    let is_tcp = [Load(Field::Protocol, first), Equal(first, &[PROTOCOL_TCP])];
    // With `br_netfilter`, the traffic between hosts passes this hook too.
    let leaves_subnet = [Load(Field::Destination, first), NotEqual(first, &address[..3])];
    let redirect = [Immediate(&address, first), Immediate(&port, second), Dnat(first)];
    let mut transaction = Transaction::new("egress");
    transaction.add_table();
    transaction.add_chain("prerouting", Some(PREROUTING));
    transaction.add_rule("prerouting", &[&is_tcp[..], &leaves_subnet, &redirect].concat());
    let socket = links::socket_in(namespaces, SWITCH_NAMESPACE, Protocol::Netfilter)?;
    Ok(transaction.commit(&socket, "redirect connections to the relay")?)
}

/// Runs the relay of the lab in a directory. It must be called on the main thread of a process of its own, which
/// [`down`](crate::down) kills.
pub fn run_relay(dir: &Path) -> Result<Infallible> {
    let gateway = links::gateway(State::load(dir)?.subnet.ok_or(Error::NoSubnet)?);
    let namespaces = PinnedNamespaces::of(dir);
    let bind = || Ok((TcpListener::bind((gateway, RELAY_PORT))?, UdpSocket::bind((gateway, DNS_PORT))?));
    let (listener, socket) =
        namespaces.run_in_network_namespace(SWITCH_NAMESPACE, || bind().map_err(Error::Relay))?;
    thread::spawn(move || relay::serve_connections(&listener, gateway));
    thread::spawn(move || relay::serve_queries(socket));
    // Those threads stay on the machine's network. The process is found by the namespace of this one.
    namespaces.enter(SWITCH_NAMESPACE, NamespaceKind::Net)?;
    io::stdout().write_all(READY.as_bytes()).map_err(Error::Relay)?;
    loop {
        thread::park();
    }
}
