//! The parameters of an agent, and the certificate that managers expect of its node.

use std::path::PathBuf;
use std::sync::Arc;

use file_system::FileSystem;
use identity::{GrpcStream, Role, Tls};
use model::{NodeId, Timestamp};
use tokio::sync::{mpsc, watch};

/// The configuration of an agent.
#[derive(Debug, Clone)]
pub struct Config {
    pub node: NodeId,
    /// The directory of the journal.
    pub dir: PathBuf,
    /// The file system of `dir`.
    pub file_system: Arc<dyn FileSystem>,
    /// The maximum number of containers that are created or started concurrently.
    pub concurrency: usize,
    pub clock: fn() -> Timestamp,
    /// Receives the connections of managers to the Engine API of this node.
    pub api_connections: mpsc::Sender<GrpcStream>,
}

/// The parameters of connections to managers.
#[derive(Debug, Clone)]
pub struct Connection {
    /// The identity of this node.
    pub tls: Tls,
    /// The address at which other nodes reach this node's containers.
    pub address: String,
    /// The TCP port on which nodes serve each other.
    pub peer_port: u16,
    /// The managers to try first, as `host:port`. Managers learned from assignments are tried after them.
    pub managers: Vec<String>,
    /// Receives the address of the manager whenever a session is opened.
    pub last_manager: watch::Sender<String>,
}

/// The certificate that a node should have according to the managers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredCertificate {
    /// The role stated in the certificate.
    pub role: Role,
    /// The CA certificates to trust, PEM.
    pub roots_pem: String,
}
