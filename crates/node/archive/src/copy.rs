//! Copying trees between roots, and their disk usage.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use nix::fcntl::{OFlag, ResolveFlag};
use nix::sys::stat::SFlag;

use crate::entry::{Entry, EntryKind, file_type, is_directory};
use crate::extract::Extractor;
use crate::root::DirectoryEntry;
use crate::unpack::{Owner, Replace};
use crate::walk::walk;
use crate::{Error, Root, xattrs};

/// Options of [`Root::copy_to`].
pub struct CopyOptions<'a> {
    pub owner: Owner,
    /// The permissions of all copied files and directories; `None` keeps those of the source.
    pub mode: Option<u32>,
    /// Returns `true` for paths that are left out, relative to the source.
    pub is_excluded: &'a dyn Fn(&Path) -> bool,
}

impl Root {
    /// Copies a file, or the content of a directory, to a path in another root. Missing parent directories are created.
    /// A directory cannot replace a file, nor a file a directory. A symbolic link at the path of a file is replaced,
    /// and its target stays. Blocks.
    pub fn copy_to(
        &self,
        source: &Path,
        target: &Root,
        target_path: &Path,
        options: &CopyOptions<'_>,
    ) -> Result<(), Error> {
        let source = self.canonicalize(source)?;
        let top = self.locate(&source)?;
        let is_tree = is_directory(&top.stat().map_err(Error::from_errno("look at", &source))?);
        let target_path = if is_tree {
            target.canonicalize(target_path)?
        } else {
            target.canonicalize_parent(target_path)?
        };
        let base = if is_tree { &*target_path } else { target_path.parent().unwrap_or(&target_path) };
        target.create_directories(base, options.owner)?;
        let mut extractor = Extractor::new(target, base, options.owner, Replace::SameKind)?;
        let file_name = target_path.file_name().map(Path::new).unwrap_or(Path::new(""));
        walk(&top, &source, true, &mut |visited| {
            let path = bytes_to_path(visited.path);
            if (is_tree && visited.path.is_empty()) || (options.is_excluded)(path) {
                return Ok(());
            }
            let Some((mut entry, mut file)) = visited.read_entry()? else { return Ok(()) };
            let is_file = file_type(visited.stat) == SFlag::S_IFREG;
            if entry.kind == EntryKind::HardLink
                && is_file
                && (options.is_excluded)(bytes_to_path(&entry.link))
            {
                // Its first name was left out, so that there is nothing to link to.
                let opened = self.open_file(&source.join(path))?;
                entry = Entry::from_stat(EntryKind::File, entry.path, visited.stat);
                entry.xattrs = xattrs::read(&opened, self.overlay)
                    .map_err(Error::from_io("read the attributes of", path))?;
                file = Some(opened);
            }
            if entry.kind != EntryKind::Symlink {
                entry.mode = options.mode.unwrap_or(entry.mode);
            }
            let path = if is_tree { path } else { file_name };
            match file {
                Some(mut file) => extractor.extract(&entry, path, &mut file),
                None => extractor.extract(&entry, path, &mut io::empty() as &mut dyn Read),
            }
        })?;
        extractor.finish()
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
        let mtime = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let entry = Entry {
            size: content.len() as u64,
            mode,
            mtime: (i64::try_from(mtime).unwrap_or(0), 0),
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
        let path = self.canonicalize(path)?;
        walk(&self.locate(&path)?, &path, true, &mut |visited| match visited.read_entry()? {
            Some((entry, file)) => visit(entry, file),
            None => Ok(()),
        })
    }

    /// Returns the sorted names in a directory.
    pub fn names(&self, path: &Path) -> Result<Vec<OsString>, Error> {
        let directory = self.open_directory(path)?;
        crate::walk::list_names(&directory).map_err(Error::from_errno("list", path))
    }

    /// Opens a regular file for reading, following symbolic links.
    pub fn open_file(&self, path: &Path) -> Result<File, Error> {
        self.open_regular(path, OFlag::O_RDONLY, ResolveFlag::empty())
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
        let (mut counted, mut bytes) = (HashSet::new(), 0);
        walk(&self.locate(path)?, path, true, &mut |visited| {
            let is_first =
                visited.stat.st_nlink < 2 || counted.insert((visited.stat.st_dev, visited.stat.st_ino));
            if !is_directory(visited.stat) && is_first {
                bytes += u64::try_from(visited.stat.st_size).unwrap_or(0);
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
