//! The registry that the daemon itself serves at a port of localhost.
//!
//! That port yields to every other program, container and service, since many users run a registry of their own there.
//! So the repositories of the daemon's registry are read and written through a Unix socket, and only the others through
//! the port.

use std::path::PathBuf;

use http_client::split_port;

/// The registry of this daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalRegistry {
    /// The port in the names of its images.
    pub port: u16,
    pub socket: PathBuf,
}

impl LocalRegistry {
    /// Returns `true` if the registry of a reference, `host[:port]`, is the address of this one.
    pub(crate) fn is_at(&self, registry: &str) -> bool {
        let host = split_port(registry).0;
        let port = registry.rsplit_once(':').map_or(Ok(80), |(_, port)| port.parse());
        (host.eq_ignore_ascii_case("localhost") || host == "127.0.0.1") && port == Ok(self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_own_address_names_the_local_registry() {
        let local = LocalRegistry { port: 5000, socket: PathBuf::new() };

        for registry in ["localhost:5000", "LocalHost:5000", "127.0.0.1:5000", "localhost:05000"] {
            assert!(local.is_at(registry), "{registry}");
        }
        for registry in ["localhost", "localhost:5001", "127.0.0.2:5000", "[::1]:5000", "registry.lan:5000"] {
            assert!(!local.is_at(registry), "{registry}");
        }
    }
}
