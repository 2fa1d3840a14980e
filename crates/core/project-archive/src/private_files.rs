//! An optional entry after the files of an archive, with the paths of those that only their owner could read.
//!
//! Their modes in the archive stay public, because only the node knows whether a container could read them otherwise.

use std::path::Path;
use std::{fs, io};

use crate::{Entry, Tree};

pub(crate) const NAME: &str = "private-files";
/// More private files result from a umask rather than from a choice, and none is marked then.
pub(crate) const COUNT_MAX: usize = 100;

/// Returns the paths of the private files of the archive that is unpacked in a directory. Blocks.
pub fn read_private_files(layer: &Path) -> io::Result<Vec<String>> {
    match fs::read_to_string(layer.join(NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        text => Ok(decode(&text?).map(str::to_owned).collect()),
    }
}

/// Returns `None` if no file is marked.
pub(crate) fn encode(tree: &Tree) -> Option<String> {
    let private = tree.iter().filter(|(_, entry)| matches!(entry, Entry::File { is_private: true, .. }));
    let paths: Vec<String> = private.map(|(path, _)| format!("{path}\0")).collect();
    (1..=COUNT_MAX).contains(&paths.len()).then(|| paths.concat())
}

pub(crate) fn decode(text: &str) -> impl Iterator<Item = &str> {
    text.split_terminator('\0')
}
