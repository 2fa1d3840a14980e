//! Opens the networks of a single host for `cargo xtask bench net`: `host RUN_FOLDER OWN CLIENTS SERVERS`,
//! with three node addresses, until standard input closes.
//!
//! There is one overlay, 10.0.0.0/16, with the endpoint 10.0.1.1 on the clients' node and 10.0.1.2 on the
//! servers' node. Each input line is a command, answered by one line: `attach NAME ADDRESS` attaches a
//! container and prints the path of its namespace; `balance COUNT` gives the virtual IP 10.0.0.2 this many
//! backends, from 10.0.64.0 on and all with the MAC address of 10.0.1.2, and prints the duration in
//! microseconds.

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Instant;

use network::{Attachment, Config, Ipv4Net, Network, Overlay, OverlayAddress, Peer, VirtualIp, mac_of};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const NETWORK: &str = "bench";
const SUBNET: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 0);
const PREFIX: u8 = 16;
const VIRTUAL: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 2);
const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 1);
const SERVER: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 2);
const BACKENDS: Ipv4Addr = Ipv4Addr::new(10, 0, 64, 0);

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [run, own, clients, servers] = args.as_slice() else {
        return Err("usage: host RUN_FOLDER OWN CLIENTS SERVERS".into());
    };
    let nodes = Nodes { clients: clients.parse()?, servers: servers.parse()? };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let network = Network::open(Config::new(run, Some(own.parse()?)))?;
    runtime.block_on(network.apply(&[overlay(nodes, 0)?]))?;
    for line in std::io::stdin().lines() {
        let line = line?;
        match line.split(' ').collect::<Vec<_>>().as_slice() {
            ["attach", name, address] => {
                let attached = runtime.block_on(network.attach(name, &attachment(address.parse()?)))?;
                println!("{}", attached.namespace.display());
            }
            ["balance", count] => {
                let desired = [overlay(nodes, count.parse()?)?];
                let began = Instant::now();
                runtime.block_on(network.apply(&desired))?;
                println!("{}", began.elapsed().as_micros());
            }
            _ => return Err(format!("no such command: {line}").into()),
        }
    }
    runtime.block_on(network.destroy())?;
    Ok(())
}

#[derive(Clone, Copy)]
struct Nodes {
    clients: IpAddr,
    servers: IpAddr,
}

fn overlay(nodes: Nodes, count: u32) -> Result<Overlay> {
    let backends: Vec<Ipv4Addr> =
        (0..count).map(|each| Ipv4Addr::from_bits(BACKENDS.to_bits() + each)).collect();
    let at_server = |address| Peer { address, mac: mac_of(SERVER), node: nodes.servers };
    let mut peers =
        vec![Peer { address: CLIENT, mac: mac_of(CLIENT), node: nodes.clients }, at_server(SERVER)];
    peers.extend(backends.iter().copied().map(at_server));
    Ok(Overlay {
        network_id: NETWORK.to_owned(),
        vni: 4097,
        port: 4789,
        subnet: Ipv4Net::new(SUBNET, PREFIX).ok_or("the prefix is too long")?,
        mtu: None,
        node_addresses: Vec::new(),
        routes: Vec::new(),
        peers,
        virtual_ips: vec![VirtualIp { address: VIRTUAL, backends }],
        is_isolated: false,
        transparent_proxies: None,
        translated_proxies: None,
        overflow_subnet: None,
    })
}

fn attachment(address: Ipv4Addr) -> Attachment {
    let overlay_address =
        OverlayAddress { network_id: NETWORK.to_owned(), address, prefix: PREFIX, mac: mac_of(address) };
    Attachment { overlays: vec![overlay_address], ..Attachment::default() }
}
