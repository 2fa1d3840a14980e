//! Archives of volumes on other nodes, for the Engine API.

use async_trait::async_trait;
use docker_api::ApiError;
use docker_api::backend::{ByteStream, RemoteVolume, RemoteVolumes};
use engine::ImportMode;
use futures_util::StreamExt;
use node_client::NodeClient;

use super::Daemon;

#[async_trait]
impl RemoteVolumes for Daemon {
    async fn export_remote_volume(
        &self,
        volume: &RemoteVolume,
    ) -> Result<(ByteStream, Option<String>), ApiError> {
        let RemoteVolume { name, node, .. } = volume;
        let exported = NodeClient::new(self.dispatcher()?).export_volume(*node, name).await;
        let (archive, warning) = exported.map_err(|error| remote_error(error, volume))?;
        let volume = volume.clone();
        let failed = move |error: std::io::Error| std::io::Error::other(describe(&error, &volume));
        Ok((archive.map(move |chunk| chunk.map_err(&failed)).boxed(), warning))
    }

    async fn import_remote_volume(
        &self,
        volume: &RemoteVolume,
        mode: ImportMode,
        archive: ByteStream,
    ) -> Result<(), ApiError> {
        let RemoteVolume { name, node, .. } = volume;
        let imported =
            NodeClient::new(self.dispatcher()?).import_volume(*node, name, &mode.into(), archive).await;
        imported.map(drop).map_err(|error| remote_error(error, volume))
    }
}

/// Converts an error from another node to an error response.
fn remote_error(error: node_client::Error, volume: &RemoteVolume) -> ApiError {
    ApiError { message: describe(&error, volume), ..error.into() }
}

fn describe(error: &dyn std::error::Error, volume: &RemoteVolume) -> String {
    format!("volume {} on node {}: {error}", volume.name, volume.node_name)
}
