//! The ports on which the daemon of a node listens, and those through which it pulls.

use std::collections::BTreeSet;

use crate::{Node, Plugin};

/// The kinds of plugins by which a node announces its ports; see [`Plugin::format`] for why they are plugins.
const RESERVED_PLUGIN: &str = "DaemonPort";
const REGISTRY_PLUGIN: &str = "RegistryPort";
const MIRROR_PLUGIN: &str = "RegistryMirror";

/// The TCP ports of a daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DaemonPorts {
    /// The ports that no service may publish: those of the manager, of image content, the Engine API and metrics.
    pub reserved: BTreeSet<u16>,
    /// The port of localhost with the registry, which yields to other programs.
    pub registry: Option<u16>,
    /// The registry mirrors and proxies of the daemon, as `host[:port]`.
    pub mirrors: BTreeSet<String>,
}

impl DaemonPorts {
    /// The default port of managers, as in Swarm.
    pub const MANAGER_DEFAULT: u16 = 2377;
    /// The port from which other nodes read image content.
    pub const CONTENT: u16 = 7946;
    /// The one of a host on which Swarm has that port.
    const CONTENT_ALTERNATIVE: u16 = 7947;
    pub const REGISTRY_DEFAULT: u16 = 5000;

    /// Returns the ports of a daemon that listens on `configured` beside those that every daemon reserves.
    pub fn new(configured: impl IntoIterator<Item = u16>, registry: Option<u16>) -> Self {
        let reserved = configured.into_iter().chain([Self::MANAGER_DEFAULT, Self::CONTENT]);
        Self { reserved: reserved.filter(|port| *port != 0).collect(), registry, mirrors: BTreeSet::new() }
    }

    /// Returns the ports that a node has announced, or the defaults if it has announced none.
    pub fn of_node(node: &Node) -> Self {
        let plugins = node.description.as_ref().map(|description| description.engine.plugins.as_slice());
        Self::from_plugins(plugins.unwrap_or_default())
    }

    /// Returns the port from which other nodes read image content.
    pub fn content(&self) -> u16 {
        if self.reserved.contains(&Self::CONTENT_ALTERNATIVE) {
            Self::CONTENT_ALTERNATIVE
        } else {
            Self::CONTENT
        }
    }

    /// Returns the plugins that announce the ports.
    pub fn plugins(&self) -> Vec<Plugin> {
        let plugin = |kind: &str, port: &u16| Plugin { kind: kind.to_owned(), name: port.to_string() };
        let reserved = self.reserved.iter().map(|port| plugin(RESERVED_PLUGIN, port));
        let registry = self.registry.iter().map(|port| plugin(REGISTRY_PLUGIN, port));
        let mirrors =
            self.mirrors.iter().map(|name| Plugin { kind: MIRROR_PLUGIN.to_owned(), name: name.clone() });
        reserved.chain(registry).chain(mirrors).collect()
    }

    fn from_plugins(plugins: &[Plugin]) -> Self {
        let ports = |kind: &'static str| {
            let of_kind = plugins.iter().filter(move |plugin| plugin.kind == kind);
            of_kind.filter_map(|plugin| plugin.name.parse::<u16>().ok())
        };
        let own = match ports(RESERVED_PLUGIN).next() {
            Some(_) => Self::new(ports(RESERVED_PLUGIN), ports(REGISTRY_PLUGIN).next()),
            None => Self::default(),
        };
        let mirrors = plugins.iter().filter(|plugin| plugin.kind == MIRROR_PLUGIN);
        Self { mirrors: mirrors.map(|plugin| plugin.name.clone()).collect(), ..own }
    }
}

impl Default for DaemonPorts {
    fn default() -> Self {
        Self::new([], Some(Self::REGISTRY_DEFAULT))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announced_ports_are_read_back() {
        let with_mirror =
            DaemonPorts { mirrors: ["[::1]:5001".to_owned()].into(), ..DaemonPorts::new([], None) };

        for ports in [DaemonPorts::new([2376, 9323], Some(5001)), with_mirror] {
            assert_eq!(DaemonPorts::from_plugins(&ports.plugins()), ports);
        }
    }

    #[test]
    fn node_of_an_earlier_release_has_the_default_ports() {
        let ports = DaemonPorts::from_plugins(&[Plugin::image_registry()]);

        assert_eq!(
            ports,
            DaemonPorts { reserved: [2377, 7946].into(), registry: Some(5000), mirrors: [].into() }
        );
    }
}
