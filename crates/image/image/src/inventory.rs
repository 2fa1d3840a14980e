//! The content that other nodes can read from the store.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream;
use model::{TagTarget, Timestamp};
use registry_client::Digest;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::byte_stream::{self, Content};
use crate::store::{ImageStore, blob_path, manifest_path};

/// The content of a store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inventory {
    /// Manifests, indexes, image configurations and uncompressed layers.
    pub digests: BTreeSet<Digest>,
    /// The images by their complete references with a tag, such as `docker.io/library/nginx:latest`.
    pub tagged: BTreeMap<String, TaggedImage>,
}

/// An image with a tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaggedImage {
    pub id: Digest,
    /// The last time the tag was assigned, in milliseconds since 1970; 0 if unknown.
    pub tagged_at_ms: u64,
    /// `true` if the image was pulled from the repository of its name, or pushed to it.
    pub is_from_registry: bool,
}

impl TaggedImage {
    pub(crate) fn target(self, architecture: String) -> TagTarget {
        let Self { id: image, tagged_at_ms, is_from_registry } = self;
        let tagged_at = Timestamp(i64::try_from(tagged_at_ms).unwrap_or(0).saturating_mul(1_000_000));
        TagTarget {
            architecture,
            image,
            nodes: Vec::new(),
            tagged_at,
            is_from_registry,
            superseded: None,
            has_run: false,
        }
    }
}

impl ImageStore {
    /// Returns the content that [`read_content`](Self::read_content) finds.
    pub fn inventory(&self) -> Inventory {
        // The protocol between nodes has only SHA-256.
        let layers = self.inner.layers.sizes().into_keys().filter(Digest::is_sha256);
        let state = self.inner.lock_state();
        let documents = state.configs.keys().chain(&state.manifests).copied();
        let tagged = state.tag_times.announced(state.index.tables());
        Inventory { digests: layers.chain(documents).collect(), tagged }
    }

    /// Returns a receiver that is notified when the inventory may have changed.
    pub fn watch_inventory(&self) -> watch::Receiver<()> {
        self.inner.changes.subscribe()
    }

    /// Returns content by its digest, or `None` if the store lacks it. Layers are not compressed. The reader has to
    /// verify the digest, as the files of a layer may have been modified.
    pub async fn read_content(&self, digest: Digest) -> Option<Content> {
        // The pin comes first, so that the layer is not removed between the two steps.
        let pin = self.inner.layers.pin(digest);
        if let Some(layer) = self.inner.layers.get(digest) {
            let size_bytes = layer.tar_bytes;
            let stream = byte_stream::from_writer(move |out| {
                let _pin = pin;
                layer.reassemble(out)
            });
            return Some(Content { size_bytes, stream });
        }
        let document = self.read_document(digest).await?;
        let size_bytes = document.len() as u64;
        Some(Content { size_bytes, stream: stream::iter([io::Result::Ok(document)]).boxed() })
    }

    /// Returns a manifest, index or configuration of the store, unless it is damaged.
    pub(crate) async fn read_document(&self, digest: Digest) -> Option<Bytes> {
        let root = &self.inner.config.root;
        let paths = [blob_path(root, digest), manifest_path(root, digest)];
        let read = move || paths.iter().find_map(|path| fs::read(path).ok());
        let document = blocking_task::spawn_blocking(read).await.ok()??;
        (Digest::of(&document) == digest).then(|| document.into())
    }
}
