//! The upstream servers for names that are in no zone.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

const PORT: u16 = 53;

/// The upstream servers of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Upstream {
    /// None: the container has no route to other networks, and its queries must not leave the host either.
    Disabled,
    /// The servers of the host's `resolv.conf`, queried from the namespace of this process.
    Host,
    /// These servers, in this order, queried from inside the container.
    Servers(Vec<SocketAddr>),
    /// The default servers of the daemon: like `Servers`, but a loopback address is one of the host.
    Defaults(Vec<SocketAddr>),
}

impl Upstream {
    /// Returns the servers that a user chose for a container, or else the daemon's defaults, or else the host's. A
    /// container without a default route gets no server that is queried from the host.
    pub fn select(chosen: &[IpAddr], defaults: &[IpAddr], has_default_route: bool) -> Self {
        let with_port = |server: &IpAddr| SocketAddr::new(*server, PORT);
        if !chosen.is_empty() {
            return Self::Servers(chosen.iter().map(with_port).collect());
        }
        match (defaults.is_empty(), has_default_route) {
            (true, true) => Self::Host,
            (true, false) => Self::Disabled,
            (false, true) => Self::Defaults(defaults.iter().map(with_port).collect()),
            (false, false) => {
                Self::Servers(defaults.iter().filter(|server| !server.is_loopback()).map(with_port).collect())
            }
        }
    }
}

/// The servers of the host's `resolv.conf`, read again when the file changes.
#[derive(Debug)]
pub(crate) struct ResolvConf {
    path: PathBuf,
    cached: Mutex<(Option<SystemTime>, Vec<SocketAddr>)>,
}

impl ResolvConf {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, cached: Mutex::default() }
    }

    pub(crate) fn get(&self) -> Vec<SocketAddr> {
        let changed = std::fs::metadata(&self.path).and_then(|file| file.modified()).ok();
        // The servers are replaced in a single step.
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        if changed.is_none() || cached.0 != changed {
            *cached = (changed, servers(&std::fs::read_to_string(&self.path).unwrap_or_default()));
        }
        cached.1.clone()
    }
}

/// Parses the `nameserver` lines of a `resolv.conf`.
fn servers(text: &str) -> Vec<SocketAddr> {
    let lines = text.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        (fields.next() == Some("nameserver")).then(|| fields.next())?
    });
    // Link-local addresses with a scope are not supported.
    let mut servers: Vec<SocketAddr> =
        lines.filter_map(|address| Some(SocketAddr::new(address.parse().ok()?, PORT))).collect();
    let mut seen = std::collections::BTreeSet::new();
    servers.retain(|server| seen.insert(*server));
    servers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_servers_override_defaults_and_host_servers() {
        let (own, remote, local) = ([192, 0, 2, 1].into(), [192, 0, 2, 2].into(), [127, 0, 0, 53].into());
        let at = |server| SocketAddr::new(server, 53);
        for (chosen, defaults, has_default_route, expected) in [
            (&[][..], &[][..], true, Upstream::Host),
            (&[], &[], false, Upstream::Disabled),
            (&[own], &[remote], false, Upstream::Servers(vec![at(own)])),
            (&[], &[local, remote], true, Upstream::Defaults(vec![at(local), at(remote)])),
            (&[], &[local, remote], false, Upstream::Servers(vec![at(remote)])),
        ] {
            assert_eq!(Upstream::select(chosen, defaults, has_default_route), expected);
        }
    }

    #[test]
    fn nameservers_are_parsed_as_by_resolvers() {
        let text = "# made\nnameserver 127.0.0.53\n nameserver\t192.0.2.1 # office\nnameserver fe80::1%eth0\n\
                    nameserver 2001:db8::1\nsearch nameserver 9.9.9.9\nnameserver 192.0.2.1\nnameserver\n";

        let servers: Vec<String> = servers(text).iter().map(SocketAddr::to_string).collect();

        assert_eq!(servers, ["127.0.0.53:53", "192.0.2.1:53", "[2001:db8::1]:53"]);
    }

    #[test]
    fn changed_file_is_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("resolv.conf");
        let host = ResolvConf::new(path.clone());
        assert_eq!(host.get(), []);

        std::fs::write(&path, "nameserver 192.0.2.1\n").unwrap();
        assert_eq!(host.get().len(), 1);
        std::fs::write(&path, "nameserver 192.0.2.1\nnameserver 192.0.2.2\n").unwrap();
        let later = SystemTime::now() + std::time::Duration::from_secs(5);
        std::fs::File::options().write(true).open(&path).unwrap().set_modified(later).unwrap();
        assert_eq!(host.get().len(), 2);
        std::fs::remove_file(&path).unwrap();
        assert_eq!(host.get(), []);
    }
}
