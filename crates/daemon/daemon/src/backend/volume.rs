//! Archives of volumes on other nodes, for the Engine API.

use async_trait::async_trait;
use dispatcher::legacy::{VolumeError, VolumeErrorKind};
use docker_api::backend::{ByteStream, RemoteVolume, RemoteVolumes};
use docker_api::{ApiError, Status};
use engine::ImportMode;
use futures_util::StreamExt;

use super::Daemon;

#[async_trait]
impl RemoteVolumes for Daemon {
    async fn export_remote_volume(&self, volume: &RemoteVolume) -> Result<ByteStream, ApiError> {
        let RemoteVolume { name, node, .. } = volume;
        let exported = self.dispatcher()?.legacy_client().export_volume(*node, name).await;
        let archive = exported.map_err(|error| remote_error(error, volume))?;
        let volume = volume.clone();
        let failed = move |error| std::io::Error::other(remote_error(error, &volume).message);
        Ok(Box::pin(archive.map(move |chunk| chunk.map_err(&failed))))
    }

    async fn import_remote_volume(
        &self,
        volume: &RemoteVolume,
        mode: ImportMode,
        archive: ByteStream,
    ) -> Result<(), ApiError> {
        let RemoteVolume { name, node, .. } = volume;
        let imported = self.dispatcher()?.legacy_client().import_volume(*node, name, mode, archive).await;
        imported.map_err(|error| remote_error(error, volume))
    }
}

/// Converts an error from another node to an error response.
fn remote_error(error: VolumeError, volume: &RemoteVolume) -> ApiError {
    let status = match error.kind {
        VolumeErrorKind::NotFound => Status::NotFound,
        VolumeErrorKind::Conflict => Status::Conflict,
        VolumeErrorKind::Invalid => Status::BadRequest,
        VolumeErrorKind::Unavailable => Status::Unavailable,
        VolumeErrorKind::Failed => Status::Internal,
    };
    ApiError::new(status, format!("volume {} on node {}: {}", volume.name, volume.node_name, error.message))
}
