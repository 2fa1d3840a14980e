//! Explains a failed validation by its most common cause: the name does not lead to the cluster.

use std::collections::BTreeSet;
use std::net::IpAddr;

use store::View;

use crate::connector::Connector;
use crate::error::Error;

/// Returns the message for a failed order.
pub(crate) async fn explain(error: &Error, host: &str, view: &View, connector: &dyn Connector) -> String {
    if !matches!(error, Error::Validation(_)) {
        return error.to_string();
    }
    let resolved = connector.resolve(host).await;
    let nodes = view.nodes().filter_map(|node| node.status.address).collect();
    format!("{}; {error}", compare(host, &resolved, &nodes))
}

fn compare(host: &str, resolved: &BTreeSet<IpAddr>, nodes: &BTreeSet<IpAddr>) -> String {
    let foreign: Vec<String> = resolved.difference(nodes).map(IpAddr::to_string).collect();
    if resolved.is_empty() {
        format!("{host} does not resolve: add a DNS record with the address of a node")
    } else if foreign.is_empty() {
        format!("{host} resolves to a node: check that firewalls allow ports 80 and 443")
    } else {
        // Behind NAT or a load balancer, the address may be right nevertheless.
        format!(
            "{host} resolves to {}, which is not the address of a node: change the DNS record, or forward ports 80 and 443 from there",
            foreign.join(" and ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_other_hosts_are_named() {
        let addresses =
            |text: &str| text.split_whitespace().map(|address| address.parse().unwrap()).collect();

        for (resolved, expected) in [
            ("", "a.test does not resolve"),
            ("192.0.2.1", "a.test resolves to a node"),
            ("192.0.2.1 2001:db8::1", "a.test resolves to 2001:db8::1, which is not"),
        ] {
            let text = compare("a.test", &addresses(resolved), &addresses("192.0.2.1 192.0.2.2"));

            assert!(text.starts_with(expected), "{text}");
        }
    }
}
