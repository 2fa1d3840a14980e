//! Recognizes the connections of ingress proxies among those of a stopping task.

use std::collections::BTreeSet;
use std::net::IpAddr;

use agent::DrainScope;
use model::Subnet;
use network::DrainedWhen;

use crate::networks::{NODE_SUBNET, PROXIES_PREFIX};

/// The subnets in which tasks see proxies. Former ones are included, since open connections keep their addresses.
#[derive(Debug, Clone)]
pub(crate) struct ProxySubnets(BTreeSet<Subnet>);

impl Default for ProxySubnets {
    fn default() -> Self {
        Self(BTreeSet::from([Subnet { base: NODE_SUBNET.0, prefix: PROXIES_PREFIX }]))
    }
}

impl ProxySubnets {
    /// Adds the proxy subnet of the cluster, and removes former ones that a network has taken.
    pub(crate) fn update(&mut self, overlays: &[agent::Overlay]) {
        self.0.retain(|subnet| {
            !overlays.iter().flat_map(agent::Overlay::subnets).any(|it| it.overlaps(*subnet))
        });
        self.0.extend(overlays.iter().filter_map(|overlay| overlay.proxy_subnet));
    }

    /// Returns the state in which the connection of a client to a port of a stopping task is drained.
    pub(crate) fn drained_when(&self, scope: &DrainScope, client: IpAddr, port: u16) -> DrainedWhen {
        let DrainScope::Active { idle_timeout, has_http_ingress, balanced_ports, .. } = scope else {
            return DrainedWhen::Closed;
        };
        let is_ingress_proxy =
            matches!(client, IpAddr::V4(address) if self.0.iter().any(|subnet| subnet.contains(address)));
        if *has_http_ingress && is_ingress_proxy || balanced_ports.contains(&port) {
            return DrainedWhen::Closed;
        }
        DrainedWhen::IdleFor(*idle_timeout)
    }
}
