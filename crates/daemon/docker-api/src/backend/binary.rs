//! The binary of the daemon.

use async_trait::async_trait;
use engine_json::extension::{RunningBinary, StagedBinary};
use image_reference::Digest;

use crate::backend::ByteStream;
use crate::backend::error::ApiError;

/// Operations that replace the binary of this host's daemon.
#[async_trait]
pub trait Binaries: Send + Sync + 'static {
    /// Describes the binary that the daemon executes.
    async fn running_binary(&self) -> Result<RunningBinary, ApiError>;

    /// Stores a binary, and checks that it runs on this host, in a cluster with the active format.
    async fn stage_binary(
        &self,
        digest: Digest,
        content: ByteStream,
        active_format: model::FormatVersion,
    ) -> Result<StagedBinary, ApiError>;

    /// Removes the staged binary if it has this digest.
    async fn discard_binary(&self, digest: Digest) -> Result<(), ApiError>;

    /// Installs the staged binary. The daemon restarts shortly after this has returned.
    async fn install_binary(&self, digest: Digest) -> Result<(), ApiError>;
}
