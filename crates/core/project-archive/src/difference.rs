//! The entries of a layer that turns a base into the present files.

use std::collections::BTreeMap;

use engine_json::{ProjectFile, ProjectFileKind};

use crate::list::ancestors;
use crate::{Entry, Tree};

/// What an entry takes on a node besides its content.
const ENTRY_BYTES: u64 = 4096;

/// Returns the approximate space that a file takes on a node.
pub(crate) fn stored_bytes(file: &ProjectFile) -> u64 {
    file.size + ENTRY_BYTES
}

/// Returns the entries of `tree`, listed in `files`, that differ from `base`, with their parents and the removals. Returns
/// `None` if that saves less than half: a new base then keeps the following edits small.
pub(crate) fn difference(base: &[ProjectFile], files: &[ProjectFile], tree: &Tree) -> Option<Tree> {
    let [old, new]: [BTreeMap<&str, &ProjectFile>; 2] =
        [base, files].map(|files| files.iter().map(|file| (file.path.as_str(), file)).collect());
    let is_unchanged = |file: &ProjectFile| {
        // The topmost layer gives its origin to all files.
        let unchanged = |old: &ProjectFile| ProjectFile { origin: file.origin.clone(), ..old.clone() };
        !file.path.is_empty() && old.get(file.path.as_str()).is_some_and(|old| unchanged(old) == *file)
    };
    let mut layer = Tree::new();
    for file in files.iter().filter(|file| !is_unchanged(file)) {
        layer.insert(file.path.clone(), tree.get(&file.path)?.clone());
    }
    for path in old.keys().filter(|path| !new.contains_key(*path)) {
        let parent = ancestors(path).next().and_then(|parent| new.get(parent));
        if parent.is_some_and(|parent| parent.kind == ProjectFileKind::Directory) {
            layer.insert((*path).to_owned(), Entry::Whiteout);
        }
    }
    let parents: Vec<String> = layer.keys().flat_map(|path| ancestors(path)).map(str::to_owned).collect();
    layer.extend(parents.into_iter().filter_map(|path| tree.get(&path).cloned().map(|entry| (path, entry))));

    let size_of = |path: &String| new.get(path.as_str()).copied().map_or(ENTRY_BYTES, stored_bytes);
    let layer_bytes: u64 = layer.keys().map(size_of).sum();
    let whole_bytes: u64 = files.iter().map(stored_bytes).sum();
    (layer_bytes <= whole_bytes / 2).then_some(layer)
}
