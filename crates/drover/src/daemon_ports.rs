//! The TCP ports on which this daemon listens.

use anyhow::Context;
use model::DaemonPorts;

use crate::config::{Config, Listen};
use crate::daemon::{DATAPLANE_SOCKET, dataplane_handle};

/// Returns the ports of the configuration. That of the manager is added when the host becomes a node.
pub fn configured(config: &Config) -> DaemonPorts {
    let api = config.api.listen.iter().filter_map(|address| match address {
        Listen::Tcp(address) => Some(address),
        Listen::Unix(_) => None,
    });
    let addresses = api.chain(&config.monitoring.metrics_addr);
    let ports = addresses.filter_map(|address| address.rsplit_once(':')?.1.parse().ok());
    DaemonPorts {
        mirrors: config.registries.mirror_and_proxy_hosts(),
        ..DaemonPorts::new(ports, config.registry_port)
    }
}

/// Makes the proxy of published ports close these ports. It has one if an earlier release has published it, or if the
/// configuration has changed.
pub async fn take_from_proxy(config: &Config) -> anyhow::Result<()> {
    let (proxy, ports) = (dataplane_handle(config, DATAPLANE_SOCKET, 1)?, configured(config).reserved);
    let closed = tokio::task::spawn_blocking(move || proxy.close_tcp_ports(&ports)).await;
    if let Err(error) = closed.context("ask the proxy for its ports")? {
        tracing::warn!(%error, "cannot check whether the proxy of published ports has a port of the daemon");
    }
    Ok(())
}
