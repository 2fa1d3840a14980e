//! Preparing a changed version of a tree beside it, which then takes its place.

use std::ffi::OsStr;
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag};
use nix::unistd::{linkat, syncfs};

use crate::extract::Extractor;
use crate::root::DirectoryEntry;
use crate::unpack::{Owner, Replace};
use crate::walk::{VisitedFile, walk};
use crate::{Error, Root};

/// The number of files that are synced one by one. For more, syncing the file system is faster, although it also waits
/// for the writes of other programs.
const SYNCED_FILES_MAX: usize = 256;

impl Root {
    /// Recreates the directories of this tree in an empty root, with hard links to all other files. Unpacking an archive
    /// there leaves this tree unchanged, because it replaces files instead of writing to them.
    ///
    /// Fails if the tree contains a mount point, or the target is on another file system. Blocks.
    pub fn link_into(&self, target: &Root) -> Result<(), Error> {
        let mut extractor = Extractor::new(target, Path::new(""), Owner::FromArchive, Replace::Anything)?;
        self.walk_all(&mut |visited| {
            let path = Path::new(OsStr::from_bytes(visited.path));
            let to_error = Error::from_errno("link", path);
            if visited.is_mount {
                return Err(to_error(Errno::EXDEV));
            }
            if visited.directory.is_none() {
                let parent = extractor.ensure_directory(path.parent().unwrap_or(Path::new("")))?;
                return linkat(visited.parent, visited.name, &*parent, visited.name, AtFlags::empty())
                    .map_err(to_error);
            }
            match visited.read_entry_with(self.overlay)? {
                None => Ok(()),
                Some((entry, _)) if visited.path.is_empty() => extractor.set_top_metadata(&entry),
                Some((entry, _)) => extractor.extract(&entry, path, &mut io::empty()),
            }
        })?;
        extractor.finish()
    }

    /// Returns a hash of the paths and inodes of the tree, which changes when a file is added, removed or replaced. It
    /// is valid within this process. Blocks.
    pub fn structure_hash(&self) -> Result<u64, Error> {
        let mut hasher = DefaultHasher::new();
        self.walk_all(&mut |visited| {
            (visited.path, visited.stat.st_dev, visited.stat.st_ino).hash(&mut hasher);
            Ok(())
        })?;
        Ok(hasher.finish())
    }

    /// Writes the tree to disk, so that it survives a power failure. Blocks.
    pub fn sync(&self) -> Result<(), Error> {
        let mut count = 0;
        self.walk_all(&mut |visited| {
            count += 1;
            if count > SYNCED_FILES_MAX {
                return Ok(());
            }
            let file = visited.read_entry()?.and_then(|(_, file)| file);
            let synced = visited.directory.or(file.as_ref()).map_or(Ok(()), File::sync_all);
            synced.map_err(Error::from_io("sync", Path::new(OsStr::from_bytes(visited.path))))
        })?;
        if count <= SYNCED_FILES_MAX {
            return Ok(());
        }
        let top = self.resolve(Path::new("/"), OFlag::O_RDONLY | OFlag::O_DIRECTORY);
        top.and_then(syncfs).map_err(Error::from_errno("sync", Path::new("/")))
    }

    fn walk_all(&self, visit: &mut dyn FnMut(&VisitedFile<'_>) -> Result<(), Error>) -> Result<(), Error> {
        let path = Path::new("/");
        walk(&DirectoryEntry { parent: self.open_directory(path)?, name: ".".into() }, path, false, visit)
    }
}
