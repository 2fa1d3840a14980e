//! The results of recent lookups of the `VOLUME` paths of remote images. Registries limit requests.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use engine_json::RegistryAuth;
use image_reference::Reference;

const ENTRIES_MAX: usize = 256;
const ENTRY_BYTES_MAX: usize = 4096;
const FAILURE_LIFETIME: Duration = Duration::from_secs(30);

/// Paths are shared by all who name the digest. A failure applies only to the same credentials.
#[derive(Default)]
pub struct ImageVolumeCache {
    /// By image reference, oldest first.
    entries: Mutex<VecDeque<(String, Lookup)>>,
    hasher: RandomState,
}

enum Lookup {
    Found(Vec<String>),
    Failed { auth_hash: u64, expiry: Instant },
}

impl ImageVolumeCache {
    /// Returns the cached result, or else that of `lookup`.
    pub(super) async fn get_or_look_up(
        &self,
        image: &str,
        auth: &RegistryAuth,
        now: Instant,
        lookup: impl Future<Output = Option<Vec<String>>>,
    ) -> Option<Vec<String>> {
        let reference = image.parse::<Reference>().ok()?;
        let auth_hash =
            self.hasher.hash_one([&auth.username, &auth.password, &auth.identitytoken, &auth.registrytoken]);
        if let Some(cached) = self.get(image, auth_hash, now) {
            return cached;
        }
        let result = lookup.await;
        let path_bytes: usize = result.iter().flatten().map(String::len).sum();
        let entry = match &result {
            // A tag may have another image at any time.
            Some(paths) => reference.digest().map(|_| Lookup::Found(paths.clone())),
            None => Some(Lookup::Failed { auth_hash, expiry: now + FAILURE_LIFETIME }),
        };
        if let Some(entry) = entry.filter(|_| image.len() + path_bytes <= ENTRY_BYTES_MAX) {
            let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
            if entries.len() == ENTRIES_MAX {
                entries.pop_front();
            }
            entries.push_back((image.to_owned(), entry));
        }
        result
    }

    fn get(&self, image: &str, own_hash: u64, now: Instant) -> Option<Option<Vec<String>>> {
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.iter().rev().filter(|(name, _)| name == image).find_map(|(_, lookup)| match lookup {
            Lookup::Found(paths) => Some(Some(paths.clone())),
            Lookup::Failed { auth_hash, expiry } => (*auth_hash == own_hash && now < *expiry).then_some(None),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn digests_and_recent_failures_are_cached_up_to_a_limit() {
        let (cache, start) = (ImageVolumeCache::default(), Instant::now());
        let pinned = format!("db@sha256:{}", "a".repeat(64));
        for (image, user, seconds, succeeds, expected) in [
            ("db", "a", 0, true, true),
            ("db", "b", 0, false, false),
            ("db", "b", 29, true, false),
            ("db", "a", 29, true, true),
            ("db", "b", 30, true, true),
            (pinned.as_str(), "a", 30, true, true),
            (pinned.as_str(), "b", 999, false, true),
        ] {
            let auth = RegistryAuth { username: user.into(), ..RegistryAuth::default() };
            let now = start + Duration::from_secs(seconds);
            let found = cache.get_or_look_up(image, &auth, now, ready(succeeds.then(Vec::new))).await;
            assert_eq!(found.is_some(), expected, "{image} {user} {seconds}");
        }
        for tag in 0..ENTRIES_MAX {
            cache.get_or_look_up(&format!("db:{tag}"), &RegistryAuth::default(), start, ready(None)).await;
        }
        assert_eq!(cache.entries.lock().unwrap().len(), ENTRIES_MAX);
    }
}
