//! The PKI of a cluster: root CA, join tokens, node certificates and their renewal, and mutual TLS for every
//! connection between nodes.
//!
//! * [`RootCa`] signs certificates. A [`JoinToken`] carries the digest of its certificate, by which a new
//!   node authenticates the cluster, and a secret, by which the cluster authenticates the node.
//! * [`NodeIdentity`] is a node's certificate, key and trusted roots, stored in one file.
//! * [`Tls`] holds the current identity. Connections opened after [`Tls::replace`] use the new one.
//! * [`serve`], and [`channel`] to managers or [`node_channel`] to any node, are the ends of gRPC connections. Handlers
//!   authorize callers with [`require_manager`] or [`require_node`].
//! * [`AnyManager`] sends a request to one manager after the other until one answers.
//! * [`GrpcStream`] is a byte stream over such a connection.
//! * [`Latency`] has the round-trip times of these connections, by which timeouts between distant nodes are extended.
//! * [`KeyStore`] encrypts the secrets on a node's disk if the cluster has autolock, which requires an
//!   [`UnlockKey`] after a restart.
//! * [`accept_user`] accepts the connection of a user of the Engine API, who has [`UserCredentials`].
//! * [`CaServer`] serves [`join`], [`cancel_join`] and [`renew`] on top of a [`CaSource`].
//!
//! This crate never opens a plaintext connection, never keeps a list of the cluster's nodes, and never
//! decides which role a node has.

mod any_manager;
mod base36;
mod ca_server;
mod caller;
mod certificate;
mod chain;
mod channel;
mod grpc_stream;
mod join;
mod key_store;
mod latency;
mod monitored_stream;
mod node;
mod peer;
mod ping_coalescer;
mod role;
mod root;
mod serve;
mod shared_channel;
pub mod tcp;
mod tls;
mod tls_state;
mod token;
mod unlock_key;
mod user;
mod verify;

pub use any_manager::AnyManager;
pub use base36::random_id;
pub use ca_server::{Authority, CaServer, CaSource, CertifyError, NewNode, Tokens};
pub use caller::{NODE_REMOVED_DETAILS, require_manager, require_node};
pub use certificate::{Error as CertificateError, Issuer};
pub use channel::{
    channel, long_keep_alive_channel, node_channel, raft_channel, session_channel, small_window_channel,
};
pub use grpc_stream::GrpcStream;
pub use join::{JoinError, Joined, RenewError, cancel_join, join, renew};
pub use key_store::KeyStore;
pub use latency::Latency;
pub use node::{Error as NodeError, NodeIdentity, SigningRequest};
pub use peer::Peer;
pub use role::{Role, UnknownRole};
pub use root::{Error as RootError, RootCa, Subject, VALIDITY_DEFAULT};
pub use serve::{ServerOptions, serve, serve_with_options};
pub use shared_channel::{SharedChannel, SharedChannelGuard};
pub use tls::Tls;
pub use token::{InvalidToken, JoinToken};
pub use unlock_key::{InvalidUnlockKey, UnlockKey};
pub use user::{UserCertificate, UserCredentials, accept_user};

#[cfg(test)]
mod tests;
