//! Finds lost data without reading the content of files.

use std::collections::{BTreeMap, BTreeSet};

use rustic_core::repofile::{IndexFile, IndexId};
use rustic_core::{FileType, Id, IndexedFullStatus, Repository, TreeId};

use super::backend::CONFIG;
use super::map_concurrently;
use super::repository::{OpenRepository, parse_id};
use crate::{Error, ErrorKind, Inspection};

pub fn run(repository: &OpenRepository, snapshots: &BTreeSet<String>) -> Result<Inspection, Error> {
    repository.backend.retry_if_pruned(|| run_once(repository, snapshots))
}

fn run_once(repository: &OpenRepository, snapshots: &BTreeSet<String>) -> Result<Inspection, Error> {
    let packs = Packs::compare(repository)?;
    let has_wrong_index = packs.has_unreadable_index || !packs.lost.is_empty();
    let is_suspect = has_wrong_index || packs.has_unindexed || is_repaired(repository)?;
    let mut trees = if is_suspect { Trees::load(repository, packs.lost) } else { None };
    let listed = BTreeMap::from_iter(repository.backend.files(FileType::Snapshot)?);
    let mut incomplete = BTreeSet::new();
    for snapshot in snapshots {
        let id = parse_id(snapshot)?;
        let is_complete = match &mut trees {
            None => listed.contains_key(&id),
            Some(trees) => match repository.snapshot(id) {
                Err(error) if matches!(error.kind, ErrorKind::NotFound | ErrorKind::Damaged) => false,
                file => trees.is_complete(file?.tree),
            },
        };
        if !is_complete {
            incomplete.insert(snapshot.clone());
        }
    }
    Ok(Inspection { has_wrong_index, incomplete })
}

pub fn is_repaired(repository: &OpenRepository) -> Result<bool, Error> {
    repository.quarantine_storage()?.has(CONFIG)
}

/// The differences between the index and the listing of packs.
struct Packs {
    /// Those that are absent, or have another size.
    lost: BTreeSet<Id>,
    /// A backup is unfinished, or a file of the index is lost.
    has_unindexed: bool,
    has_unreadable_index: bool,
}

impl Packs {
    fn compare(repository: &OpenRepository) -> Result<Self, Error> {
        // In this order, since a concurrent backup writes its packs before their index.
        let files = repository.backend.files(FileType::Index)?;
        let sizes = BTreeMap::from_iter(repository.backend.files(FileType::Pack)?);
        let contents = map_concurrently(&files, |(id, _)| {
            let file = repository.rustic.get_file::<IndexFile>(&IndexId::from(*id)).ok()?;
            let used = Vec::from_iter(file.packs.iter().map(|pack| (pack.id.into_inner(), pack.pack_size())));
            Some((used, Vec::from_iter(file.packs_to_delete.iter().map(|pack| pack.id.into_inner()))))
        });
        let (mut lost, mut indexed, mut has_unreadable_index) =
            (BTreeSet::<Id>::new(), BTreeSet::<Id>::new(), false);
        for content in contents {
            let Some((used, unused)) = content else {
                has_unreadable_index = true;
                continue;
            };
            lost.extend(used.iter().filter(|(id, size)| sizes.get(id) != Some(size)).map(|(id, _)| *id));
            indexed.extend(used.iter().map(|(id, _)| *id).chain(unused));
        }
        Ok(Self { lost, has_unindexed: sizes.keys().any(|id| !indexed.contains(id)), has_unreadable_index })
    }
}

/// Decides whether the repository has all blobs below a tree.
pub struct Trees {
    indexed: Repository<IndexedFullStatus>,
    lost_packs: BTreeSet<Id>,
    results: BTreeMap<Id, bool>,
}

impl Trees {
    /// Returns `None` if the index cannot be read, which alone loses no data.
    pub fn load(repository: &OpenRepository, lost_packs: BTreeSet<Id>) -> Option<Self> {
        let indexed = repository.reopen().ok()?.to_indexed().ok()?;
        Some(Self { indexed, lost_packs, results: BTreeMap::new() })
    }

    pub fn is_complete(&mut self, id: TreeId) -> bool {
        if let Some(result) = self.results.get(&id.into_inner()) {
            return *result;
        }
        let Ok(tree) = self.indexed.get_tree(&id) else { return false };
        let has_content = tree.nodes.iter().flat_map(|node| node.content.iter().flatten()).all(|blob| {
            self.indexed
                .get_index_entry(blob)
                .is_ok_and(|entry| !self.lost_packs.contains(&entry.pack.into_inner()))
        });
        let result = has_content
            && tree.nodes.iter().filter_map(|node| node.subtree).all(|below| self.is_complete(below));
        self.results.insert(id.into_inner(), result);
        result
    }
}
