//! The inverse of [`FirewallRules`](crate::FirewallRules): the rules that are obsolete once a node has left.
//!
//! ufw and firewalld accept the removal of a rule that does not exist, so each command can be repeated.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::firewall::{TUNNEL_LINK, words};
use crate::{Cluster, Firewall, Host, Membership, Node, Port};

/// The rules to remove from a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObsoleteRules {
    firewall: Firewall,
    peers: BTreeSet<IpAddr>,
    peer_ports: Vec<Port>,
    /// `true` on the host that leaves, which also loses the rules for visitors, users and the tunnel.
    is_retired: bool,
}

const PUBLIC_PORTS: [Port; 3] = [Port::ROUTES[0], Port::ROUTES[1], Port::API];

impl Host {
    /// Returns `true` if this is the host of a node, or was until it left.
    pub fn is_host_of(&self, node: &Node) -> bool {
        match &self.facts.membership {
            Membership::Node { id } => *id == node.id,
            Membership::None | Membership::Unknown { .. } => {
                self.facts.system.hostname == node.hostname
                    && self.addresses().any(|address| Some(address) == node.address)
            }
        }
    }
}

impl ObsoleteRules {
    /// Returns the rules for one of the hosts; `None` if it has no firewall, or none of them is obsolete.
    pub fn of(host: &Host, hosts: &[Host], cluster: &Cluster, retired: &Node) -> Option<Self> {
        let addresses = |node: &Node| -> BTreeSet<IpAddr> {
            let own = hosts.iter().filter(|host| host.is_host_of(node)).flat_map(Host::addresses);
            // ufw may have IPv6 switched off, and then refuses such rules.
            let is_same_version = |it: &IpAddr| node.address.is_some_and(|own| own.is_ipv4() == it.is_ipv4());
            own.filter(is_same_version).chain(node.address).collect()
        };
        let others = || cluster.nodes.iter().filter(|node| node.id != retired.id);
        let remaining: BTreeSet<IpAddr> = others().flat_map(addresses).collect();
        let is_remaining = others().any(|node| host.is_host_of(node));
        let peers = if is_remaining {
            // A new server may have got the address of a lost one.
            Some(&addresses(retired) - &remaining).filter(|peers| !peers.is_empty())?
        } else {
            host.is_host_of(retired).then_some(remaining)?
        };
        // The encryption may have been switched since the ports were opened.
        let traffic =
            [Some(cluster.data_path_port), cluster.tunnel_port].into_iter().flatten().map(Port::Udp);
        let peer_ports = [Port::MANAGER, Port::CONTENT].into_iter().chain(traffic).collect();
        Some(Self { firewall: host.facts.firewall.clone()?, peers, peer_ports, is_retired: !is_remaining })
    }

    /// Returns the commands, each as a program and its arguments.
    pub fn commands(&self) -> Vec<Vec<String>> {
        match &self.firewall {
            Firewall::Ufw => self.ufw_commands(),
            Firewall::Firewalld { zones } => self.firewalld_commands(zones),
        }
    }

    fn peer_rules(&self) -> impl Iterator<Item = (IpAddr, Port)> {
        self.peers.iter().flat_map(|peer| self.peer_ports.iter().map(|port| (*peer, *port)))
    }

    fn ufw_commands(&self) -> Vec<Vec<String>> {
        let peer_rule = |(peer, port): (IpAddr, Port)| {
            format!("from {peer} to any port {} proto {}", port.number(), port.protocol())
        };
        let mut rules: Vec<String> = self.peer_rules().map(peer_rule).collect();
        if self.is_retired {
            rules.extend(PUBLIC_PORTS.map(|port| port.to_string()));
            rules.push(format!("in on {TUNNEL_LINK}"));
        }
        rules.iter().map(|rule| words(&format!("ufw delete allow {rule}"))).collect()
    }

    fn firewalld_commands(&self, zones: &BTreeSet<String>) -> Vec<Vec<String>> {
        let rich_rule = |(peer, port): (IpAddr, Port)| {
            let (family, number) = (if peer.is_ipv4() { "ipv4" } else { "ipv6" }, port.number());
            let rule = format!(
                "family={family} source address={peer} port port={number} protocol={}",
                port.protocol()
            );
            format!("--remove-rich-rule=rule {rule} accept")
        };
        let mut groups = vec![self.peer_rules().map(rich_rule).collect::<Vec<_>>()];
        if self.is_retired {
            groups.push(PUBLIC_PORTS.map(|port| format!("--remove-port={port}")).into());
        }
        groups.retain(|flags| !flags.is_empty());
        let mut commands = Vec::new();
        for program in ["firewall-cmd --permanent", "firewall-cmd"] {
            for zone in zones {
                let start = words(&format!("{program} --zone={zone}"));
                commands.extend(groups.iter().map(|flags| [start.as_slice(), flags].concat()));
            }
            if self.is_retired {
                // The removal alone would fail at a repetition.
                let flags = ["--change-interface", "--remove-interface"];
                commands.extend(
                    flags.map(|flag| words(&format!("{program} --zone=trusted {flag}={TUNNEL_LINK}"))),
                );
            }
        }
        commands
    }
}

impl fmt::Display for ObsoleteRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.firewall {
            Firewall::Ufw => "ufw",
            Firewall::Firewalld { .. } => "firewalld",
        };
        if self.is_retired {
            let ports = PUBLIC_PORTS.map(|port| port.to_string()).join(", ");
            write!(f, "close ports in {name}: those for the nodes, and {ports}")
        } else {
            let peers = Vec::from_iter(self.peers.iter().map(IpAddr::to_string)).join(", ");
            write!(f, "close ports in {name}: those for {peers}")
        }
    }
}
