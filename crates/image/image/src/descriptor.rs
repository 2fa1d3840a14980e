//! The descriptors of the manifests and indexes of stored images.

use std::fs;

use registry_client::manifest::{Descriptor, Document, OCI_MANIFEST, media_type_of};
use registry_client::{Digest, Reference};

use crate::image::Image;
use crate::save::build_manifest;
use crate::store::{ImageStore, blob_path, manifest_path};

impl ImageStore {
    /// Describes the manifest with which an image was pulled, or else the one with which it is saved. Returns `None` if
    /// the image is unreadable or has been removed.
    pub fn manifest_descriptor(&self, image: &Image) -> Option<Descriptor> {
        let pulled = self.inner.lock_state().index.tables().images.get(&image.id)?.manifest;
        if let Some(digest) = pulled {
            return self.stored_descriptor(digest);
        }
        let config_bytes = fs::metadata(blob_path(&self.inner.config.root, image.id)).ok()?.len();
        let layers: Option<Vec<_>> = image.diff_ids.iter().map(|id| self.inner.layers.get(*id)).collect();
        let manifest = build_manifest(image.id, config_bytes, &layers?);
        Some(Descriptor::new(OCI_MANIFEST, Digest::of(&manifest), manifest.len() as u64))
    }

    /// Describes the index or manifest to which the name of an image referred when it was pulled.
    pub fn pulled_descriptor(&self, image: &Image) -> Option<Descriptor> {
        let mut digests =
            image.repo_digests.iter().filter_map(|name| name.parse::<Reference>().ok()?.digest());
        digests.find_map(|digest| self.stored_descriptor(digest))
    }

    /// Returns the size of an image's configuration and packed layers: compressed if it was pulled with a manifest,
    /// and otherwise as it is saved.
    pub fn packed_bytes(&self, image: &Image) -> Option<u64> {
        let root = &self.inner.config.root;
        let pulled = self.inner.lock_state().index.tables().images.get(&image.id)?.manifest;
        let document = pulled.and_then(|digest| fs::read(manifest_path(root, digest)).ok());
        let layers: Vec<u64> = match document.and_then(|bytes| Document::parse("manifest", &bytes).ok()) {
            Some(Document::Manifest(manifest)) => manifest.layers.iter().map(|layer| layer.size).collect(),
            Some(Document::Index(_)) | None => {
                image.diff_ids.iter().filter_map(|id| Some(self.inner.layers.get(*id)?.tar_bytes)).collect()
            }
        };
        let config_bytes = fs::metadata(blob_path(root, image.id)).ok()?.len();
        Some(layers.into_iter().fold(config_bytes, u64::saturating_add))
    }

    fn stored_descriptor(&self, digest: Digest) -> Option<Descriptor> {
        let document = fs::read(manifest_path(&self.inner.config.root, digest)).ok()?;
        Some(Descriptor::new(&media_type_of(&document), digest, document.len() as u64))
    }
}
