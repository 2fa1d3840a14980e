//! The DNS records that lead to the hosts.

use anyhow::Result;
use client::Console;
use provision::{Host, is_private};

pub fn print(console: &mut Console, hosts: &[Host]) -> Result<()> {
    console.write_line("\nCreate these DNS records for each host name of your routes:")?;
    for host in hosts {
        let addresses = host.addresses();
        if let Some(address) =
            addresses.min_by_key(|it| (is_private(*it), it.is_ipv6(), !host.resolved.contains(it)))
        {
            let kind = if address.is_ipv4() { "A" } else { "AAAA" };
            let note = if is_private(address) { ", a private address" } else { "" };
            console.write_line(&format!("  {kind} {address}  ({}{note})", host.facts.system.hostname))?;
        }
    }
    Ok(())
}
