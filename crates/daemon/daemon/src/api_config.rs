//! Where the Engine API is served, and to whom.

use std::path::PathBuf;

/// The socket at which clients look by default.
pub const SOCKET_DEFAULT: &str = "/run/drover.sock";

/// Settings of the Engine API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiConfig {
    pub listen: Vec<Listen>,
    pub tls: Tls,
    /// The addresses beyond loopback without TLS, unless that is confirmed.
    pub unconfirmed_addresses: Vec<String>,
    /// The group of the Unix sockets, by name or number.
    pub group: Option<String>,
    /// Serves the socket of Docker too.
    pub docker_socket: bool,
}

/// An address at which the Engine API is served.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Listen {
    Unix(PathBuf),
    /// A TCP address, `HOST:PORT`.
    Tcp(String),
}

/// The protection of TCP addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tls {
    Off,
    /// Clients are users of the cluster, with its certificates and their roles.
    Cluster,
    /// As in Docker: certificates of the operator, and full access.
    Files(TlsFiles),
}

/// PEM files for TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// The CA of clients; without one, they are not authenticated.
    pub client_ca: Option<PathBuf>,
}
