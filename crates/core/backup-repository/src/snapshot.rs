//! Snapshots, and the parameters of operations on them.

use std::collections::BTreeSet;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    pub id: String,
    pub time: SystemTime,
    pub tags: BTreeSet<String>,
    /// The size of its files.
    pub size_bytes: u64,
    /// What it added to the repository, after compression.
    pub added_bytes: u64,
}

/// The start of the tag that has the size of the holes in sparse files. restic's format has no field for it.
pub(crate) const HOLES_TAG: &str = "hole-bytes=";

impl Snapshot {
    /// Returns the space that a restore needs.
    pub fn allocated_bytes(&self) -> u64 {
        let holes = self.tags.iter().find_map(|tag| tag.strip_prefix(HOLES_TAG)?.parse().ok());
        self.size_bytes.saturating_sub(holes.unwrap_or(0))
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SaveOptions {
    pub tags: BTreeSet<String>,
    /// The time of the snapshot; by default the current one.
    pub time: Option<SystemTime>,
    /// An earlier snapshot of the directory. Files whose inode, size and times equal those in it are not read again.
    pub parent: Option<String>,
    /// A file from elsewhere that the saved directory gets, with its name there.
    pub extra_file: Option<(String, std::path::PathBuf)>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    pub done_bytes: u64,
    pub total_bytes: Option<u64>,
}

/// The snapshots of a repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotListing {
    /// Oldest first.
    pub readable: Vec<Snapshot>,
    /// The ids of the damaged files, also of those that a repair has moved.
    pub unreadable: Vec<String>,
}

/// The damage that shows without reading the content of files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inspection {
    /// The index is unreadable, or names lost packs, to which new snapshots would refer.
    pub has_wrong_index: bool,
    /// Those of the given snapshots that are absent, or lack data.
    pub incomplete: BTreeSet<String>,
}

/// One of `count` parts of the packs. Any `count` consecutive indexes cover all packs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subset {
    pub index: u32,
    pub count: u32,
}

impl Subset {
    pub const ALL: Self = Self { index: 0, count: 1 };
}
