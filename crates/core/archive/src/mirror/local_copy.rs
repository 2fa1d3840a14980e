//! Applies changes to a directory that nothing else writes to.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use nix::fcntl::OFlag;
use nix::sys::stat::fstat;

use super::blocks::{self, BLOCK_BYTES};
use super::{Content, Destination, Progress};
use crate::extract::{Extractor, remove_all, sanitize_path, set_times};
use crate::platform::{self, Confinement};
use crate::{Entry, EntryKind, Error, Owner, Replace, Root, xattrs};

/// A copy on this host. Its files share their blocks with the originals if the file system supports that.
#[derive(Debug)]
pub struct LocalCopy(pub Root);

impl LocalCopy {
    /// Creates or updates anything but a regular file.
    pub(super) fn put_entry(&self, entry: &Entry) -> Result<(), Error> {
        let path = sanitize_path(&entry.path)?;
        if entry.kind != EntryKind::Directory {
            return self.create(entry, &path);
        }
        let directory = self.open_directory(&path).or_else(|_missing| {
            self.create(&Entry { mode: 0o700, xattrs: Vec::new(), ..entry.clone() }, &path)?;
            self.open_directory(&path)
        })?;
        self.set_metadata(entry, &File::from(directory), &path)
    }

    /// Gives a regular file its length, calls `write`, and sets the metadata.
    pub(super) fn put_file(
        &self,
        entry: &Entry,
        content: Content,
        write: impl FnOnce(&File, &Path) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let path = sanitize_path(&entry.path)?;
        if content == Content::Absent {
            self.create(&Entry { size: 0, mode: 0o600, xattrs: Vec::new(), ..entry.clone() }, &path)?;
        }
        let file = self.0.open_regular(&path, OFlag::O_RDWR, Confinement::Beneath)?;
        file.set_len(entry.size).map_err(Error::from_io("write", &path))?;
        write(&file, &path)?;
        self.set_metadata(entry, &file, &path)
    }

    fn create(&self, entry: &Entry, path: &Path) -> Result<(), Error> {
        self.change_parent(path, |_| self.extractor()?.extract(entry, path, &mut io::empty()))
    }

    /// Changes the directory that contains a path, and keeps its modification time.
    fn change_parent(
        &self,
        path: &Path,
        change: impl FnOnce(&OwnedFd) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let path = path.parent().unwrap_or(path);
        let parent = self.open_directory(path)?;
        let stat = fstat(&parent).map_err(Error::from_errno("look at", path))?;
        change(&parent)?;
        set_times(&parent, (stat.st_mtime, stat.st_mtime_nsec as u32))
            .map_err(Error::from_errno("set the times of", path))
    }

    fn set_metadata(&self, entry: &Entry, file: &File, path: &Path) -> Result<(), Error> {
        xattrs::clear(file, self.0.overlay).map_err(Error::from_io("remove the attributes of", path))?;
        self.extractor()?.set_metadata(entry, file, path)?;
        set_times(file, entry.mtime).map_err(Error::from_errno("set the times of", path))
    }

    fn open_directory(&self, path: &Path) -> Result<OwnedFd, Error> {
        platform::open(&self.0, path, OFlag::O_RDONLY | OFlag::O_DIRECTORY, Confinement::Beneath)
            .map_err(Error::from_errno("open", path))
    }

    fn extractor(&self) -> Result<Extractor<'_>, Error> {
        Extractor::new(&self.0, Path::new(""), Owner::FromArchive, Replace::Anything)
    }
}

impl Destination for LocalCopy {
    fn put(
        &mut self,
        entry: &Entry,
        file: Option<(&File, Content)>,
        progress: Progress<'_>,
    ) -> Result<(), Error> {
        let Some((source, content)) = file else { return self.put_entry(entry) };
        self.put_file(entry, content, |copy, path| {
            if rustix::fs::ioctl_ficlone(copy, source).is_ok() {
                return progress(entry.size).map_err(Error::Write);
            }
            let mut buffer = vec![0; blocks::length(0, entry.size)];
            let mut scratch = buffer.clone();
            let next = |offset| blocks::next_data(source, offset).min(blocks::next_data(copy, offset));
            let mut offset = next(0);
            while offset < entry.size {
                let block = &mut buffer[..blocks::length(offset, entry.size)];
                progress(block.len() as u64).map_err(Error::Write)?;
                blocks::read(source, offset, block).map_err(Error::from_io("read", path))?;
                blocks::patch(copy, offset, block, &mut scratch).map_err(Error::from_io("write", path))?;
                offset += BLOCK_BYTES;
                // A search in a long hole is slow, so the copy is searched only where the source has a hole.
                if blocks::next_data(source, offset) != offset {
                    offset = next(offset);
                }
            }
            Ok(())
        })
    }

    fn remove(&mut self, path: &[u8]) -> Result<(), Error> {
        let sanitized = sanitize_path(path)?;
        let name = sanitized.file_name().ok_or_else(|| Error::invalid_entry(path, "it has no name"))?;
        self.change_parent(&sanitized, |parent| {
            remove_all(parent, name, 0).map_err(Error::from_errno("remove", &sanitized))
        })
    }
}
