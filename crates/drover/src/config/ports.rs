//! The TCP ports on which this daemon listens.

use daemon::Listen;
use model::DaemonPorts;

use super::Config;

impl Config {
    /// Returns the ports of the configuration. That of the manager is added when the host becomes a node.
    pub fn daemon_ports(&self) -> DaemonPorts {
        let api = self.api.listen.iter().filter_map(|address| match address {
            Listen::Tcp(address) => Some(address),
            Listen::Unix(_) => None,
        });
        let addresses = api.chain(&self.monitoring.metrics_addr);
        let ports = addresses.filter_map(|address| address.rsplit_once(':')?.1.parse().ok());
        DaemonPorts {
            mirrors: self.registries.mirror_and_proxy_hosts(),
            ..DaemonPorts::new(ports, self.registry_port)
        }
    }
}
