//! Ports of this host that its own firewall blocks.

use netlink::nft::{ChainName, Family, InputRules, Packet};

use crate::{FirewallDrop, Protocol};

/// A port on which this host itself receives packets.
#[derive(Debug, Clone, Copy)]
pub struct InputPort<'a> {
    pub protocol: Protocol,
    pub port: u16,
    /// Who sends to the port, as text for users.
    pub senders: &'a str,
    /// The names and indices of the links on which the packets may arrive.
    pub links: &'a [(String, u32)],
}

/// Returns the ports that are blocked on all of their links.
pub(crate) fn diff(rules: &InputRules, ports: &[InputPort<'_>]) -> Vec<FirewallDrop> {
    let has_ufw = rules.has_chain("ufw-user-input");
    let blocked = ports.iter().filter_map(|port| {
        let find_drop = |(link, link_index): &(String, u32)| {
            let protocol = port.protocol.number();
            rules.find_drop(&Packet { link, link_index: *link_index, protocol, port: port.port })
        };
        let drops: Vec<&ChainName> = port.links.iter().map(find_drop).collect::<Option<_>>()?;
        drops.first().map(|chain| describe(port, chain, has_ufw))
    });
    blocked.collect()
}

fn describe(
    port: &InputPort<'_>,
    ChainName { family, table, chain }: &ChainName,
    has_ufw: bool,
) -> FirewallDrop {
    let dropped_port = Some((port.protocol, port.port));
    let InputPort { protocol, port, senders, links: _ } = port;
    let protocol = protocol.name();
    let command = match (family, table.as_str(), chain.as_str()) {
        (_, "firewalld", _) => {
            format!("firewall-cmd --permanent --add-port={port}/{protocol} && firewall-cmd --reload")
        }
        // A rule of iptables would not survive a reboot.
        (Family::Ipv4, "filter", "INPUT") if has_ufw => format!("ufw allow {port}/{protocol}"),
        // Older versions of iptables cannot list a table with ports that `nft` wrote.
        (Family::Ipv4, "filter", "INPUT") => {
            format!("iptables -I INPUT -p {protocol} --dport {port} -j ACCEPT")
        }
        _ => {
            let family = family.as_str();
            format!("nft insert rule {family} {table} {chain} {protocol} dport {port} accept")
        }
    };
    let family = family.as_str();
    FirewallDrop {
        port: dropped_port,
        description: format!(
            "traffic of {senders} to port {port}/{protocol} in the chain {chain} of the nftables table {family} {table}"
        ),
        command,
    }
}
