//! Ports of this host that its own firewall blocks.

use netlink::nft::{ChainName, Family, InputRules, Packet};

use crate::{FirewallDrop, Protocol, tunnel};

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

impl InputPort<'_> {
    fn is_in_tunnel(&self) -> bool {
        matches!(self.links, [(name, _)] if name == tunnel::LINK)
    }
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

fn describe(port: &InputPort<'_>, chain: &ChainName, has_ufw: bool) -> FirewallDrop {
    let command = accept_command(port, chain, has_ufw);
    let link = if port.is_in_tunnel() { format!(" on {}", tunnel::LINK) } else { String::new() };
    let InputPort { protocol, port, senders, links: _ } = *port;
    let ChainName { family, table, chain } = chain;
    FirewallDrop {
        port: Some((protocol, port)),
        description: format!(
            "traffic of {senders} to port {port}/{}{link} in the chain {chain} of the nftables table {} {table}",
            protocol.name(),
            family.as_str()
        ),
        command,
    }
}

/// Returns the command that accepts the packets. For those of the tunnel it names the link, since the port would also
/// admit clear text from other links.
fn accept_command(port: &InputPort<'_>, chain: &ChainName, has_ufw: bool) -> String {
    let (link, number, protocol) = (tunnel::LINK, port.port, port.protocol.name());
    let choose = |of_link: String, of_port: String| if port.is_in_tunnel() { of_link } else { of_port };
    match (chain.family, chain.table.as_str(), chain.chain.as_str()) {
        (_, "firewalld", _) => {
            let flags = choose(
                format!("--zone=trusted --change-interface={link}"),
                format!("--add-port={number}/{protocol}"),
            );
            format!("firewall-cmd --permanent {flags} && firewall-cmd --reload")
        }
        // A rule of iptables would not survive a reboot.
        (Family::Ipv4, "filter", "INPUT") if has_ufw => {
            format!("ufw allow {}", choose(format!("in on {link}"), format!("{number}/{protocol}")))
        }
        // Older versions of iptables cannot list a table with ports that `nft` wrote.
        (Family::Ipv4, "filter", "INPUT") => {
            let matches = choose(format!("-i {link}"), format!("-p {protocol} --dport {number}"));
            format!("iptables -I INPUT {matches} -j ACCEPT")
        }
        (family, table, chain) => {
            let matches = choose(format!("iifname {link}"), format!("{protocol} dport {number}"));
            format!("nft insert rule {} {table} {chain} {matches} accept", family.as_str())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rule_for_decrypted_packets_names_the_tunnel_instead_of_the_port() {
        for (family, table, has_ufw, of_tunnel, of_port) in [
            (Family::Ipv4, "filter", false, "iptables -I INPUT -i dwg0 -j ACCEPT", "-p udp --dport 4789"),
            (Family::Ipv4, "filter", true, "ufw allow in on dwg0", "ufw allow 4789/udp"),
            (
                Family::Inet,
                "own",
                false,
                "nft insert rule inet own INPUT iifname dwg0 accept",
                "udp dport 4789",
            ),
            (
                Family::Inet,
                "firewalld",
                false,
                "--zone=trusted --change-interface=dwg0",
                "--add-port=4789/udp",
            ),
        ] {
            let chain = ChainName { family, table: table.into(), chain: "INPUT".into() };

            let [in_tunnel, outside] = ["dwg0", "eth0"].map(|link| {
                let links = &[(link.to_owned(), 7)];
                let port = InputPort { protocol: Protocol::Udp, port: 4789, senders: "other nodes", links };
                describe(&port, &chain, has_ufw).command
            });

            assert!(in_tunnel.contains(of_tunnel) && !in_tunnel.contains("4789"), "{in_tunnel}");
            assert!(outside.contains(of_port), "{outside}");
        }
    }
}
