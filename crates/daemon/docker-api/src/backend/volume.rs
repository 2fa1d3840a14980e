//! Volumes of this host, and archives of volumes on other nodes.

use async_trait::async_trait;
use engine::{DiskUsageQuery, Error, ImportMode, ImportOptions, RemovalCondition, TransferPass};
use engine_json::container::{Volume, VolumeBody, VolumeImported, VolumeSpace, VolumeState, VolumesPruned};
use engine_json::{Filters, Labels};
use model::{NodeId, VolumeId};

use crate::backend::error::ApiError;
use crate::backend::stream::{self, ByteStream};

/// Operations on the volumes of this host.
#[async_trait]
pub trait Volumes: Send + Sync + 'static {
    /// Returns all volumes, without their sizes.
    async fn volumes(&self) -> Result<Vec<Volume>, Error>;

    /// Returns the details of a volume.
    async fn volume(&self, name: &str) -> Result<Volume, Error>;

    /// Creates a volume, or returns the existing one with the same name and driver.
    async fn create_volume(&self, body: VolumeBody) -> Result<Volume, Error>;

    /// Removes a volume. With `force`, a missing volume is not an error.
    async fn remove_volume(&self, name: &str, force: bool) -> Result<(), Error>;

    /// Returns the id and the generation of a volume.
    async fn state_of_volume(&self, name: &str) -> Result<VolumeState, Error>;

    /// Returns the free space for volumes, and the space that these ones occupy.
    async fn volume_space(&self, names: Vec<String>) -> VolumeSpace;

    /// Applies an action to the copy of a volume with this id.
    async fn change_volume_copy(
        &self,
        name: &str,
        id: model::VolumeId,
        action: model::CopyAction,
    ) -> Result<(), Error>;

    /// Creates a project volume of a stack with a copy of a host path.
    async fn adopt_host_path(&self, name: &str, id: VolumeId, stack: &str, path: &str) -> Result<(), Error>;

    /// Removes a volume if it meets a condition.
    async fn remove_volume_if(&self, name: &str, condition: RemovalCondition) -> Result<(), Error>;

    /// Removes volumes that no container uses. Supports the filters `label`, `label!` and `all`.
    async fn prune_volumes(&self, filters: Filters) -> Result<VolumesPruned, Error>;

    /// Exports the content of a volume, with a warning if it may be inconsistent.
    async fn export_volume(&self, name: &str) -> Result<(ByteStream, Option<String>), Error>;

    /// Returns the changes of the copy `source` since the previous pass of a transfer.
    async fn send_volume_changes(&self, pass: TransferPass, source: VolumeId) -> Result<ByteStream, Error>;

    /// Applies such changes. The last pass creates the volume.
    async fn receive_volume_changes(
        &self,
        pass: TransferPass,
        labels: Labels,
        changes: ByteStream,
    ) -> Result<(), Error>;

    /// Discards an unfinished transfer.
    async fn discard_volume_transfer(&self, id: VolumeId);

    /// Imports an archive, compressed or not, into a volume, which is created if it does not exist.
    async fn import_volume(
        &self,
        name: &str,
        options: ImportOptions,
        archive: ByteStream,
    ) -> Result<VolumeImported, Error>;
}

#[async_trait]
impl Volumes for engine::Engine {
    async fn volumes(&self) -> Result<Vec<Volume>, Error> {
        self.volume_service().list(DiskUsageQuery::Skip).await
    }

    async fn volume(&self, name: &str) -> Result<Volume, Error> {
        self.volume_service().inspect(name).await
    }

    async fn create_volume(&self, body: VolumeBody) -> Result<Volume, Error> {
        self.volume_service().create(body).await
    }

    async fn remove_volume(&self, name: &str, force: bool) -> Result<(), Error> {
        self.volume_service().remove(name, force).await
    }

    async fn state_of_volume(&self, name: &str) -> Result<VolumeState, Error> {
        self.volume_service().state(name).await
    }

    async fn volume_space(&self, names: Vec<String>) -> VolumeSpace {
        self.volume_service().space(names).await
    }

    async fn change_volume_copy(
        &self,
        name: &str,
        id: model::VolumeId,
        action: model::CopyAction,
    ) -> Result<(), Error> {
        self.volume_service().change_copy(name, id, action).await?;
        if model::is_host_directory(name) && action == model::CopyAction::Check {
            self.check_replaceable(name)?;
        }
        Ok(())
    }

    async fn adopt_host_path(&self, name: &str, id: VolumeId, stack: &str, path: &str) -> Result<(), Error> {
        self.adopt_path(name, id, stack, path).await
    }

    async fn remove_volume_if(&self, name: &str, condition: RemovalCondition) -> Result<(), Error> {
        self.volume_service().remove_if(name, condition).await
    }

    async fn prune_volumes(&self, filters: Filters) -> Result<VolumesPruned, Error> {
        self.volume_service().prune(filters).await
    }

    async fn export_volume(&self, name: &str) -> Result<(ByteStream, Option<String>), Error> {
        let (chunks, warning) = self.export_consistently(name).await?;
        Ok((stream::from_chunks(chunks), warning))
    }

    async fn send_volume_changes(&self, pass: TransferPass, source: VolumeId) -> Result<ByteStream, Error> {
        Ok(stream::from_chunks(self.send_transfer(pass, source).await?))
    }

    async fn receive_volume_changes(
        &self,
        pass: TransferPass,
        labels: Labels,
        changes: ByteStream,
    ) -> Result<(), Error> {
        self.receive_transfer(pass, labels, stream::into_reader(changes)).await
    }

    async fn discard_volume_transfer(&self, id: VolumeId) {
        self.cancel_transfer(id).await;
    }

    async fn import_volume(
        &self,
        name: &str,
        options: ImportOptions,
        archive: ByteStream,
    ) -> Result<VolumeImported, Error> {
        self.volume_service().import(name, options, stream::into_reader(archive)).await
    }
}

/// Operations on the volumes of other nodes.
#[async_trait]
pub trait RemoteVolumes: Send + Sync + 'static {
    /// Exports the content of a volume, with a warning if it may be inconsistent.
    async fn export_remote_volume(
        &self,
        volume: &RemoteVolume,
    ) -> Result<(ByteStream, Option<String>), ApiError>;

    /// Imports an archive, compressed or not, into a volume, which is created if it does not exist.
    async fn import_remote_volume(
        &self,
        volume: &RemoteVolume,
        mode: ImportMode,
        archive: ByteStream,
    ) -> Result<(), ApiError>;
}

/// A volume on another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteVolume {
    pub name: String,
    pub node: NodeId,
    /// The user's name for the node.
    pub node_name: String,
}
