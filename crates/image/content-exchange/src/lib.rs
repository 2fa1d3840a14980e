//! The exchange of image content with the other nodes of the cluster.
//!
//! * [`ContentExchange`] finds content on other nodes: it implements [`image::Peers`].
//! * [`Exchange::run`] reports the content of this node to the leader, and serves it to other nodes.
//!
//! The leader decides which node is read (crate `content-tracker`); the transfers do not pass through it. Whoever reads
//! content verifies its digest.

mod chunk;
mod exchange;
mod provider;
mod request;
mod retry;
mod server;
mod session;
mod tags;
mod unreachable_nodes;

pub use exchange::{ContentExchange, Exchange, run_empty_session};
pub use provider::ContentProvider;
