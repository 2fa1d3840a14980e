//! The images of new containers.
//!
//! Those who remove images name the containers that exist, and another one may be created before the removal takes
//! place. Pins close that gap: they are taken and checked under the lock of the store.

use registry_client::Digest;

use crate::error::Error;
use crate::remove::ImageUse;
use crate::store::{ImageStore, State, no_such_image};

impl ImageStore {
    /// Makes a container a user of images until [`unpin`](Self::unpin). Fails if one of them was removed.
    pub fn pin(&self, container: &str, images: Vec<Digest>) -> Result<(), Error> {
        let mut state = self.inner.lock_state();
        let exists =
            |id: &Digest| state.staged.contains_key(id) || state.index.tables().images.contains_key(id);
        if let Some(missing) = images.iter().find(|id| !exists(id)) {
            return Err(no_such_image(&missing.to_string()));
        }
        state.container_pins.insert(container.to_owned(), images);
        Ok(())
    }

    /// Releases the images of a container, if it has pinned any.
    pub fn unpin(&self, container: &str) {
        self.inner.lock_state().container_pins.remove(container);
    }
}

impl State {
    /// Returns the uses by containers with pins. Whether they run is known only to the caller of a removal.
    pub(crate) fn pinned_uses(&self) -> impl Iterator<Item = ImageUse> {
        self.container_pins.iter().flat_map(|(container, images)| {
            images.iter().map(|image| ImageUse {
                image: *image,
                container: container.clone(),
                is_running: false,
            })
        })
    }
}
