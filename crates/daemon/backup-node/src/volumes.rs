//! Saves the copies of a group, and restores a snapshot as a new volume.
//!
//! A volume without recent writes is uploaded in place, which reads only its changed files. If it is still unchanged at
//! the instant of its group, that snapshot is its backup. Otherwise it gets a staging copy, as a busy volume does at once.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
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

/// A snapshot, and the size by which it has enlarged the repository.
struct UploadResult {
    snapshot: VolumeSnapshot,
    added_bytes: u64,
}

impl UploadResult {
    fn new(Snapshot { id, size_bytes, added_bytes, .. }: Snapshot, fingerprint: Option<String>) -> Self {
        Self { snapshot: VolumeSnapshot { id, size_bytes, fingerprint }, added_bytes }
    }
}

impl NodeBackups {
    pub(crate) async fn save_group(&self, group: SaveGroup, tracker: &Tracker) -> Result<SavedGroup, Error> {
        let during_save = |name: &str, error: Error| error.during(format!("save volume {name}"));
        let (mut sources, mut candidates) = (Vec::new(), BTreeMap::new());
        // These come before the files. If a delivery intervenes, the restored volume gets it again.
        let mut records = Vec::new();
        for volume in &group.volumes {
            tracker.begin("checking", &volume.name, 0);
            let (id, labels) = self.describe(volume).await?;
            let extra_file = self.save_manifest(&volume.name).await?;
            let options = SaveOptions { tags: group.tags.clone(), extra_file, ..SaveOptions::default() };
            records.push((labels.clone(), options.clone()));
            if volume.method == SaveMethod::StagingCopy || labels.contains_key(FILE_LABEL) {
                let previous = self.existing_previous(volume).await?;
                let uploaded = self.upload_if_settled(volume, id, previous.as_ref(), options, tracker).await;
                let uploaded = uploaded.map_err(|error| during_save(&volume.name, error))?;
                let candidate =
                    uploaded.or(previous.map(|snapshot| UploadResult { snapshot, added_bytes: 0 }));
                let unchanged_since = candidate.as_ref().and_then(|it| it.snapshot.fingerprint.clone());
                sources.push(StagingSource { name: volume.name.clone(), id, unchanged_since });
                candidates.extend(candidate.map(|candidate| (&volume.name, candidate)));
            }
        }
        let staged = self.stage(sources, group.max_pause, tracker).await?;
        let (instant, pause, copies) = match &staged {
            Some(staged) => (staged.instant, staged.pause, staged.volumes.clone()),
            None => (SystemTime::now(), Duration::ZERO, Vec::new()),
        };
        let mut volumes = Vec::new();
        for (volume, (labels, options)) in group.volumes.iter().zip(records) {
            let (name, (id, _)) = (volume.name.clone(), self.describe(volume).await?);
            let options = SaveOptions { time: Some(instant), ..options };
            let saved = match (copies.iter().find(|copy| copy.name == name), candidates.remove(&name)) {
                (Some(StagedVolume { path: Some(path), fingerprint, .. }), _) => {
                    let snapshot = self.upload(volume, path, options, tracker).await;
                    snapshot.map(|snapshot| UploadResult::new(snapshot, fingerprint.clone()))
                }
                (_, Some(unchanged)) => Ok(unchanged),
                (_, None) => self
                    .save_unstaged(volume, id, options, tracker)
                    .await
                    .map(|it| UploadResult::new(it, None)),
            };
            let UploadResult { snapshot, added_bytes } = saved.map_err(|error| during_save(&name, error))?;
            volumes.push(SavedCopy { name, labels, snapshot, added_bytes });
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

    /// Returns the manifest of the deliveries to a volume, as a further file of its snapshot.
    async fn save_manifest(&self, name: &str) -> Result<Option<(String, PathBuf)>, Error> {
        if is_host_directory(name) {
            return Ok(None);
        }
        let path = self.in_store(name, |store, name| store.save_manifest(name)).await?;
        Ok(path.map(|path| (volume::ATTACHED_MANIFEST.to_owned(), path)))
    }

    /// Returns the previous snapshot if the target has it. An unreachable target fails here, before a pause.
    async fn existing_previous(&self, volume: &SaveVolume) -> Result<Option<VolumeSnapshot>, Error> {
        let snapshots = self.client.snapshots(&volume.repository).await?;
        Ok(volume.previous.clone().filter(|previous| snapshots.iter().any(|it| it.id == previous.id)))
    }

    /// Uploads a volume in place if it differs from its previous snapshot, and has had no recent writes.
    async fn upload_if_settled(
        &self,
        volume: &SaveVolume,
        id: Option<VolumeId>,
        previous: Option<&VolumeSnapshot>,
        options: SaveOptions,
        tracker: &Tracker,
    ) -> Result<Option<UploadResult>, Error> {
        let fingerprint = self.engine.settled_fingerprint(&volume.name, id).await?;
        if fingerprint.is_none() || previous.is_some_and(|it| it.fingerprint == fingerprint) {
            return Ok(None);
        }
        match self.upload_in_place(volume, id, options, tracker).await {
            // A writer has removed or replaced a file.
            Err(Error::Repository(error)) if error.kind == backup_repository::ErrorKind::Source => Ok(None),
            uploaded => Ok(Some(UploadResult::new(uploaded?, fingerprint))),
        }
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

    async fn save_unstaged(
        &self,
        volume: &SaveVolume,
        id: Option<VolumeId>,
        options: SaveOptions,
        tracker: &Tracker,
    ) -> Result<Snapshot, Error> {
        match &volume.method {
            SaveMethod::StagingCopy => Err(std::io::Error::other("it has no staging copy").into()),
            SaveMethod::Live => self.upload_in_place(volume, id, options, tracker).await,
            SaveMethod::Dump(command) => {
                tracker.begin("dumping", &volume.name, 0);
                let (dump, progress) = (self.dump(&volume.name, command).await?, |it| tracker.update(it));
                Ok(self.client.save_stream(&volume.repository, DUMP_FILE, dump, options, &progress).await?)
            }
        }
    }

    async fn upload_in_place(
        &self,
        volume: &SaveVolume,
        id: Option<VolumeId>,
        options: SaveOptions,
        tracker: &Tracker,
    ) -> Result<Snapshot, Error> {
        let reading = self.engine.read_volume(volume.name.clone(), id).await?;
        let path = reading.path().to_owned();
        let _reading = BlockingDrop(Some(reading));
        // Only the snapshot of a backup is a parent. A discarded one may lack writes that have not changed a ctime.
        let parent = volume.previous.as_ref().map(|previous| previous.id.clone());
        self.upload(volume, &path, SaveOptions { parent, ..options }, tracker).await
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
