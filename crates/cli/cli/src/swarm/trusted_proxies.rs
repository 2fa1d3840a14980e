//! Warnings about trusted proxies that include more than load balancers.

use std::net::IpAddr;

use client::{Context, Route};
use engine_json::Node;
use route::TrustedProxies;

/// Prints the warnings for the value of `--trusted-proxies`, if it is given.
pub(super) async fn warn(context: &mut Context, ranges: Option<&str>) {
    let Some(proxies) = ranges.and_then(TrustedProxies::parse) else { return };
    // The setting is stored, so that a failure of this request is not one of the command.
    let nodes: Vec<Node> = context.engine.get(Route::new("/nodes")).await.unwrap_or_default();
    let addresses: Vec<IpAddr> = nodes.iter().filter_map(|node| node.status.addr.parse().ok()).collect();
    for reason in reasons(&proxies, &addresses) {
        context.console.write_error_line(&format!(
            "WARNING: --trusted-proxies {reason} can claim any address, and pass `allow`, `deny` and rate limits: \
             list only the load balancers"
        ));
    }
}

fn reasons(proxies: &TrustedProxies, nodes: &[IpAddr]) -> Vec<String> {
    let reasons = proxies.ranges.iter().filter_map(|range| {
        if range.to_string().ends_with("/0") {
            return Some(format!("{range} includes all clients, which"));
        }
        let node = nodes.iter().find(|address| range.contains(**address))?;
        Some(format!("{range} includes the node {node}, whose containers"))
    });
    reasons.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_with_all_clients_or_with_a_node_get_a_warning() {
        let proxies = TrustedProxies::parse("::1/0,192.0.2.0/24,192.0.2.9").unwrap();

        assert_eq!(
            reasons(&proxies, &[IpAddr::from([192, 0, 2, 1])]),
            [
                "::/0 includes all clients, which",
                "192.0.2.0/24 includes the node 192.0.2.1, whose containers"
            ]
        );
    }
}
