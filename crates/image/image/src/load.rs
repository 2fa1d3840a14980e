//! Loading of image archives (`docker load`).

use futures_util::FutureExt;
use registry_client::image_config::ConfigFile;
use registry_client::manifest::parse_json;
use registry_client::{Digest, Platform, Reference};
use tokio::io::AsyncRead;
use tokio_util::io::SyncIoBridge;

use crate::disk::{StagingDirectory, disk_error};
use crate::error::Error;
use crate::image_archive::{ArchivedImage, Spool, SpooledFile};
use crate::image_source::invalid_image;
use crate::layers::Pin;
use crate::progress::{ProgressDetail, ProgressReporter};
use crate::store::{ImageStore, NewImage, UnpackTasks, run_blocking};

/// A loaded image. Images with several names are returned once per name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadedImage {
    /// The short reference, or `None` if the archive has no name for the image.
    pub name: Option<String>,
    pub id: Digest,
    /// The names of the archive that the image has not got. Only its first entry has them.
    pub skipped_names: Vec<String>,
}

/// Decides whether a loaded image gets a name of its archive, which is given as a short reference.
pub type NameFilter = Box<dyn Fn(&str) -> bool + Send + Sync>;

impl ImageStore {
    /// Loads all images of a `docker save` archive or an OCI image layout, which may be compressed.
    ///
    /// Layers that already exist are not unpacked again. If an image is invalid, the images before it remain.
    pub async fn load(
        &self,
        archive: impl AsyncRead + Send + Unpin + 'static,
        reporter: &ProgressReporter,
    ) -> Result<Vec<LoadedImage>, Error> {
        self.load_platforms(archive, Vec::new(), Box::new(|_: &str| true), reporter).await
    }

    /// Loads like [`ImageStore::load`], but only the images for some platforms, if any are given. A name means
    /// one image: that for this host, or else that of the last platform.
    pub async fn load_platforms(
        &self,
        archive: impl AsyncRead + Send + Unpin + 'static,
        mut platforms: Vec<Platform>,
        may_assign: NameFilter,
        reporter: &ProgressReporter,
    ) -> Result<Vec<LoadedImage>, Error> {
        let archive = SyncIoBridge::new(archive);
        let images = self.clone();
        let (spool, archived) = run_blocking(move || {
            let directory = StagingDirectory::create(&images.inner.staging)?;
            let spool = Spool::read(archive, directory, images.inner.config.limits, &images.inner.layers)?;
            let host = Platform::host();
            let mut archived = if platforms.is_empty() { spool.images(&host)? } else { Vec::new() };
            platforms.sort_by_key(|platform| host.can_run(platform));
            for platform in &platforms {
                archived.extend(spool.images_of_platform(platform)?);
            }
            Ok((spool, archived))
        })
        .await?;
        let mut loaded = Vec::new();
        for image in archived {
            loaded.extend(self.load_image(image, &may_assign, reporter).await?);
        }
        run_blocking(move || {
            // Deleting a large archive takes time.
            drop(spool);
            Ok(())
        })
        .await?;
        let tag = |image: &LoadedImage| image.name.as_ref()?.parse().ok();
        let tags: Vec<registry_client::Reference> = loaded.iter().filter_map(tag).collect();
        self.announce(tags.clone()).await;
        for name in &tags {
            self.warn_if_unpublished(name, reporter).await;
        }
        Ok(loaded)
    }

    async fn load_image(
        &self,
        image: ArchivedImage,
        may_assign: &NameFilter,
        reporter: &ProgressReporter,
    ) -> Result<Vec<LoadedImage>, Error> {
        let ArchivedImage { names, config, layers } = image;
        let id = Digest::of(&config);
        let display_name = names.first().cloned().unwrap_or_else(|| id.short());
        let references: Result<Vec<Reference>, _> =
            names.iter().map(|name| name.parse::<Reference>()).collect();
        let (references, skipped): (Vec<_>, Vec<_>) =
            references?.into_iter().partition(|name| may_assign(&name.familiar()));
        let parsed: ConfigFile = parse_json("image configuration", &config)?;
        let diff_ids = parsed.rootfs.diff_ids;
        if diff_ids.len() != layers.len() {
            return Err(invalid_image(
                &display_name,
                "its manifest and configuration differ in their number of layers",
            ));
        }
        self.check_layer_count(&display_name, layers.len())?;
        let unpack_tasks = UnpackTasks::default();
        let mut loads = Vec::new();
        for (spooled, diff_id) in layers.into_iter().zip(diff_ids) {
            loads.push(self.load_layer(&unpack_tasks, (spooled, diff_id), &display_name, reporter).boxed());
        }
        let pins = unpack_tasks.join_all(self, loads).await?;
        let images = self.clone();
        run_blocking(move || {
            let mut loaded: Vec<LoadedImage> = references
                .iter()
                .map(|name| LoadedImage { name: Some(name.familiar()), id, skipped_names: Vec::new() })
                .collect();
            if loaded.is_empty() {
                loaded.push(LoadedImage { name: None, id, skipped_names: Vec::new() });
            }
            loaded[0].skipped_names = skipped.iter().map(Reference::familiar).collect();
            images.register(NewImage {
                id,
                config: &config,
                manifest: None,
                index: None,
                references,
                pins,
            })?;
            Ok(loaded)
        })
        .await
    }

    async fn load_layer(
        &self,
        unpack_tasks: &UnpackTasks,
        (spooled, diff_id): (SpooledFile, Digest),
        display_name: &str,
        reporter: &ProgressReporter,
    ) -> Result<Pin, Error> {
        let pin = self.inner.layers.pin(diff_id);
        let lock = self.inner.layers.fetch_lock(diff_id);
        let _guard = lock.lock().await;
        if self.inner.layers.get(diff_id).is_some() {
            return Ok(pin);
        }
        let SpooledFile::Stored(file) = spooled else {
            return Err(invalid_image(
                display_name,
                "one of its layers is named after the digest of another",
            ));
        };
        let _permit = self.inner.layer_permits.acquire().await.map_err(|_closed| Error::Canceled)?;
        let (images, description) = (self.clone(), format!("layer {} of {display_name}", diff_id.short()));
        let unpacking = unpack_tasks.run(move || {
            let reader = std::fs::File::open(&file).map_err(disk_error("open", &file))?;
            // The file is deleted when it is closed, and may never have to be written to disk.
            std::fs::remove_file(&file).map_err(disk_error("remove", &file))?;
            images.unpack_layer(reader, diff_id, &description, None)
        });
        let layer = unpacking.await?;
        let progress = ProgressDetail { current: layer.tar_bytes, total: layer.tar_bytes };
        reporter.report_bytes(&diff_id.short(), "Loading layer", progress);
        Ok(pin)
    }
}
