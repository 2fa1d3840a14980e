//! The public addresses of the hosts, and the DNS records that lead to them.

use std::net::IpAddr;

use anyhow::{Context as _, Result};
use client::{Console, EngineClient, Route};
use engine_json::Node;
use provision::{Host, is_private};

/// Stores the public addresses of hosts in the labels of their nodes, unless these have some. `nodes` has the ids, in the
/// order of the hosts.
pub async fn store_public_addresses(engine: &EngineClient, hosts: &[Host], nodes: &[String]) -> Result<()> {
    for (host, id) in hosts.iter().zip(nodes) {
        let addresses = Vec::from_iter(public_addresses(host, hosts).iter().map(IpAddr::to_string)).join(",");
        let stored = client::retry_on_conflict(async || -> Result<()> {
            let Node { mut spec, version, .. } = engine.get(Route::new(format!("/nodes/{id}"))).await?;
            let label = label::PUBLIC_ADDRESSES.name;
            if !addresses.is_empty() && !spec.labels.contains_key(label) {
                spec.labels.insert(label.to_owned(), addresses.clone());
                let route =
                    Route::new(format!("/nodes/{id}/update")).with("version", version.index.to_string());
                engine.post_raw(route, &spec).await?;
            }
            Ok(())
        });
        stored.await.with_context(|| format!("{}: store its public address", host.name))?;
    }
    Ok(())
}

/// Returns a public address of each IP version, preferably that of the host's name. One that several hosts have belongs to
/// a gateway.
fn public_addresses(host: &Host, hosts: &[Host]) -> Vec<IpAddr> {
    let is_own =
        |address: &IpAddr| hosts.iter().filter(|it| it.addresses().any(|own| own == *address)).count() == 1;
    let mut addresses =
        Vec::from_iter(host.addresses().filter(|address| !is_private(*address)).filter(is_own));
    addresses.sort_by_key(|address| (address.is_ipv6(), !host.resolved.contains(address)));
    addresses.dedup_by_key(|address| address.is_ipv6());
    addresses
}

pub fn print(console: &mut Console, hosts: &[Host]) -> Result<()> {
    console.write_line(
        "\nLet the DNS records of your host names follow the nodes, with the settings of your DNS provider in a secret:",
    )?;
    console.write_line("  drover route dns add --secret SECRET NAME...")?;
    console.write_line("Or create these records yourself, and remove that of a node that fails:")?;
    for host in hosts {
        let mut addresses = public_addresses(host, hosts);
        if addresses.is_empty() {
            addresses.extend(
                host.addresses()
                    .min_by_key(|it| (is_private(*it), it.is_ipv6(), !host.resolved.contains(it))),
            );
        }
        for address in addresses {
            let kind = if address.is_ipv4() { "A" } else { "AAAA" };
            let note = if is_private(address) { ", a private address" } else { "" };
            console.write_line(&format!("  {kind} {address}  ({}{note})", host.facts.system.hostname))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(text: &str) -> Vec<IpAddr> {
        text.split_whitespace().map(|address| address.parse().unwrap()).collect()
    }

    fn host(links: &str, resolved: &str) -> Host {
        let mut facts = provision::Facts::default();
        facts.system.addresses = addresses(links).into_iter().map(|address| (address, 24)).collect();
        Host { name: String::new(), resolved: addresses(resolved), clock_offset_seconds: 0, facts }
    }

    #[test]
    fn host_has_one_public_address_of_each_ip_version() {
        for (links, resolved, expected) in [
            ("10.0.0.1 fd00::1 fe80::1", "10.0.0.1", ""),
            ("10.0.0.1", "192.0.2.1", "192.0.2.1"),
            ("2001:db8::1 192.0.2.1 192.0.2.2 2001:db8::2", "192.0.2.2", "192.0.2.2 2001:db8::1"),
            ("10.0.0.1", "198.51.100.1", ""),
        ] {
            let hosts = [host(links, resolved), host("10.0.0.2", "198.51.100.1")];

            assert_eq!(public_addresses(&hosts[0], &hosts), addresses(expected), "{links}");
        }
    }
}
