//! The content that this node offers.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use image::{Content, Digest, ImageStore, Inventory, TaggedImage};
use tokio::sync::watch;

/// A store whose content other nodes can read.
#[async_trait]
pub trait ContentProvider: Send + Sync {
    fn digests(&self) -> BTreeSet<Digest>;

    /// Returns the images by their complete references with a tag.
    ///
    /// An image that has neither a tag nor an external registry is named by its id. A service may be pinned to that id, which
    /// a new leader could not tell from the digest of a manifest otherwise.
    fn tagged_images(&self) -> BTreeMap<String, TaggedImage> {
        BTreeMap::new()
    }

    /// Returns a receiver that is notified when the content may have changed.
    fn watch(&self) -> watch::Receiver<()>;

    /// Returns content by its digest, or `None` if the store lacks it.
    async fn read(&self, digest: Digest) -> Option<Content>;
}

#[async_trait]
impl ContentProvider for ImageStore {
    fn digests(&self) -> BTreeSet<Digest> {
        self.inventory().digests
    }

    fn tagged_images(&self) -> BTreeMap<String, TaggedImage> {
        let (mut tagged, mut untagged) = (self.inventory().tagged, self.images_without_registry());
        for image in tagged.values() {
            untagged.remove(&image.id);
        }
        let by_id =
            |id: Digest| (id.to_string(), TaggedImage { id, tagged_at_ms: 0, is_from_registry: false });
        tagged.extend(untagged.into_iter().filter(Digest::is_sha256).map(by_id));
        tagged
    }

    fn watch(&self) -> watch::Receiver<()> {
        self.watch_inventory()
    }

    async fn read(&self, digest: Digest) -> Option<Content> {
        self.read_content(digest).await
    }
}

/// Returns the content of all stores.
pub(crate) fn inventory(providers: &[Box<dyn ContentProvider>]) -> Inventory {
    // Tags are read first, so that none is reported before the id of its image.
    let tagged = providers.iter().flat_map(|provider| provider.tagged_images()).collect();
    Inventory { digests: providers.iter().flat_map(|provider| provider.digests()).collect(), tagged }
}
