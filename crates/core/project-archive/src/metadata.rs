//! The optional entries that follow the files of a layer, in this order.

use engine_json::GitStatus;

use crate::{Entry, Tree};

/// The paths of the private files of the whole archive, which spares nodes a search.
pub(crate) const PRIVATE_FILES: &str = "private-files";
/// One letter for each file of the layer, in the order of their paths.
pub(crate) const GIT_STATUS: &str = "git-status";
/// The [`engine_json::ProjectFile::origin`] of the whole archive.
pub(crate) const ORIGIN: &str = "origin";
pub(crate) const ORIGIN_BYTES_MAX: u64 = 64;

pub(crate) fn private_paths(tree: &Tree) -> Vec<String> {
    let private = tree.iter().filter(|(_, entry)| matches!(entry, Entry::File { private: Some(_), .. }));
    private.map(|(path, _)| format!("{path}\0")).collect()
}

pub(crate) fn encode_status(status: GitStatus) -> u8 {
    match status {
        GitStatus::Tracked => b't',
        GitStatus::Untracked => b'u',
        GitStatus::Ignored => b'i',
    }
}

pub(crate) fn decode_status(letter: u8) -> Option<GitStatus> {
    [GitStatus::Tracked, GitStatus::Untracked, GitStatus::Ignored]
        .into_iter()
        .find(|it| encode_status(*it) == letter)
}
