//! The daemon's side of BuildKit's protocol, with which docker, buildx and compose build images.
//!
//! A client opens two kinds of HTTP/2 connections. On one it requests builds and reads their progress
//! ([`Server::serve_control`]). On the other, the session, the daemon calls the client for files, secrets, SSH agents and
//! credentials, and sends it exported files ([`Server::serve_session`]). [`Server::build`] is the same for `POST /build`.
//!
//! There is no LLB solver: clients ask for the frontend `dockerfile.v0`, which is the crate `builder`. Authorization is left
//! to the Engine API; sessions, builds and copies of contexts are only visible to their [`Owner`].

mod cache;
mod caller;
mod classic;
mod clock;
mod context_cache;
mod control;
mod definition;
mod error;
mod export;
mod exporter;
mod gateway;
mod http_build;
mod job;
mod options;
mod progress;
mod rendezvous;
mod server;
mod session;
mod solve;
mod stage_order;
mod transport;

pub use cache::{CacheKind, CacheRecord, PruneOptions};
pub use caller::{AuditEnd, AuditLog, Owner};
pub use classic::Output;
pub use error::Error;
pub use http_build::{BuildRecord, HttpBuild, forwarded_image_names};
pub use options::TransferSpec;
pub use server::{BuildEnvironment, Server};
pub use session::SessionHeaders;
