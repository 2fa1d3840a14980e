//! Digests that another engine knows for an image. Its archives lack them, and the manifests.

use registry_client::{Digest, Reference};

use crate::error::Error;
use crate::store::{ImageStore, resolve_image, run_blocking};

impl ImageStore {
    /// Records that references with digests mean an image on this node, unless they have a meaning already.
    ///
    /// This cannot be verified without the manifests, so only administrators may cause it, and other nodes are not told.
    pub async fn record_digests(&self, id: Digest, names: Vec<Reference>) -> Result<(), Error> {
        let images = self.clone();
        run_blocking(move || {
            let index = &mut images.inner.lock_state().index;
            resolve_image(index.tables(), &id.to_string())?;
            for name in names.iter().filter_map(|name| Some(name.by_digest(name.digest()?).to_string())) {
                if resolve_image(index.tables(), &name).is_err() {
                    index.update(|tables| tables.references.insert(name, id))?;
                }
            }
            Ok(())
        })
        .await
    }
}
