//! The binary of the daemon, for the Engine API.

use crate::self_update::Error;
use async_trait::async_trait;
use docker_api::backend::{Binaries, ByteStream};
use docker_api::{ApiError, Status};
use engine_json::extension::{RunningBinary, StagedBinary};
use image::Digest;
use model::FormatVersion;
use tokio_util::io::StreamReader;

use super::Daemon;

#[async_trait]
impl Binaries for Daemon {
    async fn running_binary(&self) -> Result<RunningBinary, ApiError> {
        self.updater.running().await.map_err(api_error)
    }

    async fn stage_binary(
        &self,
        digest: Digest,
        content: ByteStream,
        active_format: FormatVersion,
    ) -> Result<StagedBinary, ApiError> {
        self.updater.stage(digest, StreamReader::new(content), active_format).await.map_err(api_error)
    }

    async fn discard_binary(&self, digest: Digest) -> Result<(), ApiError> {
        self.updater.discard(digest).map_err(api_error)
    }

    async fn install_binary(&self, digest: Digest) -> Result<(), ApiError> {
        self.updater.install(digest).await.map_err(api_error)
    }
}

fn api_error(error: Error) -> ApiError {
    let status = match error {
        Error::Disabled => Status::Forbidden,
        Error::Busy | Error::NotStaged => Status::Conflict,
        Error::Unsuitable(_) => Status::BadRequest,
        Error::Io { .. } => Status::Internal,
    };
    ApiError::new(status, error.to_string())
}
