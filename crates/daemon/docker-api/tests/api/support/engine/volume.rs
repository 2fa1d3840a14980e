//! Fake volumes.

use async_trait::async_trait;
use docker_api::ApiError;
use docker_api::backend::{ByteStream, RemoteVolume, RemoteVolumes, Volumes};
use engine::{Error, ImportMode, ImportOptions, RemovalCondition, TransferPass};
use engine_json::container::{Volume, VolumeBody, VolumeImported, VolumeSpace, VolumeState, VolumesPruned};
use engine_json::{Filters, Labels};
use futures_util::{StreamExt, stream};
use model::VolumeId;

use super::{FakeEngine, drain};

#[async_trait]
impl Volumes for FakeEngine {
    async fn volumes(&self) -> Result<Vec<Volume>, Error> {
        Ok(self.inner.lock().unwrap().volumes.clone())
    }

    async fn volume(&self, name: &str) -> Result<Volume, Error> {
        let volumes = self.volumes().await?;
        let volume = volumes.into_iter().find(|volume| volume.name == name);
        volume.ok_or_else(|| Error::not_found(format!("get {name}: no such volume")))
    }

    async fn create_volume(&self, body: VolumeBody) -> Result<Volume, Error> {
        let volume = Volume {
            mountpoint: format!("/var/lib/drover/volumes/{}/_data", body.name),
            name: body.name,
            driver: body.driver,
            labels: body.labels,
            options: body.driver_opts,
            scope: "local".into(),
            ..Volume::default()
        };
        self.inner.lock().unwrap().volumes.push(volume.clone());
        Ok(volume)
    }

    async fn remove_volume(&self, name: &str, force: bool) -> Result<(), Error> {
        self.record(format!("remove volume {name} {force}"));
        match self.volume(name).await {
            Err(_) if force => return Ok(()),
            volume => volume?,
        };
        if name == "used" {
            let message = format!("remove {name}: volume is in use - [c0ffee]");
            return Err(Error::conflict(message));
        }
        self.inner.lock().unwrap().volumes.retain(|volume| volume.name != name);
        Ok(())
    }

    async fn state_of_volume(&self, name: &str) -> Result<VolumeState, Error> {
        self.volume(name).await?;
        Ok(VolumeState { id: "0".repeat(25), generation: "7".into() })
    }

    async fn volume_space(&self, _names: Vec<String>) -> VolumeSpace {
        VolumeSpace::default()
    }

    async fn change_volume_copy(
        &self,
        name: &str,
        id: model::VolumeId,
        action: model::CopyAction,
    ) -> Result<(), Error> {
        self.record(format!("{} volume {name} {id}", action.as_str()));
        Ok(())
    }

    async fn adopt_host_path(
        &self,
        name: &str,
        _: model::VolumeId,
        stack: &str,
        path: &str,
    ) -> Result<(), Error> {
        self.record(format!("adopt {path} as volume {name} of {stack}"));
        Ok(())
    }

    async fn remove_volume_if(&self, name: &str, condition: RemovalCondition) -> Result<(), Error> {
        self.record(format!("remove volume {name} if {} {:?}", condition.id.bits(), condition.generation));
        Ok(())
    }

    async fn prune_volumes(&self, filters: Filters) -> Result<VolumesPruned, Error> {
        self.record(format!("prune volumes {}", filters.to_json()));
        Ok(VolumesPruned { volumes_deleted: vec!["old".into()], space_reclaimed: 1_000 })
    }

    async fn export_volume(&self, name: &str) -> Result<(ByteStream, Option<String>), Error> {
        self.volume(name).await?;
        Ok((exported_tree(), None))
    }

    async fn send_volume_changes(&self, pass: TransferPass, source: VolumeId) -> Result<ByteStream, Error> {
        self.record(format!("send {pass:?} of {source}"));
        Ok(exported_tree())
    }

    async fn receive_volume_changes(
        &self,
        pass: TransferPass,
        labels: Labels,
        changes: ByteStream,
    ) -> Result<(), Error> {
        self.record(format!("receive {pass:?} {labels:?}"));
        drain(changes).await.map(drop).map_err(|error| Error::internal(&error))
    }

    async fn discard_volume_transfer(&self, id: VolumeId) {
        self.record(format!("discard transfer {id}"));
    }

    async fn import_volume(
        &self,
        name: &str,
        options: ImportOptions,
        archive: ByteStream,
    ) -> Result<VolumeImported, Error> {
        let size = drain(archive).await.map_err(|error| Error::internal(&error))?.len();
        let ImportOptions { mode, labels, id } = options;
        let labels: String = labels.iter().map(|(key, value)| format!(" {key}={value}")).collect();
        self.record(format!("import into {name} here {size} onto {mode:?}{labels}"));
        Ok(VolumeImported { id: id.map(|id| id.to_string()).unwrap_or_default(), warnings: Vec::new() })
    }
}

#[async_trait]
impl RemoteVolumes for FakeEngine {
    async fn export_remote_volume(
        &self,
        volume: &RemoteVolume,
    ) -> Result<(ByteStream, Option<String>), ApiError> {
        let RemoteVolume { name, node, node_name } = volume;
        self.record(format!("export {name} of {node}, called {node_name}"));
        Ok((exported_tree(), None))
    }

    async fn import_remote_volume(
        &self,
        volume: &RemoteVolume,
        mode: ImportMode,
        archive: ByteStream,
    ) -> Result<(), ApiError> {
        let size = drain(archive).await?.len();
        self.record(format!("import into {} {} {size} onto {mode:?}", volume.name, volume.node_name));
        Ok(())
    }
}

fn exported_tree() -> ByteStream {
    stream::iter([Ok("a ".into()), Ok("tree".into())]).boxed()
}
