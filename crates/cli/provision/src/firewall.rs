//! The commands that open ports. None of them enables a firewall or removes a rule, and each can be repeated.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::Port;

/// The link of encrypted traffic, whose packets pass the firewall a second time.
pub(crate) const TUNNEL_LINK: &str = "dwg0";
/// The bridges that every host has. A pattern for those of other networks would also match the host's `br-lan`.
const BRIDGES: [&str; 2] = ["drover0", "drover1"];
/// The zone of these bridges in firewalld. Unlike `trusted`, it does not open the ports of the host to containers.
pub const BRIDGE_ZONE: &str = "drover-bridges";
/// The policy that forwards the packets from that zone. The daemon's own rules isolate the containers.
const BRIDGE_POLICY: &str = "drover-egress";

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
    /// `true` if firewalld is to forward the packets of containers. The daemon cannot change a table that firewalld owns.
    pub adds_bridge_zone: bool,
}

impl FirewallRules {
    /// The exit status of `firewall-cmd` if a repetition finds a zone or a policy that it is to create.
    pub const NAME_CONFLICT: i32 = 26;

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
        let mut commands = if self.adds_bridge_zone { bridge_zone_commands() } else { Vec::new() };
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

/// Ends with a reload, since only the permanent configuration takes new zones and policies.
fn bridge_zone_commands() -> Vec<Vec<String>> {
    let mut lines = vec![format!("--new-zone={BRIDGE_ZONE}")];
    // Containers may request the routes of their own host.
    lines.extend(Port::ROUTES.map(|port| format!("--zone={BRIDGE_ZONE} --add-port={port}")));
    lines.extend(BRIDGES.map(|link| format!("--zone={BRIDGE_ZONE} --change-interface={link}")));
    lines.push(format!("--new-policy={BRIDGE_POLICY}"));
    for flag in [&format!("--add-ingress-zone={BRIDGE_ZONE}"), "--add-egress-zone=ANY", "--set-target=ACCEPT"]
    {
        lines.push(format!("--policy={BRIDGE_POLICY} {flag}"));
    }
    let permanent = lines.iter().map(|line| words(&format!("firewall-cmd --permanent {line}")));
    permanent.chain([words("firewall-cmd --reload")]).collect()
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
        if !self.public_ports.is_empty() {
            write!(f, "; {} for everyone", list(&self.public_ports))?;
        }
        if self.adds_bridge_zone {
            write!(f, "; forward the packets of containers, which needs a reload")?;
        }
        Ok(())
    }
}
