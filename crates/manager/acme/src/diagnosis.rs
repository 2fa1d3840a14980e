//! Explains a failed validation by its most common cause: the name does not lead to the cluster.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::Node;
use store::View;

use crate::connector::Connector;
use crate::error::Error;

/// Returns the message for a failed order.
pub(crate) async fn explain(error: &Error, host: &str, view: &View, connector: &dyn Connector) -> String {
    if !matches!(error, Error::Validation(_)) {
        return error.to_string();
    }
    format!("{}; {error}", compare(host, &connector.resolve(host).await, view))
}

fn compare(host: &str, resolved: &BTreeSet<IpAddr>, view: &View) -> String {
    const FIREWALLS: &str = "check that firewalls allow ports 80 and 443";
    let addresses = |node: &Node| node.public_addresses().into_iter().chain(node.status.address);
    let known = view.nodes().flat_map(|node| addresses(node)).collect();
    let foreign = Vec::from_iter(resolved.difference(&known).map(IpAddr::to_string)).join(" and ");
    if resolved.is_empty() {
        format!("{host} does not resolve: add a DNS record with the address of a node")
    } else if foreign.is_empty() {
        format!("{host} resolves to a node: {FIREWALLS}")
    } else if view.nodes().any(|node| node.public_addresses().is_empty()) {
        format!(
            "{host} resolves to {foreign}: if that is the public address of a node, {FIREWALLS}; otherwise change the DNS record"
        )
    } else {
        // Behind a load balancer, the address may be right nevertheless.
        format!(
            "{host} resolves to {foreign}, which is not the address of a node: change the DNS record, or forward ports 80 and 443 from there"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_is_blamed_only_if_the_public_addresses_of_all_nodes_are_known() {
        let labeled = "node a address=10.0.0.1 label.drover.public_addresses=192.0.2.1";
        for (nodes, resolved, expected) in [
            (labeled, "", "a.test does not resolve"),
            (labeled, "192.0.2.1", "a.test resolves to a node: check that firewalls"),
            (labeled, "10.0.0.1", "a.test resolves to a node"),
            (labeled, "192.0.2.1 2001:db8::1", "a.test resolves to 2001:db8::1, which is not"),
            ("node a address=192.0.2.1", "192.0.2.2", "a.test resolves to 192.0.2.2, which is not"),
            ("node a address=10.0.0.1", "192.0.2.1", "a.test resolves to 192.0.2.1: if that is the public"),
        ] {
            let addresses = resolved.split_whitespace().map(|address| address.parse().unwrap()).collect();

            let text = compare("a.test", &addresses, &testkit::notation::parse(nodes));

            assert!(text.starts_with(expected), "{text}");
        }
    }
}
