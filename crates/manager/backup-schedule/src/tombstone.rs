//! Tombstones, which distinguish the snapshots that Drover has removed from lost ones.
//!
//! A target cannot refuse the late manifest of a former leader. So each removal of snapshots is recorded first, and
//! [`Tombstones::apply`] decides what is listed, in whichever order manifests and tombstones were written.
//!
//! A tombstone is a snapshot of the cluster's repository. Its entries are tags, so that one listing of snapshots has them.

use std::collections::{BTreeMap, BTreeSet};

use backup_repository::{Repository, SaveOptions, Snapshot};

use crate::{Backups, Content, Error, Manifest};

pub(crate) const TOMBSTONE_FILE: &str = "tombstone.txt";

/// The reason for the removal of a snapshot.
#[derive(Clone, Copy)]
pub(crate) enum Reason {
    /// The retention has found no backup that needs it.
    Unused,
    /// A user removes the backups of its volume.
    Requested,
}

impl Reason {
    fn tag(self, snapshot: &str) -> String {
        match self {
            Self::Unused => format!("unused:{snapshot}"),
            Self::Requested => format!("requested:{snapshot}"),
        }
    }
}

/// The tombstones of a target.
pub struct Tombstones {
    /// The snapshot of a tombstone with each tag.
    by_tag: BTreeMap<String, String>,
}

impl Tombstones {
    /// Finds the tombstones among the snapshots of the cluster's repository.
    pub fn new<'a>(snapshots: impl IntoIterator<Item = &'a Snapshot>) -> Self {
        let mut by_tag = BTreeMap::new();
        for snapshot in snapshots.into_iter().filter(|it| it.tags.contains(TOMBSTONE_FILE)) {
            by_tag.extend(snapshot.tags.iter().map(|tag| (tag.clone(), snapshot.id.clone())));
        }
        Self { by_tag }
    }

    /// Returns the backup that is listed for a stored manifest, if any. It names no snapshot that has a tombstone.
    pub fn apply(&self, stored: &Manifest) -> Option<Manifest> {
        let mut manifest = stored.clone();
        if let Content::Volumes(volumes) = &mut manifest.content {
            volumes.retain(|it| self.find(Reason::Requested, &it.snapshot).is_none());
        }
        let is_complete = manifest.snapshots().iter().all(|(_, id)| self.find(Reason::Unused, id).is_none());
        (is_complete && !manifest.subjects().is_empty()).then_some(manifest)
    }

    /// Returns the snapshots of the tombstones that have to stay as long as a manifest is stored.
    pub(crate) fn needed_by(&self, stored: &Manifest) -> BTreeSet<String> {
        let mut needed = BTreeSet::new();
        for (_, id) in stored.snapshots() {
            needed.extend(self.find(Reason::Requested, id).or(self.find(Reason::Unused, id)).cloned());
        }
        needed
    }

    fn find(&self, reason: Reason, snapshot: &str) -> Option<&String> {
        self.by_tag.get(&reason.tag(snapshot))
    }
}

impl Backups {
    /// Records that snapshots are about to be removed, also on a full target.
    pub(crate) async fn write_tombstone(
        &self,
        cluster: &Repository,
        reason: Reason,
        snapshots: &[String],
    ) -> Result<(), Error> {
        if snapshots.is_empty() {
            return Ok(());
        }
        let mut tags: Vec<String> = snapshots.iter().map(|id| reason.tag(id)).collect();
        let content = tags.join("\n").into_bytes();
        tags.push(TOMBSTONE_FILE.to_owned());
        let options = SaveOptions { tags: BTreeSet::from_iter(tags), ..SaveOptions::default() };
        let _shared = self.cluster_lock.read().await;
        self.storage.save_in_reserve(cluster, TOMBSTONE_FILE, content, options).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{manifest, tombstone};

    #[test]
    fn only_tombstones_take_volumes_and_backups_off_the_list() {
        let stored = manifest("a 03-01T00 r/1 s/2");

        for (tags, listed) in [
            ("unused:3 requested:4", Some("r/1 s/2")),
            ("unused:1", None),
            ("requested:1", Some("s/2")),
            ("requested:1 unused:1", Some("s/2")),
            ("requested:1 unused:2", None),
            ("requested:1 requested:2", None),
        ] {
            let tombstones = Tombstones::new([&tombstone("t", "03-02T00", tags)]);

            let expected = listed.map(|volumes| manifest(&format!("a 03-01T00 {volumes}")));
            assert_eq!(tombstones.apply(&stored), expected, "{tags}");
            assert_eq!(
                tombstones.needed_by(&stored).is_empty(),
                expected.as_ref() == Some(&stored),
                "{tags}"
            );
        }
    }
}
