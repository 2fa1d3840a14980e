//! Import of a root file system as an image with one layer (`docker import`).

use jiff::Timestamp;
use registry_client::image_config::{HistoryEntry, ImageConfig};
use registry_client::{Digest, Digester, ImageContent, Platform, Reference};
use tokio::io::AsyncRead;
use tokio_util::io::SyncIoBridge;

use crate::error::Error;
use crate::image::Image;
use crate::layers;
use crate::store::{ImageStore, NewImage, run_blocking};
use crate::unpack;

/// Options of [`ImageStore::import`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImportOptions {
    pub name: Option<Reference>,
    /// The comment of the image and of its history entry.
    pub message: String,
    /// Dockerfile instructions such as `CMD`, `ENV` and `EXPOSE`.
    pub changes: Vec<String>,
    /// The platform of this host if it is `None`.
    pub platform: Option<Platform>,
}

impl ImageStore {
    /// Creates an image from a tar archive of a root file system, which may be compressed.
    pub async fn import(
        &self,
        root: impl AsyncRead + Send + Unpin + 'static,
        import: ImportOptions,
    ) -> Result<Image, Error> {
        let mut config = ImageConfig::default();
        config.apply_changes(&import.changes)?;
        let root = SyncIoBridge::new(root);
        let images = self.clone();
        let name = import.name.clone();
        let image = run_blocking(move || {
            let staging = images.inner.layers.create_staging()?;
            let (files, skeleton) =
                (staging.path().join(layers::FS_DIRECTORY), staging.path().join(layers::SKELETON_FILE));
            let unpacked = unpack::layer(
                Box::new(root),
                Digester::default(),
                &files,
                &skeleton,
                images.inner.config.limits,
            )
            .map_err(|source| Error::Unpack { what: "the imported archive".to_owned(), source })?;
            let (layer, pin) = images.inner.layers.commit(staging, unpacked, None)?;
            let created = Timestamp::now().to_string();
            let entry = HistoryEntry {
                created: created.clone(),
                comment: import.message.clone(),
                ..HistoryEntry::default()
            };
            let content = ImageContent {
                platform: import.platform.unwrap_or_else(Platform::host),
                created,
                author: String::new(),
                comment: import.message,
                config,
                diff_ids: vec![layer.diff_id],
                history: vec![entry],
            };
            let config = content.encode();
            let id = Digest::of(&config);
            let references = import.name.into_iter().collect();
            let complete =
                NewImage { id, config: &config, manifest: None, index: None, references, pins: vec![pin] };
            Ok(images.register(complete)?.0)
        })
        .await?;
        self.announce(name).await;
        Ok(image)
    }
}
