//! Two hosts with a container each on one overlay, and what managers would tell them.

use std::net::{IpAddr, Ipv4Addr, TcpStream};
use std::path::PathBuf;

use network::tunnel::{Peer, Phase, Settings, Status};
use network::{Attachment, Config, Network, Overlay, Transport};

use crate::support::{DEADLINE, Lab, connect, echoes, greeting, node, on_overlay, overlay, serve, wait};

pub const HOSTS: [usize; 2] = [1, 2];

pub fn tunnel_address(host: usize) -> Ipv4Addr {
    Ipv4Addr::new(198, 19, 0, host as u8)
}

pub fn container_address(host: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 1, 10 + host as u8)
}

/// Asserts that packets of full size pass in both directions.
#[track_caller]
pub fn assert_open(connection: &mut TcpStream) {
    assert!(echoes(connection, &"x".repeat(20_000)));
}

/// Dropping it ends the processes of the tunnels.
pub struct Pair<'a> {
    lab: &'a Lab,
    nodes: [IpAddr; 2],
    networks: [Network; 2],
    pub generation: u64,
    pub path_mtu: Option<u32>,
}

impl<'a> Pair<'a> {
    pub fn new(lab: &'a Lab) -> Self {
        Self::with_addresses(lab, HOSTS.map(|host| node(host).into()))
    }

    pub fn with_addresses(lab: &'a Lab, nodes: [IpAddr; 2]) -> Self {
        let open = |host| lab.try_open(host, Config { underlay: Some(nodes[host - 1]), ..lab.config(host) });
        let networks = HOSTS.map(|host| open(host).unwrap());
        let pair = Self { lab, nodes, networks, generation: 1, path_mtu: None };
        for host in HOSTS {
            pair.apply(host, None);
            let attachment = Attachment { egress: true, ..on_overlay("net", container_address(host)) };
            wait(pair.network(host).attach("container", &attachment)).unwrap();
        }
        serve(&pair.container(2), 80);
        pair
    }

    pub fn network(&self, host: usize) -> &Network {
        &self.networks[host - 1]
    }

    /// Opens the networks of a host again, as a new daemon does.
    pub fn reopen(&mut self, host: usize) {
        self.networks[host - 1] = self.lab.open(host);
    }

    pub fn container(&self, host: usize) -> PathBuf {
        self.network(host).attachment("container").unwrap().namespace
    }

    #[track_caller]
    pub fn assert_mtu(&self, mtu: u32) {
        for host in HOSTS {
            let link = self.lab.run_in(&self.container(host), "ip link show eth0");
            assert!(link.contains(&format!("mtu {mtu} ")), "{link}");
        }
    }

    pub fn connect(&self) -> TcpStream {
        // Handshakes that cross are repeated after 5 s.
        let mut connection = connect(&self.container(1), (container_address(2), 80), 3 * DEADLINE).unwrap();
        connection.set_read_timeout(Some(3 * DEADLINE)).unwrap();
        greeting(&mut connection);
        connection
    }

    pub fn status(&self, host: usize) -> Status {
        wait(self.network(host).with_tunnel(|tunnel| tunnel.status().clone())).unwrap()
    }

    pub fn settings(&self, host: usize, phase: Phase) -> Settings {
        let other = 3 - host;
        let public_key = self.status(other).public_keys.get(&self.generation).copied();
        Settings {
            phase,
            address: tunnel_address(host),
            port: 4790,
            vxlan_port: 4789,
            key_generation: self.generation,
            next_key_generation: Some(self.generation + 1),
            peers: [(tunnel_address(other), Peer { node: self.nodes[other - 1], public_key })].into(),
        }
    }

    pub fn apply(&self, host: usize, phase: Option<Phase>) {
        self.apply_settings(host, phase.map(|phase| self.settings(host, phase)));
    }

    pub fn apply_settings(&self, host: usize, tunnel: Option<Settings>) {
        let mut net: Overlay = overlay("net", 4097, &HOSTS.map(|host| (container_address(host), host)));
        let is_sending = tunnel.as_ref().is_some_and(|tunnel| tunnel.phase >= Phase::Sending);
        for (peer, host) in net.peers.iter_mut().zip(HOSTS) {
            peer.node = if is_sending { tunnel_address(host).into() } else { self.nodes[host - 1] };
        }
        wait(self.network(host).apply_over(Transport { tunnel, path_mtu: self.path_mtu }, &[net])).unwrap();
    }

    /// Brings both hosts into a phase. The first one gets the key of the second afterwards.
    pub fn switch(&self, phase: Phase) {
        HOSTS.into_iter().for_each(|host| self.apply(host, Some(phase)));
        let keys = [(tunnel_address(2), Some(self.status(2).public_keys[&self.generation]))];
        wait(self.network(1).with_tunnel(move |tunnel| tunnel.set_peer_keys(&keys))).unwrap();
    }

    pub fn passes_probe(&self) -> bool {
        wait(self.network(1).probe_next_path(vec![tunnel_address(2)])).unwrap() == [true]
    }
}

impl Drop for Pair<'_> {
    fn drop(&mut self) {
        for network in &self.networks {
            let _ = wait(network.destroy());
        }
    }
}

/// Replaces the table `test` of a host by one with a single rule, after the rules of Drover.
pub fn set_rule(lab: &Lab, host: usize, hook: &str, rule: &str) {
    let chain = format!("chain test {{ type filter hook {hook} priority 300; {rule}; }}");
    lab.run_on(
        host,
        &format!("nft 'add table inet test; delete table inet test; table inet test {{ {chain}; }}'"),
    );
}

/// Returns `true` if the counter of that rule has counted a packet.
pub fn has_counted(lab: &Lab, host: usize) -> bool {
    !lab.run_on(host, "nft list table inet test").contains("packets 0 ")
}
