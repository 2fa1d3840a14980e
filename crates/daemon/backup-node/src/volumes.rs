//! Saves the copies of a group, and restores a snapshot as a new volume.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};

use backup_repository::{SaveOptions, Snapshot};
use engine::{ErrorKind, StagedVolume, StagedVolumes, StagingRequest, StagingSource};
use model::{VolumeId, is_host_directory};
use node_client::backup::{
    RestoreVolume, SaveGroup, SaveMethod, SaveVolume, SavedCopy, SavedGroup, VolumeSnapshot,
};
use volume::{Volume, Volumes};

use crate::dump::DUMP_FILE;
use crate::host_paths::{self, FILE_LABEL};
use crate::{Error, NodeBackups, Tracker};

impl NodeBackups {
    pub(crate) async fn save_group(&self, group: SaveGroup, tracker: &Tracker) -> Result<SavedGroup, Error> {
        let mut sources = Vec::new();
        for volume in &group.volumes {
            tracker.begin("checking", &volume.name, 0);
            let (id, labels) = self.describe(volume).await?;
            if volume.method == SaveMethod::StagingCopy || labels.contains_key(FILE_LABEL) {
                let unchanged_since = self.saved_fingerprint(volume).await?;
                sources.push(StagingSource { name: volume.name.clone(), id, unchanged_since });
            }
        }
        let staged = self.stage(sources, group.max_pause, tracker).await?;
        let (instant, pause, copies) = match &staged {
            Some(staged) => (staged.instant, staged.pause, staged.volumes.clone()),
            None => (SystemTime::now(), Duration::ZERO, Vec::new()),
        };
        let mut volumes = Vec::new();
        for volume in &group.volumes {
            let options = SaveOptions { tags: group.tags.clone(), time: Some(instant) };
            let copy = copies.iter().find(|copy| copy.name == volume.name);
            let saved = self.save_volume(volume, copy, options, tracker).await;
            volumes.push(saved.map_err(|error| error.during(format!("save volume {}", volume.name)))?);
        }
        Ok(SavedGroup { instant: instant.into(), pause, volumes })
    }

    /// Returns the id and the labels of the bound copy, or those of a host path.
    async fn describe(
        &self,
        volume: &SaveVolume,
    ) -> Result<(Option<VolumeId>, BTreeMap<String, String>), Error> {
        if is_host_directory(&volume.name) {
            return Ok((None, host_paths::labels(volume).await?));
        }
        self.bound_copy(&volume.name, &volume.id).await.map(|Volume { id, labels, .. }| (id, labels))
    }

    /// Returns the fingerprint of the previous snapshot if that exists. An unreachable target fails here, before a pause.
    async fn saved_fingerprint(&self, volume: &SaveVolume) -> Result<Option<String>, Error> {
        let snapshots = self.client.snapshots(&volume.repository).await?;
        let previous =
            volume.previous.as_ref().filter(|previous| snapshots.iter().any(|it| it.id == previous.id));
        Ok(previous.and_then(|previous| previous.fingerprint.clone()))
    }

    async fn stage(
        &self,
        volumes: Vec<StagingSource>,
        max_pause: Duration,
        tracker: &Tracker,
    ) -> Result<Option<StagedVolumes>, Error> {
        if volumes.is_empty() {
            return Ok(None);
        }
        let names = volumes.iter().map(|volume| volume.name.as_str()).collect::<Vec<_>>().join(", ");
        tracker.begin("copying", &names, 0);
        let request = StagingRequest { volumes, max_pause, copied_bytes: tracker.done_bytes.clone() };
        self.engine.stage_volumes(request).await.map(Some).map_err(with_alternatives)
    }

    async fn save_volume(
        &self,
        volume: &SaveVolume,
        copy: Option<&StagedVolume>,
        options: SaveOptions,
        tracker: &Tracker,
    ) -> Result<SavedCopy, Error> {
        let (name, (id, labels)) = (volume.name.clone(), self.describe(volume).await?);
        let fingerprint = copy.and_then(|copy| copy.fingerprint.clone());
        let snapshot = match (&volume.method, copy.and_then(|copy| copy.path.as_deref())) {
            (_, Some(path)) => self.upload(volume, path, options, tracker).await?,
            (SaveMethod::StagingCopy, None) => {
                let snapshot =
                    volume.previous.clone().ok_or_else(|| std::io::Error::other("it has no staging copy"))?;
                return Ok(SavedCopy { name, labels, snapshot, added_bytes: 0 });
            }
            (SaveMethod::Live, None) if is_host_directory(&name) => {
                self.upload(volume, Path::new(&name), options, tracker).await?
            }
            (SaveMethod::Live, None) => {
                let reading = self.in_store(&name, move |store, name| store.read(name, id)).await?;
                let path = reading.path().to_owned();
                let _reading = BlockingDrop(Some(reading));
                self.upload(volume, &path, options, tracker).await?
            }
            (SaveMethod::Dump(command), None) => {
                tracker.begin("dumping", &name, 0);
                let dump = self.dump(&name, command).await?;
                self.client
                    .save_stream(&volume.repository, DUMP_FILE, dump, options, &|it| tracker.update(it))
                    .await?
            }
        };
        let Snapshot { id, size_bytes, added_bytes, .. } = snapshot;
        Ok(SavedCopy { name, labels, snapshot: VolumeSnapshot { id, size_bytes, fingerprint }, added_bytes })
    }

    async fn upload(
        &self,
        volume: &SaveVolume,
        path: &Path,
        options: SaveOptions,
        tracker: &Tracker,
    ) -> Result<Snapshot, Error> {
        tracker.begin("uploading", &volume.name, 0);
        Ok(self.client.save_directory(&volume.repository, path, options, &|it| tracker.update(it)).await?)
    }

    pub(crate) async fn restore_volume(
        &self,
        request: RestoreVolume,
        tracker: &Tracker,
    ) -> Result<(), Error> {
        tracker.begin("downloading", &request.name, 0);
        if is_host_directory(&request.name) {
            return self.restore_host_path(request, tracker).await;
        }
        if self.bound_copy(&request.name, &request.id).await.is_ok() {
            return Ok(());
        }
        let size_bytes = self.size_of(&request).await?;
        let RestoreVolume { name, id, labels, repository, snapshot } = request;
        let id = parse_id(&id)?;
        let pending = self.in_store(&name, move |store, name| store.prepare(name, size_bytes)).await?;
        let path = pending.path();
        let mut pending = BlockingDrop(Some(pending));
        if let Some(snapshot) = snapshot {
            self.client.restore_directory(&repository, &snapshot, &path, &|it| tracker.update(it)).await?;
        }
        let pending = pending.0.take().expect("it is taken once");
        self.in_store(&name, move |store, _| store.complete(pending, id, labels)).await.map(drop)
    }

    pub(crate) async fn size_of(&self, request: &RestoreVolume) -> Result<u64, Error> {
        let snapshots = self.client.snapshots(&request.repository).await?;
        Ok(snapshots
            .iter()
            .find(|it| Some(&it.id) == request.snapshot.as_ref())
            .map_or(0, Snapshot::allocated_bytes))
    }

    /// Returns a volume if it has this id.
    pub(crate) async fn bound_copy(&self, name: &str, id: &str) -> Result<Volume, Error> {
        let id = parse_id(id)?;
        let volume = self.in_store(name, |store, name| store.get(name)).await?;
        if volume.id == Some(id) { Ok(volume) } else { Err(Error::OtherCopy(volume.name)) }
    }

    pub(crate) async fn in_store<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Volumes, &str) -> Result<T, volume::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (store, name) = (self.engine.volume_service().store().clone(), name.to_owned());
        let joined = blocking_task::spawn_blocking(move || work(&store, &name)).await;
        Ok(joined.map_err(std::io::Error::other)?.map_err(engine::Error::from)?)
    }
}

pub(crate) fn parse_id(id: &str) -> Result<VolumeId, Error> {
    id.parse().map_err(|_invalid| Error::InvalidId(id.to_owned()))
}

fn with_alternatives(error: engine::Error) -> Error {
    let remedies = [
        (ErrorKind::NoSpace, "more disk space"),
        (ErrorKind::Conflict, "a higher `max_pause` if the pause was too short"),
    ];
    match remedies.into_iter().find(|(kind, _)| *kind == error.kind()) {
        Some((_, remedy)) => Error::Staging { cause: error.to_string(), remedy },
        None => error.into(),
    }
}

/// A value whose destructor blocks, and therefore runs on another thread.
pub(crate) struct BlockingDrop<T: Send + 'static>(pub Option<T>);

impl<T: Send + 'static> Drop for BlockingDrop<T> {
    fn drop(&mut self) {
        if let (Some(value), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn_blocking(move || drop(value));
        }
    }
}
