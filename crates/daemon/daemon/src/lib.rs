//! The daemon of a host: the implementations through which its components use each other, and its sockets.
//!
//! * [`Daemon`] has the components, and implements the operations of the Engine API on them.
//! * [`NodeParts`] are those that a node of a cluster uses.
//! * [`listeners`] and [`TcpEndpoint`] accept clients of the Engine API, also over TLS.
//! * [`registry`] serves the image registry of the host.
//! * [`data_root`], [`audit_log`] and [`self_update`] manage its directories, its audit log and its binary.
//!
//! It reads no configuration, creates no components and handles no signals: the binary does that.

mod api_config;
pub mod audit_log;
mod backend;
pub mod data_root;
pub mod docker_socket;
mod error;
mod host_report;
pub mod listeners;
mod node_parts;
pub mod registry;
mod registry_audit;
mod registry_writers;
pub mod resident_memory;
pub mod self_update;
mod socket_group;
mod tcp_endpoint;
mod tls_connections;

pub use api_config::{ApiConfig, Listen, SOCKET_DEFAULT, Tls, TlsFiles};
pub use backend::{BuildHost, BuildKitDirectories, Daemon, security_options};
pub use error::{ListenError, TlsError};
pub use host_report::report_backups;
pub use node_parts::NodeParts;
pub use tcp_endpoint::{MissingAddresses, TcpEndpoint, TcpService};
pub use tls_connections::acceptor as tls_acceptor;
