//! The ports that Drover leaves to a swarm on the same host, and those that it takes instead.

use std::fs;

use serde_json::Value;

use crate::DockerHost;

const MANAGER_PORT_DEFAULT: u16 = 2377;
const DATA_PATH_PORT_DEFAULT: u16 = 4789;
/// The states of listening TCP sockets and of unconnected UDP sockets in `/proc/net`.
const LISTENING: &str = "0A";
const UNCONNECTED: &str = "07";

/// The ports of a host whose dockerd is in a swarm: those that are open, and those that dockerd may open later.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SwarmPorts {
    pub tcp: Vec<u16>,
    pub udp: Vec<u16>,
}

impl SwarmPorts {
    /// The port for image content in place of 7946, which Swarm uses for gossip.
    pub const CONTENT_ALTERNATIVE: u16 = 7947;
    /// The first data path port that is tried beside a swarm.
    pub const DATA_PATH_ALTERNATIVE: u16 = 7789;

    /// Returns `None` unless the dockerd of this host is in a swarm.
    pub fn find() -> Option<Self> {
        let host = DockerHost::find()?;
        let state: Value =
            serde_json::from_slice(&fs::read(host.swarm_state_file()).ok()?).unwrap_or_default();
        let (mut tcp, mut udp) = (open_ports("tcp", LISTENING), open_ports("udp", UNCONNECTED));
        // A worker opens this port when it is promoted.
        let manager =
            state["ListenAddr"].as_str().and_then(|address| address.rsplit_once(':')?.1.parse().ok());
        tcp.push(manager.unwrap_or(MANAGER_PORT_DEFAULT));
        // Only the log of managers records the data path port.
        if !host.has_overlay() {
            udp.push(DATA_PATH_PORT_DEFAULT);
        }
        Some(Self { tcp, udp })
    }

    /// Returns the first free port for a manager.
    pub fn free_manager_port(&self) -> u16 {
        (MANAGER_PORT_DEFAULT..u16::MAX).find(|port| !self.tcp.contains(port)).unwrap_or(u16::MAX)
    }

    /// Returns a free data path port. The next port, which encryption uses, is free too.
    pub fn free_data_path_port(&self) -> u16 {
        let is_free = |port: &u16| !self.udp.contains(port) && !self.udp.contains(&(port + 1));
        (Self::DATA_PATH_ALTERNATIVE..u16::MAX).find(is_free).unwrap_or(u16::MAX)
    }
}

fn open_ports(protocol: &str, state: &str) -> Vec<u16> {
    let read = |version| {
        fs::read_to_string(format!("/proc/thread-self/net/{protocol}{version}")).unwrap_or_default()
    };
    let port = |line: &str| {
        let mut fields = line.split_whitespace();
        let port = u16::from_str_radix(fields.nth(1)?.split_once(':')?.1, 16).ok()?;
        (fields.nth(1)? == state).then_some(port)
    };
    ["", "6"].map(read).concat().lines().filter_map(port).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_in_use_are_skipped() {
        let ports = SwarmPorts { tcp: vec![2377, 2378], udp: vec![7789, 7791] };

        assert_eq!((ports.free_manager_port(), ports.free_data_path_port()), (2379, 7792));
    }

    #[test]
    fn open_sockets_are_found() {
        let tcp = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();

        assert!(open_ports("tcp", LISTENING).contains(&tcp.local_addr().unwrap().port()));
        assert!(open_ports("udp", UNCONNECTED).contains(&udp.local_addr().unwrap().port()));
    }
}
