//! The ids of the volumes that were removed last, in the file `.removed`: one per line, the oldest first.

use std::path::{Path, PathBuf};
use std::{fs, io};

use file_system::atomic::SyncMode;
use model::VolumeId;

use crate::Error;

const FILE: &str = ".removed";
const COUNT_MAX: usize = 256;

/// The ids of removed volumes.
#[derive(Debug)]
pub(crate) struct Tombstones {
    path: PathBuf,
    ids: Vec<VolumeId>,
}

impl Tombstones {
    /// Reads the file. Without it, removed volumes count as lost, which is the safe assumption.
    pub(crate) fn read(root: &Path) -> Tombstones {
        let path = root.join(FILE);
        let text = fs::read_to_string(&path).unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "failed to read the ids of removed volumes");
            }
            String::new()
        });
        let mut tombstones = Tombstones { path, ids: Vec::new() };
        text.lines().filter_map(|line| line.parse().ok()).for_each(|id| tombstones.insert(id));
        tombstones
    }

    pub(crate) fn ids(&self) -> &[VolumeId] {
        &self.ids
    }

    pub(crate) fn insert(&mut self, id: VolumeId) {
        self.remove(id);
        self.ids.push(id);
        if self.ids.len() > COUNT_MAX {
            self.ids.remove(0);
        }
    }

    /// Removes an id, and returns `true` if it was present.
    pub(crate) fn remove(&mut self, id: VolumeId) -> bool {
        let position = self.ids.iter().position(|other| *other == id);
        position.map(|position| self.ids.remove(position)).is_some()
    }

    pub(crate) fn write(&self) -> Result<(), Error> {
        let text: String = self.ids.iter().map(|id| format!("{id}\n")).collect();
        file_system::atomic::replace(&self.path, text.as_bytes(), 0o666, SyncMode::FileAndDirectory)
            .map_err(|error| Error::file("write", &self.path)(error.source))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_ids_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let mut tombstones = Tombstones::read(dir.path());

        (0..300).for_each(|bits| tombstones.insert(VolumeId::from_bits(bits)));
        tombstones.write().unwrap();

        let expected: Vec<_> = (44..300).map(VolumeId::from_bits).collect();
        assert_eq!(Tombstones::read(dir.path()).ids(), expected);
    }
}
