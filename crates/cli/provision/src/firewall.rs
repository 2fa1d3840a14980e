//! The commands that open ports. None of them enables a firewall or removes a rule, and each can be repeated.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::Port;

/// The link of encrypted traffic, whose packets pass the firewall a second time.
pub(crate) const TUNNEL_LINK: &str = "dwg0";

/// An active firewall of a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Firewall {
    Ufw,
    Firewalld { zones: BTreeSet<String> },
}

/// The ports to open on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirewallRules {
    pub firewall: Firewall,
    /// The addresses of the other nodes.
    pub peers: BTreeSet<IpAddr>,
    pub peer_ports: Vec<Port>,
    pub public_ports: Vec<Port>,
}

impl FirewallRules {
    /// Returns the commands, each as a program and its arguments.
    pub fn commands(&self) -> Vec<Vec<String>> {
        match &self.firewall {
            Firewall::Ufw => self.ufw_commands(),
            Firewall::Firewalld { zones } => self.firewalld_commands(zones),
        }
    }

    fn peer_rules(&self) -> impl Iterator<Item = (IpAddr, u16, &'static str)> {
        let ports = &self.peer_ports;
        self.peers
            .iter()
            .flat_map(move |peer| ports.iter().map(move |port| (*peer, port.number(), port.protocol())))
    }

    fn ufw_commands(&self) -> Vec<Vec<String>> {
        self.peer_rules()
            .map(|(peer, port, protocol)| format!("from {peer} to any port {port} proto {protocol}"))
            .chain(self.public_ports.iter().map(Port::to_string))
            .chain([format!("in on {TUNNEL_LINK}")])
            .map(|rule| words(&format!("ufw allow {rule}")))
            .collect()
    }

    /// Changes the running and the permanent configuration, since a reload would drop the temporary rules of others.
    fn firewalld_commands(&self, zones: &BTreeSet<String>) -> Vec<Vec<String>> {
        let rich_rules = self.peer_rules().map(|(peer, port, protocol)| {
            let family = if peer.is_ipv4() { "ipv4" } else { "ipv6" };
            format!("--add-rich-rule=rule family={family} source address={peer} port port={port} protocol={protocol} accept")
        });
        let ports = self.public_ports.iter().map(|port| format!("--add-port={port}"));
        let groups: [Vec<String>; 2] = [rich_rules.collect(), ports.collect()];
        let mut commands = Vec::new();
        for program in ["firewall-cmd --permanent", "firewall-cmd"] {
            for zone in zones {
                for flags in groups.iter().filter(|flags| !flags.is_empty()) {
                    commands.push([words(&format!("{program} --zone={zone}")), flags.clone()].concat());
                }
            }
            commands.push(words(&format!("{program} --zone=trusted --change-interface={TUNNEL_LINK}")));
        }
        commands
    }
}

pub(crate) fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

impl fmt::Display for FirewallRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |ports: &[Port]| ports.iter().map(Port::to_string).collect::<Vec<_>>().join(", ");
        let name = match self.firewall {
            Firewall::Ufw => "ufw",
            Firewall::Firewalld { .. } => "firewalld",
        };
        write!(f, "open ports in {name}: {} for the nodes", list(&self.peer_ports))?;
        if self.public_ports.is_empty() {
            Ok(())
        } else {
            write!(f, "; {} for everyone", list(&self.public_ports))
        }
    }
}
