//! Whether a name belongs to the registry of the cluster.

use crate::reference::Reference;

/// The port of a name without one: the registry of the cluster serves plain HTTP.
const HTTP_PORT: u16 = 80;

/// The location of a registry, as far as the name of an image tells it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RegistryLocation {
    /// `localhost` or `127.0.0.1`: the registry of the cluster, on the nodes that serve it at this port.
    Cluster { port: u16 },
    /// `[::1]`: another program on a node. Its images are lost with that node, like those of the cluster's registry.
    Node,
    /// Any other host. Only such a registry counts as a copy of its images.
    Outside,
}

impl Reference {
    /// Returns the location of the registry. The case of its host name does not matter.
    pub fn registry_location(&self) -> RegistryLocation {
        let registry = self.registry();
        let with_port = registry.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = with_port.unwrap_or((registry, HTTP_PORT));
        if host.eq_ignore_ascii_case("localhost") || host == "127.0.0.1" {
            RegistryLocation::Cluster { port }
        } else if host == "[::1]" {
            RegistryLocation::Node
        } else {
            RegistryLocation::Outside
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_a_registry_have_one_location() {
        for (registries, expected) in [
            (
                "localhost:5000 LocalHost:5000 127.0.0.1:5000 localhost:05000",
                RegistryLocation::Cluster { port: 5000 },
            ),
            ("localhost LOCALHOST 127.0.0.1 localhost:80", RegistryLocation::Cluster { port: 80 }),
            ("[::1] [::1]:5000", RegistryLocation::Node),
            ("team localhost.test:5000 127.0.0.2:5000 [fd00::1] [fd00::1]:5000", RegistryLocation::Outside),
        ] {
            for registry in registries.split(' ') {
                let name = Reference::parse_normalized(&format!("{registry}/shop:1")).unwrap();

                assert_eq!(name.registry_location(), expected, "{registry}");
            }
        }
    }
}
