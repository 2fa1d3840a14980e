//! The images used by containers: their own images and mounted ones.

use std::collections::BTreeMap;
use std::path::PathBuf;

use container_config::mounts::{Mount, MountSource};
use engine_json::{Descriptor, OciPlatform};
use image::{Image, ImageStore, ImageUse, Platform, ProjectArchive};

use crate::record::Record;
use crate::{Engine, Error};

impl Engine {
    /// Returns the images in use, which must not be removed.
    pub fn images_in_use(&self) -> Vec<ImageUse> {
        let entries = self.table().all();
        let uses = entries.iter().flat_map(|entry| {
            let (container, is_running) = (&entry.id, entry.lifecycle().state.is_alive());
            let images = used_images(&entry.record()).into_iter().filter_map(|id| id.parse().ok());
            images
                .map(|image| ImageUse { image, container: container.to_string(), is_running })
                .collect::<Vec<_>>()
        });
        uses.collect()
    }

    /// Keeps the images of a new container from being removed until its resources are deleted. Fails if one is gone.
    pub(crate) fn pin_images(&self, record: &Record) -> Result<(), Error> {
        let images = used_images(record).into_iter().filter_map(|id| id.parse().ok()).collect();
        self.images().pin(&record.id, images).map_err(|error| Error::not_found(error.to_string()))
    }

    /// Describes the manifest of a container's image.
    pub(crate) fn image_manifest(&self, image_id: &str) -> Option<Descriptor> {
        manifest_descriptor(self.images(), &self.images().find(image_id)?)
    }

    /// Resolves the references of mounted images to IDs, so that a container keeps its images even if tags are moved.
    pub(crate) fn resolve_mounted_images(&self, mut mounts: Vec<Mount>) -> Result<Vec<Mount>, Error> {
        for mount in &mut mounts {
            if let MountSource::Image { name, id, .. } = &mut mount.source
                && id.is_empty()
            {
                if let Some(archive) = self.find_archive(name) {
                    *id = archive?.id.to_string();
                    continue;
                }
                let image = self.find_image(name).map_err(|error| {
                    let reason = error.message();
                    Error::invalid(format!(
                        "invalid mount config for type \"image\": {reason}: pull it first"
                    ))
                })?;
                *id = image.id.to_string();
            }
        }
        Ok(mounts)
    }

    /// Returns the layers of the images mounted in a container by image ID.
    pub(crate) fn mounted_image_layers(
        &self,
        record: &Record,
    ) -> Result<BTreeMap<String, Vec<PathBuf>>, Error> {
        let mut layers = BTreeMap::new();
        for mount in &record.mounts {
            if let MountSource::Image { name, id, .. } = &mount.source {
                let image = self.find_archive(name).unwrap_or_else(|| self.find_image(id))?;
                layers.insert(id.clone(), image.layers);
            }
        }
        Ok(layers)
    }

    /// Returns `None` unless the name is that of a project archive, which cannot be found by its ID.
    fn find_archive(&self, name: &str) -> Option<Result<Image, Error>> {
        let found = self.images().project_archive(&ProjectArchive::parse(name)?);
        Some(found.map_err(|error| Error::invalid(error.to_string())))
    }
}

/// Describes the manifest of an image, with its platform.
pub fn manifest_descriptor(images: &ImageStore, image: &Image) -> Option<Descriptor> {
    let descriptor = descriptor_json(images.manifest_descriptor(image)?);
    Some(Descriptor { platform: Some(platform_json(&image.platform)), ..descriptor })
}

/// Converts a descriptor for the Engine API.
pub fn descriptor_json(descriptor: image::Descriptor) -> Descriptor {
    Descriptor {
        media_type: descriptor.media_type,
        digest: descriptor.digest.to_string(),
        size: i64::try_from(descriptor.size).unwrap_or(i64::MAX),
        platform: None,
    }
}

/// Converts a platform for the Engine API.
pub fn platform_json(platform: &Platform) -> OciPlatform {
    let Platform { os, architecture, variant } = platform.clone();
    OciPlatform { architecture, os, variant: variant.unwrap_or_default() }
}

fn used_images(record: &Record) -> Vec<String> {
    [record.image_id.as_str()]
        .into_iter()
        .chain(record.mounts.iter().filter_map(mounted_image))
        .map(str::to_owned)
        .collect()
}

/// Returns the ID of the mounted image; `None` for other mounts.
fn mounted_image(mount: &Mount) -> Option<&str> {
    match &mount.source {
        MountSource::Image { id, .. } => Some(id),
        MountSource::Bind { .. } | MountSource::Volume { .. } | MountSource::Tmpfs { .. } => None,
    }
}
