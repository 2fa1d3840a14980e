//! The registry that the daemon itself serves at a port of localhost.
//!
//! That port yields to every other program, container and service, since many users run a registry of their own there.
//! So the repositories of the daemon's registry are read and written through a Unix socket, and only the others through
//! the port.

use std::path::PathBuf;

use crate::{Reference, RegistryLocation};

/// The registry of this daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalRegistry {
    /// The port in the names of its images.
    pub port: u16,
    pub socket: PathBuf,
    /// `true` if the port refuses writes, so that new repositories are pushed through the socket too.
    pub is_port_read_only: bool,
}

impl LocalRegistry {
    /// Returns `true` if a name has the address of this registry.
    pub(crate) fn is_registry_of(&self, name: &Reference) -> bool {
        name.registry_location() == RegistryLocation::Cluster { port: self.port }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_own_address_names_the_local_registry() {
        let local = LocalRegistry { port: 5000, socket: PathBuf::new(), is_port_read_only: false };
        let is_at = |registry: &str| local.is_registry_of(&format!("{registry}/shop").parse().unwrap());

        for registry in ["localhost:5000", "LocalHost:5000", "127.0.0.1:5000", "localhost:05000"] {
            assert!(is_at(registry), "{registry}");
        }
        for registry in ["localhost", "localhost:5001", "127.0.0.2:5000", "[::1]:5000", "registry.lan:5000"] {
            assert!(!is_at(registry), "{registry}");
        }
    }
}
