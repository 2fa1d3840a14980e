//! Copying trees between roots, and their disk usage.

use std::collections::{HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::sys::stat::FileStat;
use nix::unistd::{UnlinkatFlags, unlinkat};

use crate::entry::{Entry, EntryKind, is_directory};
use crate::extract::{Extractor, sanitize_path};
use crate::platform::Confinement;
use crate::reader::{TarReader, TrailingData};
use crate::root::DirectoryEntry;
use crate::unpack::{Owner, Replace};
use crate::walk::walk;
use crate::{Error, Root};

/// Options of [`Root::copy_to`].
pub struct CopyOptions<'a> {
    pub owner: Owner,
    pub replace: Replace,
    /// Returns the permissions of the copy of an entry.
    pub mode: &'a dyn Fn(&Entry) -> u32,
    /// Returns `true` for paths that are left out, relative to the source.
    pub is_excluded: &'a dyn Fn(&Path) -> bool,
}

impl Root {
    /// Copies a file, or the content of a directory, to a path in another root. Missing parent directories are created.
    /// A symbolic link at the end of `source` is copied itself. One at the path of a file is replaced, and its target
    /// stays. Blocks.
    pub fn copy_to(
        &self,
        source: &Path,
        target: &Root,
        target_path: &Path,
        options: &CopyOptions<'_>,
    ) -> Result<(), Error> {
        let top = self.locate(source)?;
        let is_tree = is_directory(&top.stat().map_err(Error::from_errno("look at", source))?);
        let target_path = if is_tree {
            target.canonicalize(target_path)?
        } else {
            target.canonicalize_parent(target_path)?
        };
        let base = if is_tree { &*target_path } else { target_path.parent().unwrap_or(&target_path) };
        let is_new = target.stat(base).is_err();
        target.create_directories(base, options.owner)?;
        let mut extractor = Extractor::new(target, base, options.owner, options.replace)?;
        let file_name = target_path.file_name().map(Path::new).unwrap_or(Path::new(""));
        self.visit_except(source, options.is_excluded, &mut |mut entry, file| {
            if is_tree && entry.path.is_empty() {
                // As in Docker, the destination gets neither the owner nor the permissions of the source.
                let top = Entry { mtime: entry.mtime, mode: 0o755, ..Entry::new(entry.kind, Vec::new()) };
                let top = Entry { mode: (options.mode)(&top), ..top };
                return if is_new { extractor.set_top_metadata(&top) } else { Ok(()) };
            }
            entry.mode = (options.mode)(&entry);
            let path = if is_tree { bytes_to_path(&entry.path) } else { file_name };
            match file {
                Some(mut file) => extractor.extract(&entry, path, &mut file),
                None => extractor.extract(&entry, path, &mut io::empty()),
            }
        })?;
        extractor.finish()
    }

    /// Like [`Root::copy_to`], from an uncompressed tar stream into a directory of this root. Blocks.
    pub fn copy_from_archive(
        &self,
        input: impl Read,
        path: &Path,
        options: &CopyOptions<'_>,
    ) -> Result<(), Error> {
        self.create_directories(path, options.owner)?;
        let mut extractor = Extractor::new(self, path, options.owner, options.replace)?;
        let mut reader = TarReader::new(io::BufReader::new(input));
        while let Some(mut entry) = reader.next().map_err(Error::Read)? {
            let path = sanitize_path(&entry.path)?;
            let is_top = path.as_os_str().is_empty() && entry.kind == EntryKind::Directory;
            if is_top || (options.is_excluded)(&path) {
                continue;
            }
            if entry.kind == EntryKind::HardLink && (options.is_excluded)(&sanitize_path(&entry.link)?) {
                return Err(Error::invalid_entry(&entry.path, "it is a hard link to an excluded file"));
            }
            entry.mode = (options.mode)(&entry);
            extractor.extract(&entry, &path, &mut reader)?;
        }
        match reader.finish(TrailingData::PaddingOnly) {
            // Only the padding may be missing.
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(Error::Read(error)),
            Ok(()) | Err(_) => extractor.finish(),
        }
    }

    /// Returns the metadata of a directory, following symbolic links.
    pub fn directory_entry(&self, path: &Path) -> Result<Entry, Error> {
        let stat = self.locate(&path.join("."))?.stat().map_err(Error::from_errno("look at", path))?;
        Ok(Entry::from_stat(EntryKind::Directory, Vec::new(), &stat))
    }

    /// Gives a directory the permissions and the time of an entry.
    pub fn set_directory_metadata(&self, path: &Path, entry: &Entry, owner: Owner) -> Result<(), Error> {
        let mut extractor = Extractor::new(self, path, owner, Replace::SameKind)?;
        extractor.set_top_metadata(entry)?;
        extractor.finish()
    }

    /// Removes the first component of a path that is a symbolic link or a file, so that only directories are left.
    pub fn remove_non_directory(&self, path: &Path) -> Result<(), Error> {
        let mut current = PathBuf::new();
        for name in path {
            current.push(name);
            let entry = self.locate(&current)?;
            match entry.stat() {
                Ok(stat) if is_directory(&stat) => {}
                Err(Errno::ENOENT) => break,
                Ok(_) | Err(_) => {
                    let removed = unlinkat(&entry.parent, &*entry.name, UnlinkatFlags::NoRemoveDir);
                    return removed.map_err(Error::from_errno("replace", &current));
                }
            }
        }
        Ok(())
    }

    /// Resolves the symbolic links of a path except for its last name, which is not followed.
    fn canonicalize_parent(&self, path: &Path) -> Result<PathBuf, Error> {
        let parent = self.canonicalize(path.parent().unwrap_or(Path::new("/")))?;
        Ok(path.file_name().map_or(parent.clone(), |name| parent.join(name)))
    }

    /// Writes a new file, which replaces an existing one or a symbolic link. Missing parent directories are created.
    pub fn write_file(&self, path: &Path, content: &[u8], mode: u32, owner: Owner) -> Result<(), Error> {
        let path = self.canonicalize_parent(path)?;
        let relative = path.strip_prefix("/").unwrap_or(&path);
        let mtime = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let entry = Entry {
            size: content.len() as u64,
            mode,
            mtime: (i64::try_from(mtime.as_secs()).unwrap_or(0), mtime.subsec_nanos()),
            ..Entry::new(EntryKind::File, relative.as_os_str().as_bytes().to_vec())
        };
        let mut extractor = Extractor::new(self, Path::new(""), owner, Replace::SameKind)?;
        extractor.extract(&entry, relative, &mut &*content)?;
        extractor.finish()
    }

    /// Creates a directory and its missing parents.
    pub fn create_directories(&self, path: &Path, owner: Owner) -> Result<(), Error> {
        let path = self.canonicalize(path)?;
        let relative = path.strip_prefix("/").unwrap_or(&path);
        Extractor::new(self, Path::new(""), owner, Replace::SameKind)?.ensure_directory(relative)?;
        Ok(())
    }

    /// Calls `visit` for each file of a tree, a directory before its entries and those sorted by name. Regular files are
    /// passed open. Paths are relative to the top, whose own is empty. Blocks.
    pub fn visit(
        &self,
        path: &Path,
        visit: &mut dyn FnMut(Entry, Option<File>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.visit_except(&self.canonicalize(path)?, &|_| false, visit)
    }

    /// Like [`Root::visit`], without some paths below the top. A top that is a symbolic link is not followed.
    pub fn visit_except(
        &self,
        path: &Path,
        is_excluded: &dyn Fn(&Path) -> bool,
        visit: &mut dyn FnMut(Entry, Option<File>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        // If the first name of a file is excluded, the next one takes its place.
        let mut first_names: HashMap<Vec<u8>, Vec<u8>> = HashMap::new();
        walk(&self.locate(path)?, path, true, &mut |visited| {
            if !visited.path.is_empty() && is_excluded(bytes_to_path(visited.path)) {
                return Ok(());
            }
            let Some((entry, file)) = visited.read_entry()? else { return Ok(()) };
            if entry.kind != EntryKind::HardLink || !is_excluded(bytes_to_path(&entry.link)) {
                return visit(entry, file);
            }
            if let Some(first) = first_names.get(&entry.link) {
                return visit(Entry { link: first.clone(), ..entry }, None);
            }
            first_names.insert(entry.link, entry.path);
            self.visit_except(&path.join(bytes_to_path(visited.path)), &|_| false, &mut |entry, file| {
                visit(Entry { path: visited.path.to_vec(), ..entry }, file)
            })
        })
    }

    /// Returns the sorted names in a directory.
    pub fn names(&self, path: &Path) -> Result<Vec<OsString>, Error> {
        let directory = self.open_directory(path)?;
        crate::walk::list_names(&directory).map_err(Error::from_errno("list", path))
    }

    /// Opens a regular file for reading, following symbolic links.
    pub fn open_file(&self, path: &Path) -> Result<File, Error> {
        self.open_regular(path, OFlag::O_RDONLY, Confinement::InRoot)
    }

    /// Copies the content of the directory at `path` into another root, which also gets the directory's owner, mode and
    /// times. Blocks.
    pub fn copy(&self, path: &Path, target: &Root) -> Result<(), Error> {
        let root = DirectoryEntry { parent: self.open_directory(path)?, name: ".".into() };
        let mut extractor = Extractor::new(target, Path::new(""), Owner::FromArchive, Replace::Anything)?;
        walk(&root, path, true, &mut |visited| {
            let Some((entry, file)) = visited.read_entry()? else { return Ok(()) };
            match file {
                _ if entry.path.is_empty() => extractor.set_top_metadata(&entry),
                Some(mut file) => extractor.extract(&entry, bytes_to_path(&entry.path), &mut file),
                None => {
                    extractor.extract(&entry, bytes_to_path(&entry.path), &mut io::empty() as &mut dyn Read)
                }
            }
        })?;
        extractor.finish()
    }

    /// Returns the size of all files at a path. Files with several hard links count once. Blocks.
    pub fn size_bytes(&self, path: &Path) -> Result<u64, Error> {
        self.sum_files(path, |stat| u64::try_from(stat.st_size).unwrap_or(0))
    }

    /// Like [`Root::size_bytes`], but returns the space that the files occupy, which is less for sparse ones.
    pub fn allocated_bytes(&self, path: &Path) -> Result<u64, Error> {
        const BLOCK_BYTES: u64 = 512;
        self.sum_files(path, |stat| u64::try_from(stat.st_blocks).unwrap_or(0) * BLOCK_BYTES)
    }

    fn sum_files(&self, path: &Path, measure: fn(&FileStat) -> u64) -> Result<u64, Error> {
        let (mut counted, mut bytes) = (HashSet::new(), 0);
        walk(&self.locate(path)?, path, true, &mut |visited| {
            let is_first =
                visited.stat.st_nlink < 2 || counted.insert((visited.stat.st_dev, visited.stat.st_ino));
            if !is_directory(visited.stat) && is_first {
                bytes += measure(visited.stat);
            }
            Ok(())
        })?;
        Ok(bytes)
    }

    /// Returns `true` if the directory at a path has no entries.
    pub fn is_empty(&self, path: &Path) -> Result<bool, Error> {
        Ok(self.names(path)?.is_empty())
    }
}

fn bytes_to_path(path: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(path))
}
