//! Gives a shared volume the files of the built image of the newest task that uses it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use container_config::mounts::{Mount, MountSource};
use image::Reference;
use model::VolumeAccess;
use volume::ImageDelivery;

use crate::engine::run_blocking;
use crate::project_volumes::project_source;
use crate::record::{Origin, Record};
use crate::{Engine, Error};

impl Engine {
    /// Delivers the files of the image of a new task. Its volumes must be acquired and populated.
    pub(crate) async fn deliver_image_files(&self, record: &Record) -> Result<(), Error> {
        for name in populated_volumes(record) {
            self.deliver_newest_image(name, vec![record.clone()]).await?;
        }
        Ok(())
    }

    /// Returns the volumes of a task that has ended to the image of the remaining ones. A rollback may start no task.
    pub(crate) async fn take_back_image_files(&self, ended: &Record) {
        for name in populated_volumes(ended) {
            let (engine, volume, ended) = (self.clone(), name.clone(), ended.id.clone());
            let remaining = run_blocking(move || {
                let mut records = engine.records_using(&volume);
                records.retain(|it| it.id != ended && engine.volumes().is_used_by(&volume, &it.id));
                records
            });
            if let Err(error) = self.deliver_newest_image(name.clone(), remaining.await).await {
                tracing::warn!(volume = name, %error, "cannot deliver the files of an image");
            }
        }
    }

    async fn deliver_newest_image(&self, name: String, users: Vec<Record>) -> Result<(), Error> {
        let (engine, volume) = (self.clone(), name.clone());
        let due = run_blocking(move || engine.due_image(&volume, users)).await;
        let Some(PendingImage { source, id, target, service }) = due else { return Ok(()) };
        let _guard = self.inner.deliveries.in_progress.lock().await;
        let engine = self.clone();
        run_blocking(move || {
            let layers_of = |id: &String| engine.images().find(id).map(|image| image.layers);
            let layers = layers_of(&id).ok_or_else(|| Error::not_found(format!("No such image: {id}")))?;
            let mut users = engine.records_using(&name);
            users.retain(|it| {
                it.image_id != id
                    && service_of(it) == service
                    && it.mounts.iter().any(|it| it.target == target)
            });
            let former_ids: BTreeSet<String> = users.into_iter().map(|it| it.image_id).collect();
            let former_images: Vec<Vec<PathBuf>> = former_ids.iter().filter_map(layers_of).collect();
            let delivery = ImageDelivery {
                source: &source,
                repository: source.split('@').next().unwrap_or_default(),
                layers: &layers,
                former_images: &former_images,
                target: &target,
            };
            Ok(engine.volumes().deliver_image(&name, delivery)?)
        })
        .await
    }

    /// Returns the image of the newest user that a volume follows, unless the volume has its files. Blocks.
    fn due_image(&self, name: &str, mut users: Vec<Record>) -> Option<PendingImage> {
        let volume = self.volumes().get(name).ok().filter(|volume| volume.options.is_empty())?;
        let last = model::image_source_in(&volume.labels).unwrap_or_default();
        users.sort_by_key(|record| record.created);
        let (record, mount, repository) = users.iter().rev().find_map(|record| {
            let mount = record.mounts.iter().find(|it| is_populated(it) && it.volume_name() == Some(name))?;
            let repository = format!("{}@", record.image.parse::<Reference>().ok()?.name());
            // The spec to which a rollback returns may be older than the label.
            (is_built(mount) || last.starts_with(&repository)).then_some((record, mount, repository))
        })?;
        let source = format!("{repository}{}", record.image_id);
        let is_due = source != last || self.volumes().interrupted_delivery(name).is_some();
        (is_due && self.examine_mount(record, mount)?.access != VolumeAccess::Exclusive).then(|| {
            PendingImage {
                source,
                id: record.image_id.clone(),
                target: mount.target.clone(),
                service: service_of(record),
            }
        })
    }

    fn records_using(&self, volume: &str) -> Vec<Record> {
        let entries = self.inner.table.entries_using_volume(volume);
        entries.iter().map(|entry| entry.record().clone()).filter(|it| it.origin == Origin::Task).collect()
    }
}

/// An image whose files a volume has yet to get.
struct PendingImage {
    /// Its repository and its id.
    source: String,
    id: String,
    target: String,
    service: Option<String>,
}

fn service_of(record: &Record) -> Option<String> {
    record.config.labels.get("com.docker.swarm.service.name").cloned()
}

fn populated_volumes(record: &Record) -> Vec<String> {
    let mounts = record.mounts.iter().filter(|mount| is_populated(mount));
    mounts.filter_map(Mount::volume_name).map(str::to_owned).collect()
}

/// Returns `true` for the writable mount of a named volume that begins with the files of the image.
fn is_populated(mount: &Mount) -> bool {
    matches!(&mount.source, MountSource::Volume { is_anonymous: false, is_populated: true, subpath, .. } if subpath.is_empty())
        && !mount.read_only
        && project_source(mount).is_none()
}

fn is_built(mount: &Mount) -> bool {
    let MountSource::Volume { create_options, .. } = &mount.source else { return false };
    model::image_source_in(&create_options.labels).is_some()
}
