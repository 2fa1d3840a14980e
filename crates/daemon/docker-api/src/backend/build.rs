//! Building images.

use std::sync::Arc;

use async_trait::async_trait;
use builder::{Protocol, Reference};
use buildkit_server::{HttpBuild, Server};
use engine::CommitOptions;
use engine_json as json;
use engine_json::container::BuildCachePruned;

use crate::backend::error::ApiError;
use crate::backend::{ByteStream, ProgressStream};

/// A build that another node executes for a client of this host.
pub struct ForwardedBuild {
    pub node_name: String,
    /// The names of the image. The other node authorizes them, but does not assign them.
    pub names: Vec<Reference>,
    pub protocol: Protocol,
    pub is_quiet: bool,
}

/// Operations that create images on this host.
#[async_trait]
pub trait Builds: Send + Sync + 'static {
    /// Builds an image from the body of `POST /build`. With `is_quiet`, the output is only the ID of the image, or
    /// the complete output of a failed build. Dropping the stream cancels the build.
    async fn build_image(
        &self,
        build: HttpBuild,
        context: ByteStream,
        is_quiet: bool,
    ) -> Result<ProgressStream, ApiError>;

    /// Relays the output of a forwarded build. It reports the image only once this host has it under all its names.
    fn complete_build(&self, build: ForwardedBuild, records: ProgressStream) -> ProgressStream;

    /// Returns the server of BuildKit's protocol.
    fn buildkit(&self) -> Result<Arc<Server>, ApiError>;

    /// Creates an image from a container, and returns its ID.
    async fn commit(&self, container: &str, options: CommitOptions) -> Result<String, ApiError>;

    /// Removes entries of the build cache, except for the latest ones up to `kept_bytes`. Supports the filter `until`.
    async fn prune_build_cache(
        &self,
        filters: json::Filters,
        kept_bytes: u64,
    ) -> Result<BuildCachePruned, ApiError>;
}
