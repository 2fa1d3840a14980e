//! What the builds of a host share in memory, beside the cached steps of the image store.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use image::Digest;
use tokio::sync::OwnedMutexGuard;

/// As many as the build cache has steps.
const CONTENT_KEYS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct StepCache {
    running: Mutex<HashMap<Digest, Weak<tokio::sync::Mutex<()>>>>,
    /// The keys of steps that copy files, by a key that names the source instead of its content.
    content_keys: Mutex<HashMap<Digest, Digest>>,
}

impl StepCache {
    /// Waits until no other stage or build executes the step with this key, so that equal steps run once.
    pub(crate) async fn lock(&self, key: Digest) -> OwnedMutexGuard<()> {
        let lock = {
            let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
            running.retain(|_, lock| lock.strong_count() > 0);
            let lock = running.get(&key).and_then(Weak::upgrade).unwrap_or_default();
            running.insert(key, Arc::downgrade(&lock));
            lock
        };
        lock.lock_owned().await
    }

    pub(crate) fn content_key(&self, source_key: Digest) -> Option<Digest> {
        self.content_keys.lock().unwrap_or_else(PoisonError::into_inner).get(&source_key).copied()
    }

    pub(crate) fn set_content_key(&self, source_key: Digest, key: Digest) {
        let mut keys = self.content_keys.lock().unwrap_or_else(PoisonError::into_inner);
        if keys.len() == CONTENT_KEYS_MAX {
            keys.clear();
        }
        keys.insert(source_key, key);
    }
}
