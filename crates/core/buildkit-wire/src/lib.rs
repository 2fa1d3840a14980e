//! The part of BuildKit's gRPC protocol that Drover uses: messages, clients and servers from `proto/buildkit`.
//!
//! * [`control`], [`gateway`]: the services of the daemon, on the connection of `POST /grpc`.
//! * [`files`], [`secrets`], [`ssh`], [`upload`]: the services of a client, on the connection of `POST /session`.
//! * [`metadata`]: the names and the encoding of headers.
//!
//! It never opens a connection and never decides anything.

mod encoded;
pub mod metadata;

pub use encoded::Encoded;
pub use packages::moby::buildkit::secrets::v1 as secrets;
pub use packages::moby::buildkit::v1 as control;
pub use packages::moby::buildkit::v1::frontend as gateway;
pub use packages::moby::filesync::v1 as files;
pub use packages::moby::sshforward::v1 as ssh;
pub use packages::moby::upload::v1 as upload;
pub use packages::types::*;

/// The name of the frontend that builds Dockerfiles.
pub const DOCKERFILE_FRONTEND: &str = "dockerfile.v0";

#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unwrap_used)]
mod packages {
    include!(concat!(env!("OUT_DIR"), "/packages.rs"));
}
