//! Managing volumes, and tracking which containers use them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;

use container_config::mounts::{Mount, MountSource, VolumeCreateOptions};
use engine_json::Filters;
use engine_json::container::{
    Volume as Json, VolumeBody, VolumeImported, VolumeSpace, VolumeState, VolumeUsage, VolumesPruned,
};
use tokio::sync::watch;
use volume::{
    CreateOptions, DRIVER, ImportOptions, Imported, RemovalCondition, Unreadable, Volume, VolumeId, Volumes,
};

use crate::create::prepare_bind_source;
use crate::decompressor::Decompressor;
use crate::engine::{json_time, run_blocking};
use crate::events::{Action, EventSubject, Events, PrunedObjects};
use crate::files::ArchiveChunks;
use crate::inspect::DiskUsageQuery;
use crate::record::Origin;
use crate::record::Record;
use crate::table::SharedTable;
use crate::volume_transfer::stream_output;
use crate::{Error, ErrorKind};

const PRUNE_FILTERS: &[&str] = &["label", "label!", "all"];

/// The volumes of a host, as users and containers see them. Clones share the same state.
#[derive(Clone)]
pub struct VolumeService {
    volumes: Volumes,
    table: SharedTable,
    events: Events,
    /// The volumes that existing services use, with the names of these.
    bound_volumes: watch::Sender<engine_json::Labels>,
    max_pause_ms: watch::Sender<BTreeMap<String, u32>>,
}

impl VolumeService {
    pub(crate) fn new(volumes: Volumes, table: SharedTable, events: Events) -> VolumeService {
        VolumeService {
            volumes,
            table,
            events,
            bound_volumes: watch::Sender::default(),
            max_pause_ms: watch::Sender::default(),
        }
    }

    /// Returns all volumes, with the number of containers that use each. The status of an unreadable one has the reason.
    pub async fn list(&self, sizes: DiskUsageQuery) -> Result<Vec<Json>, Error> {
        let service = self.clone();
        run_blocking(move || {
            let unreadable = service.volumes.unreadable()?.into_iter().map(unreadable_to_json);
            let list = service
                .volumes
                .list()
                .into_iter()
                .map(|volume| service.describe_volume(volume))
                .chain(unreadable);
            if matches!(sizes, DiskUsageQuery::Skip) {
                return Ok(list.collect());
            }
            let users = service.volume_users();
            let volumes = list.map(|volume| {
                let ref_count = users.get(&volume.name).map_or(0, BTreeSet::len);
                let ref_count = i64::try_from(ref_count).unwrap_or(i64::MAX);
                // A volume that was removed meanwhile has no size.
                let bytes = service.volumes.usage_bytes(&volume.name).unwrap_or_default();
                let size = i64::try_from(bytes).unwrap_or(i64::MAX);
                Json { usage_data: Some(VolumeUsage { ref_count, size }), ..volume }
            });
            Ok(volumes.collect())
        })
        .await
    }

    pub async fn inspect(&self, name: &str) -> Result<Json, Error> {
        let (service, volumes, name) = (self.clone(), self.volumes.clone(), name.to_owned());
        run_blocking(move || match volumes.get(&name) {
            Err(error @ volume::Error::Unreadable { .. }) => {
                let unreadable = volumes.unreadable()?.into_iter().find(|volume| volume.name == name);
                unreadable.map(unreadable_to_json).ok_or_else(|| error.into())
            }
            found => Ok(service.describe_volume(found?)),
        })
        .await
    }

    /// Creates a volume, or returns the existing one of this name.
    pub async fn create(&self, body: VolumeBody) -> Result<Json, Error> {
        let VolumeBody { driver, driver_opts, labels, name } = body;
        let name = Some(name).filter(|name| !name.is_empty());
        let options = CreateOptions { name, driver, options: driver_opts, labels };
        let service = self.clone();
        run_blocking(move || Ok(service.describe_volume(service.ensure_volume(options)?))).await
    }

    /// Sets the volumes that existing services use, with the names of these. Pruning keeps them, since a service
    /// without replicas has no container that would.
    pub fn set_bound_volumes(&self, volumes: engine_json::Labels) {
        self.bound_volumes.send_replace(volumes);
    }

    /// Sets the longest pause for an export of each volume that has such a limit.
    pub fn set_max_pauses(&self, milliseconds: BTreeMap<String, u32>) {
        self.max_pause_ms.send_replace(milliseconds);
    }

    pub(crate) fn max_pause(&self, name: &str) -> Duration {
        let limit = self.max_pause_ms.borrow().get(name).copied();
        limit.map_or(model::BackupPolicy::MAX_PAUSE_DEFAULT, |it| Duration::from_millis(it.into()))
    }

    fn describe_volume(&self, volume: Volume) -> Json {
        let services = self.bound_volumes.borrow().get(&volume.name).cloned();
        let status = services.map(|services| (Json::SERVICES.to_owned(), services));
        let of_task = self.written_by_task(&volume).into_iter().flat_map(crate::anonymous_volumes::status);
        Json { status: status.into_iter().chain(of_task).collect(), ..to_json(volume) }
    }

    fn written_by_task(&self, volume: &Volume) -> Option<volume::TaskRecord> {
        if volume.is_anonymous() { self.volumes.written_by_task(&volume.name) } else { None }
    }

    /// Creates a volume and publishes an event, or returns the existing one of this name.
    fn ensure_volume(&self, options: CreateOptions) -> Result<Volume, Error> {
        let exists = options.name.as_ref().is_some_and(|name| self.volumes.get(name).is_ok());
        let volume = self.volumes.create(options)?;
        if !exists {
            self.events.publish(EventSubject::volume(&volume.name, DRIVER), Action::Create, []);
        }
        Ok(volume)
    }

    /// Removes a volume that no container uses. With `force`, a missing volume is not an error.
    pub async fn remove(&self, name: &str, force: bool) -> Result<(), Error> {
        let (service, name) = (self.clone(), name.to_owned());
        run_blocking(move || match service.remove_unused_volume(&name, None) {
            Err(error) if force && error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        })
        .await
    }

    /// Returns the id and the generation of a volume.
    pub async fn state(&self, name: &str) -> Result<VolumeState, Error> {
        let (volumes, name) = (self.volumes.clone(), name.to_owned());
        let volume::VolumeState { id, generation } = run_blocking(move || volumes.state(&name)).await?;
        Ok(VolumeState { id: id.map(|id| id.to_string()).unwrap_or_default(), generation })
    }

    /// Returns the free space, and the space that these volumes occupy. One that cannot be measured is left out.
    pub async fn space(&self, names: Vec<String>) -> VolumeSpace {
        let volumes = self.volumes.clone();
        run_blocking(move || {
            let measure = |name: String| volumes.allocated_bytes(&name).ok().map(|bytes| (name, bytes));
            let used_bytes = names.into_iter().filter_map(measure).collect();
            VolumeSpace { free_bytes: volumes.free_bytes(), used_bytes, is_encrypted: volumes.is_encrypted() }
        })
        .await
    }

    /// Applies an action to the copy of a volume with this id.
    pub async fn change_copy(
        &self,
        name: &str,
        id: VolumeId,
        action: volume::CopyAction,
    ) -> Result<(), Error> {
        let (volumes, name) = (self.volumes.clone(), name.to_owned());
        Ok(run_blocking(move || volumes.change_copy(&name, id, action)).await?)
    }

    /// Removes a volume that no container uses, if it meets a condition.
    pub async fn remove_if(&self, name: &str, condition: RemovalCondition) -> Result<(), Error> {
        let (service, name) = (self.clone(), name.to_owned());
        run_blocking(move || {
            // Another copy is not found, whether or not containers use it.
            if service.volumes.state(&name)?.id != Some(condition.id) {
                return Err(volume::Error::OtherCopy { name, id: condition.id }.into());
            }
            service.remove_unused_volume(&name, Some(&condition))
        })
        .await
    }

    /// Removes a volume and publishes an event, unless a container uses the volume.
    fn remove_unused_volume(&self, name: &str, condition: Option<&RemovalCondition>) -> Result<(), Error> {
        let users = self.table.containers_using_volume(name);
        if !users.is_empty() {
            return Err(Error::conflict(format!("remove {name}: volume is in use - [{}]", users.join(", "))));
        }
        match condition {
            Some(condition) => self.volumes.remove_if(name, condition)?,
            None => self.volumes.remove(name)?,
        }
        self.events.publish(EventSubject::volume(name, DRIVER), Action::Destroy, []);
        Ok(())
    }

    /// Removes unused volumes: the anonymous ones that are not retained, or all with the filter `all`.
    pub async fn prune(&self, filters: Filters) -> Result<VolumesPruned, Error> {
        filters.check(PRUNE_FILTERS).map_err(|error| Error::invalid(error.to_string()))?;
        let service = self.clone();
        let pruned = run_blocking(move || {
            let is_selected = |volume: &Volume| {
                let is_retained =
                    service.written_by_task(volume).is_some_and(|record| record.retention.is_some());
                matches_prune_filters(&filters, volume.is_anonymous() && !is_retained, &volume.labels)
                    && service.table.containers_using_volume(&volume.name).is_empty()
                    && !service.bound_volumes.borrow().contains_key(&volume.name)
            };
            let mut pruned = VolumesPruned::default();
            for volume in service.volumes.list().into_iter().filter(is_selected) {
                let size = service.volumes.usage_bytes(&volume.name).unwrap_or_default();
                // Looks for containers again: measuring takes up to minutes, in which one may have been created.
                match service.remove_unused_volume(&volume.name, None) {
                    Ok(()) => {
                        pruned.space_reclaimed += size;
                        pruned.volumes_deleted.push(volume.name);
                    }
                    // The volume was removed or is used in the meantime.
                    Err(error) => tracing::debug!(volume = volume.name, %error, "failed to prune a volume"),
                }
            }
            pruned
        })
        .await;
        let attributes = [("reclaimed", pruned.space_reclaimed.to_string())];
        self.events.publish(EventSubject::pruned(PrunedObjects::Volumes), Action::Prune, attributes);
        Ok(pruned)
    }

    /// Exports the contents of a volume as a tar archive.
    pub async fn export(&self, name: &str) -> Result<ArchiveChunks, Error> {
        let (service, name) = (self.clone(), name.to_owned());
        let (volumes, requested) = (self.volumes.clone(), name.clone());
        run_blocking(move || volumes.check_exportable(&requested)).await?;
        Ok(stream_output(move |writer| service.volumes.export(&name, writer).map_err(Error::from)))
    }

    /// Imports a tar stream, compressed or not, into a volume, which is created if it does not exist.
    pub async fn import(
        &self,
        name: &str,
        options: ImportOptions,
        archive: impl Read + Send + 'static,
    ) -> Result<VolumeImported, Error> {
        let (volumes, name, archive) = (self.volumes.clone(), name.to_owned(), Decompressor::new(archive));
        let Imported { volume, in_place } =
            run_blocking(move || volumes.import(&name, options, archive)).await?;
        let warning = in_place.map(|reason| format!("the import was not atomic, because {reason}"));
        let id = volume.id.map(|id| id.to_string()).unwrap_or_default();
        Ok(VolumeImported { id, warnings: warning.into_iter().collect() })
    }

    /// Returns the volumes themselves, whose operations neither consider containers nor publish events.
    pub fn store(&self) -> &Volumes {
        &self.volumes
    }

    /// Returns the names of the containers that mount a volume, including stopped ones, with the service ids of tasks.
    pub fn containers_using(&self, name: &str) -> BTreeMap<String, Option<String>> {
        let mut containers = BTreeMap::new();
        for entry in self.table.entries_using_volume(name) {
            let record = entry.record();
            let service = record.config.labels.get(engine_json::container::SERVICE_LABEL);
            containers
                .insert(record.name.clone(), service.filter(|_| record.origin == Origin::Task).cloned());
        }
        containers
    }

    /// Returns the volumes for the cluster, as [`Volumes::inventory`].
    pub fn inventory(&self) -> watch::Receiver<volume::VolumeInventory> {
        self.volumes.inventory()
    }

    /// Fails unless this host has each of these volumes with its id.
    pub async fn check_bound_volumes(&self, ids: BTreeMap<String, VolumeId>) -> Result<(), Error> {
        if ids.is_empty() {
            return Ok(());
        }
        let volumes = self.volumes.clone();
        Ok(run_blocking(move || ids.iter().try_for_each(|(name, id)| volumes.check_bound_copy(name, *id)))
            .await?)
    }

    /// Creates missing volumes and the missing sources of bind mounts, and acquires all volumes. Returns their
    /// directories by name.
    pub(crate) async fn prepare_mounts(
        &self,
        mounts: Vec<Mount>,
        user: String,
    ) -> Result<BTreeMap<String, PathBuf>, Error> {
        if mounts.is_empty() {
            return Ok(BTreeMap::new());
        }
        let service = self.clone();
        run_blocking(move || {
            let mut volume_dirs = BTreeMap::new();
            for mount in mounts {
                match mount.source {
                    MountSource::Bind { path, is_created_if_missing, .. } => {
                        prepare_bind_source(&path, is_created_if_missing)?
                    }
                    MountSource::Image { .. } | MountSource::Tmpfs { .. } => {}
                    MountSource::Volume { name, create_options, .. } => {
                        let VolumeCreateOptions { driver, options, labels } = create_options;
                        let volume_options = CreateOptions { name: Some(name), driver, options, labels };
                        let volume = service.ensure_volume(volume_options)?;
                        volume_dirs
                            .insert(volume.name.clone(), service.volumes.acquire(&volume.name, &user)?);
                    }
                }
            }
            Ok(volume_dirs)
        })
        .await
    }

    /// Acquires all volumes, and returns their directories by name.
    pub(crate) fn acquire(&self, record: &Record) -> Result<BTreeMap<String, PathBuf>, Error> {
        let mut volume_dirs = BTreeMap::new();
        for mount in &record.mounts {
            match &mount.source {
                MountSource::Volume { name, .. } => {
                    volume_dirs.insert(name.clone(), self.volumes.acquire(name, &record.id)?);
                }
                MountSource::Bind { path, is_created_if_missing, .. } => {
                    prepare_bind_source(path, *is_created_if_missing)?
                }
                MountSource::Image { .. } | MountSource::Tmpfs { .. } => {}
            }
        }
        Ok(volume_dirs)
    }

    /// Releases the volumes of a container for the given user.
    pub(crate) async fn release(&self, record: &Record, user: String) {
        let volumes: Vec<String> =
            record.mounts.iter().filter_map(|mount| mount.volume_name()).map(str::to_owned).collect();
        if volumes.is_empty() {
            return;
        }
        let service = self.clone();
        run_blocking(move || {
            for name in volumes {
                if let Err(error) = service.volumes.release(&name, &user) {
                    tracing::warn!(user, %error, "failed to release a volume");
                }
            }
        })
        .await;
    }

    /// Returns the IDs of the containers that use each volume.
    fn volume_users(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut users: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for entry in self.table.lock().all() {
            let record = entry.record();
            for name in record.mounts.iter().filter_map(|mount| mount.volume_name()) {
                users.entry(name.to_owned()).or_default().insert(record.id.to_string());
            }
        }
        users
    }
}

fn matches_prune_filters(filters: &Filters, is_anonymous: bool, labels: &BTreeMap<String, String>) -> bool {
    let all = filters.values("all").iter().any(|value| matches!(value.as_str(), "1" | "true"));
    let is_kept = filters.has("label!") && filters.has_labels("label!", labels);
    // No service mounts an imported volume during a switch or revert, although it is the only copy.
    let is_imported = labels.contains_key(label::IMPORT_ID.name);
    (all || is_anonymous) && filters.has_labels("label", labels) && !is_kept && !is_imported
}

fn to_json(volume: Volume) -> Json {
    Json {
        created_at: json_time(volume.created),
        driver: DRIVER.to_owned(),
        labels: volume.labels,
        mountpoint: volume.mount_point.display().to_string(),
        name: volume.name,
        options: volume.options,
        scope: "local".to_owned(),
        ..Json::default()
    }
}

fn unreadable_to_json(volume: Unreadable) -> Json {
    Json {
        driver: DRIVER.to_owned(),
        mountpoint: volume.mount_point.display().to_string(),
        name: volume.name,
        scope: "local".to_owned(),
        status: [("Error".to_owned(), volume.reason)].into(),
        ..Json::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prune_keeps_imported_volumes() {
        let labels = [(label::IMPORT_ID.name.to_owned(), "data".to_owned())].into();

        assert!(!matches_prune_filters(&Filters::parse(r#"{"all":["1"]}"#).unwrap(), false, &labels));
    }

    #[test]
    fn prune_removes_volumes_that_match_its_filters() {
        let labels: BTreeMap<_, _> = [("keep".to_owned(), "1".to_owned())].into();
        for (json, is_anonymous, expected) in [
            ("", true, true),
            ("", false, false),
            (r#"{"all":["1"]}"#, false, true),
            (r#"{"label":["keep"]}"#, true, true),
            (r#"{"label":["other"]}"#, true, false),
            (r#"{"label!":["keep=1"]}"#, true, false),
            (r#"{"label!":["keep=2"]}"#, true, true),
        ] {
            let filters = Filters::parse(json).unwrap();
            assert_eq!(
                matches_prune_filters(&filters, is_anonymous, &labels),
                expected,
                "{json} {is_anonymous}"
            );
        }
    }
}
