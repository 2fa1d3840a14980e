//! The optional entries that follow the files of a layer, in this order.

use engine_json::GitStatus;

use crate::{Entry, Tree};

/// The paths of the private files and directories of the whole archive, which spares nodes a search.
pub(crate) const PRIVATE_FILES: &str = "private-files";
/// One letter for each file of the layer, in the order of their paths.
pub(crate) const GIT_STATUS: &str = "git-status";
/// The letter of an entry of [`crate::Source::originals`], which has no status.
pub(crate) const ORIGINAL: u8 = b'o';
/// The [`engine_json::ProjectFile::origin`] of the whole archive.
pub(crate) const ORIGIN: &str = "origin";
pub(crate) const ORIGIN_BYTES_MAX: u64 = 64;

/// Nodes of format 6 accept no directory.
pub(crate) fn private_paths(tree: &Tree, is_format_6: bool) -> Vec<String> {
    let private = tree.iter().filter(|(_, entry)| match entry {
        Entry::File { private, .. } => private.is_some(),
        Entry::PrivateDirectory(_) => !is_format_6,
        Entry::Directory | Entry::Symlink(_) | Entry::Whiteout => false,
    });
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
