//! When the manifests of a host without a cluster were pushed and replaced.
//!
//! This has a file of its own, since earlier releases refuse unknown fields beside the tags. A manifest without an entry
//! counts as pushed by its digest long ago.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};

use image_reference::{Digest, RepositoryName};
use serde::{Deserialize, Serialize};

use crate::retention::ManifestState;
use crate::tags::ManifestRecord;

pub(crate) const FILE: &str = "history.json";

/// The history of the manifests of a repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct History(BTreeMap<Digest, Entry>);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    created_ns: u64,
    changed_ns: u64,
    is_replaced: bool,
}

/// Reads the file. One that cannot be read is as good as none.
pub(crate) fn read(path: &Path) -> BTreeMap<RepositoryName, History> {
    serde_json::from_slice(&std::fs::read(path).unwrap_or_default()).unwrap_or_default()
}

impl History {
    pub(crate) fn record_creation(&mut self, digest: Digest, now: SystemTime) {
        self.change(digest, now).created_ns = nanoseconds(now);
    }

    pub(crate) fn record_push(&mut self, digest: Digest, now: SystemTime) {
        self.change(digest, now).is_replaced = false;
    }

    pub(crate) fn record_push_of_index(&mut self, child: Digest, now: SystemTime) {
        self.change(child, now);
    }

    pub(crate) fn record_lost_tag(&mut self, digest: Digest, now: SystemTime) {
        self.change(digest, now).is_replaced = true;
    }

    pub(crate) fn retain(&mut self, manifests: &BTreeMap<Digest, ManifestRecord>) {
        self.0.retain(|digest, _| manifests.contains_key(digest));
    }

    /// Returns the state of a manifest as if it had no tag.
    pub(crate) fn state(&self, digest: Digest, record: ManifestRecord) -> ManifestState {
        let Entry { created_ns, changed_ns, is_replaced } = self.0.get(&digest).copied().unwrap_or_default();
        let [created_at, changed_at] =
            [created_ns, changed_ns].map(|ns| SystemTime::UNIX_EPOCH + Duration::from_nanos(ns));
        ManifestState { record, is_tagged: false, is_replaced, created_at, changed_at }
    }

    fn change(&mut self, digest: Digest, now: SystemTime) -> &mut Entry {
        let entry = self.0.entry(digest).or_default();
        entry.changed_ns = nanoseconds(now);
        entry
    }
}

fn nanoseconds(time: SystemTime) -> u64 {
    let elapsed = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX)
}
