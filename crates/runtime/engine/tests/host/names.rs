//! An embedded DNS server for the tests, which works like the daemon's.

use std::net::IpAddr;

use async_trait::async_trait;
use dns::{Client, Server, Upstream, Zone};
use engine::{DnsDefaults, NamedEndpoint, NetworkLink};
use network::{Network, Resolver};

/// The DNS server for containers.
pub struct TestDns {
    network: Network,
    server: Server,
}

impl TestDns {
    pub fn new(network: Network) -> TestDns {
        TestDns { network, server: Server::new(dns::Config::default()) }
    }
}

#[async_trait]
impl engine::ContainerDns for TestDns {
    async fn serve_container(&self, container: &str, servers: Vec<IpAddr>) -> Result<(), engine::Error> {
        let attachment = self.network.local_attachment(container).unwrap_or_default();
        let networks = attachment.interfaces.into_iter().map(|interface| interface.network).collect();
        let client = Client {
            networks,
            stack: None,
            addresses: Vec::new(),
            health_check: None,
            host_gateway: None,
            upstream: Upstream::Disabled,
        };
        if self.server.replace(container, client.clone()) {
            return Ok(());
        }
        let sockets = self.network.open_resolver(container, &Resolver { servers }, None).await.unwrap();
        let nobody_is_asked = std::sync::Arc::new(|| Ok(()));
        let sockets = (sockets.udp, sockets.tcp);
        self.server
            .serve(container, client, sockets, nobody_is_asked)
            .map_err(|error| engine::Error::internal(&error))
    }

    fn defaults(&self) -> DnsDefaults {
        DnsDefaults::default()
    }

    fn stop_container(&self, container: &str) {
        self.server.stop(container);
    }

    fn set_network_names(&self, network_id: &str, name: &str, members: Vec<NamedEndpoint>) {
        let members: Vec<dns::ContainerRecord> = members
            .into_iter()
            .map(|NamedEndpoint { names, address, .. }| dns::ContainerRecord { names, address })
            .collect();
        self.server.put_zone(network_id, Zone::new(name, &[], &members));
    }

    fn set_links(&self, container: &str, links: Vec<NetworkLink>) {
        let links = links.into_iter().map(|link| dns::Link {
            network: link.network_id,
            alias: link.alias,
            target: link.target,
        });
        self.server.set_links(container, links.collect());
    }
}
