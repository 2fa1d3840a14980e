//! The inodes and directories of a simulated file system.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rand::rngs::SmallRng;

use super::Unsynced;
use super::content::Content;
use crate::Metadata;

pub(super) type InodeNumber = u64;
type Entries = BTreeMap<OsString, InodeNumber>;

const ROOT: InodeNumber = 0;
const UMASK: u32 = 0o022;

pub(super) struct Tree {
    inodes: BTreeMap<InodeNumber, Inode>,
    last_number: InodeNumber,
}

struct Inode {
    mode: u32,
    kind: Kind,
}

enum Kind {
    File(Content),
    Directory(Directory),
}

#[derive(Default)]
struct Directory {
    cache: Entries,
    disk: Entries,
    dirty: Vec<Change>,
}

/// An atomic change of a directory. A rename has both names.
struct Change {
    inode: InodeNumber,
    removed: Option<OsString>,
    added: Option<OsString>,
}

impl Change {
    fn apply(&self, entries: &mut Entries) {
        if let Some(name) = &self.removed {
            entries.remove(name);
        }
        if let Some(name) = &self.added {
            entries.insert(name.clone(), self.inode);
        }
    }
}

impl Directory {
    fn change(&mut self, inode: InodeNumber, removed: Option<&OsStr>, added: Option<&OsStr>) {
        let change = Change { inode, removed: removed.map(Into::into), added: added.map(Into::into) };
        change.apply(&mut self.cache);
        self.dirty.push(change);
    }
}

impl Tree {
    pub fn new() -> Self {
        let root = Inode { mode: 0o755, kind: Kind::Directory(Directory::default()) };
        Self { inodes: BTreeMap::from([(ROOT, root)]), last_number: ROOT }
    }

    /// Resolves a path. Relative paths start at the root.
    pub fn find(&mut self, path: &Path) -> io::Result<InodeNumber> {
        names(path).try_fold(ROOT, |parent, name| self.child(parent, name))
    }

    pub fn content(&mut self, number: InodeNumber) -> io::Result<&mut Content> {
        match &mut self.inode(number).kind {
            Kind::File(content) => Ok(content),
            Kind::Directory(_) => Err(ErrorKind::IsADirectory.into()),
        }
    }

    pub fn metadata(&mut self, number: InodeNumber) -> Metadata {
        let size_bytes = self.content(number).map_or(0, |content| content.cache.len as u64);
        Metadata { device: 0, inode: number, size_bytes, mode: self.inode(number).mode }
    }

    pub fn list(&mut self, dir: &Path) -> io::Result<Vec<OsString>> {
        let number = self.find(dir)?;
        Ok(self.directory(number)?.cache.keys().cloned().collect())
    }

    /// Returns the inode at a path, which is created as a file if there is none.
    pub fn create_file(&mut self, path: &Path, mode: u32) -> io::Result<InodeNumber> {
        let (parent, name) = self.parent(path)?;
        self.find_or_create(parent, name, mode, Kind::File(Content::default()))
    }

    pub fn create_dir_all(&mut self, dir: &Path, mode: u32) -> io::Result<()> {
        let number = names(dir).try_fold(ROOT, |parent, name| {
            self.find_or_create(parent, name, mode, Kind::Directory(Directory::default()))
        })?;
        self.directory(number).map(drop).map_err(|_| ErrorKind::AlreadyExists.into())
    }

    pub fn link(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let number = self.find(from)?;
        self.content(number).map_err(|_| ErrorKind::PermissionDenied)?;
        let (parent, name) = self.parent(to)?;
        if self.child(parent, name).is_ok() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        self.directory(parent)?.change(number, None, Some(name));
        Ok(())
    }

    pub fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let ((old_parent, old_name), (new_parent, new_name)) = (self.parent(from)?, self.parent(to)?);
        let number = self.child(old_parent, old_name)?;
        if let Ok(replaced) = self.child(new_parent, new_name) {
            if self.content(number).is_ok() {
                self.content(replaced)?;
            } else if !self.directory(replaced)?.cache.is_empty() {
                return Err(ErrorKind::DirectoryNotEmpty.into());
            }
        }
        if old_parent == new_parent {
            self.directory(old_parent)?.change(number, Some(old_name), Some(new_name));
        } else {
            self.directory(new_parent)?.change(number, None, Some(new_name));
            self.directory(old_parent)?.change(number, Some(old_name), None);
        }
        Ok(())
    }

    /// Removes a name, of a file or a directory.
    pub fn unlink(&mut self, path: &Path) -> io::Result<()> {
        let (parent, name) = self.parent(path)?;
        let number = self.child(parent, name)?;
        self.directory(parent)?.change(number, Some(name), None);
        Ok(())
    }

    /// Returns the paths below a directory, each directory after its content.
    pub fn descendants(&mut self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        let mut paths = Vec::new();
        for name in self.list(dir)? {
            let path = dir.join(name);
            paths.extend(self.descendants(&path).unwrap_or_default());
            paths.push(path);
        }
        Ok(paths)
    }

    pub fn files(&mut self) -> BTreeMap<PathBuf, Vec<u8>> {
        let paths = self.descendants(Path::new("/")).unwrap_or_default();
        let with_content = |path: PathBuf| {
            let number = self.find(&path).ok()?;
            Some((path, self.content(number).ok()?.cache.stored.clone()))
        };
        paths.into_iter().filter_map(with_content).collect()
    }

    pub fn sync_dir(&mut self, dir: &Path) -> io::Result<()> {
        let number = self.find(dir)?;
        let directory = self.directory(number)?;
        directory.dirty.drain(..).for_each(|change| change.apply(&mut directory.disk));
        Ok(())
    }

    /// Brings all, some or none of the changes to the disk.
    pub fn write_back(&mut self, unsynced: Unsynced, random: &mut SmallRng) {
        for inode in self.inodes.values_mut() {
            match &mut inode.kind {
                Kind::File(content) => content.write_back(unsynced, random),
                Kind::Directory(Directory { disk, dirty, .. }) => {
                    dirty.drain(..).filter(|_| unsynced.keeps(random)).for_each(|change| change.apply(disk));
                }
            }
        }
    }

    pub fn drop_cache(&mut self) {
        for inode in self.inodes.values_mut() {
            match &mut inode.kind {
                Kind::File(content) => content.drop_cache(),
                Kind::Directory(directory) => directory.cache = directory.disk.clone(),
            }
        }
    }

    /// Frees the inodes that have no name, and cannot get one back by a power loss. No file may be open.
    pub fn remove_unreachable(&mut self) {
        let mut reachable = BTreeSet::new();
        let mut queue = vec![ROOT];
        while let Some(number) = queue.pop() {
            if reachable.insert(number)
                && let Ok(Directory { cache, disk, dirty }) = self.directory(number)
            {
                queue.extend(cache.values().chain(disk.values()));
                queue.extend(dirty.iter().map(|change| change.inode));
            }
        }
        self.inodes.retain(|number, _| reachable.contains(number));
    }

    fn find_or_create(
        &mut self,
        parent: InodeNumber,
        name: &OsStr,
        mode: u32,
        kind: Kind,
    ) -> io::Result<InodeNumber> {
        if let Some(number) = self.directory(parent)?.cache.get(name) {
            return Ok(*number);
        }
        self.last_number += 1;
        let number = self.last_number;
        self.inodes.insert(number, Inode { mode: mode & !UMASK, kind });
        self.directory(parent)?.change(number, None, Some(name));
        Ok(number)
    }

    fn parent<'a>(&mut self, path: &'a Path) -> io::Result<(InodeNumber, &'a OsStr)> {
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(ErrorKind::InvalidInput)?;
        Ok((self.find(parent)?, name))
    }

    fn child(&mut self, parent: InodeNumber, name: &OsStr) -> io::Result<InodeNumber> {
        Ok(*self.directory(parent)?.cache.get(name).ok_or(ErrorKind::NotFound)?)
    }

    fn directory(&mut self, number: InodeNumber) -> io::Result<&mut Directory> {
        match &mut self.inode(number).kind {
            Kind::Directory(directory) => Ok(directory),
            Kind::File(_) => Err(ErrorKind::NotADirectory.into()),
        }
    }

    fn inode(&mut self, number: InodeNumber) -> &mut Inode {
        self.inodes.get_mut(&number).expect("an inode is freed only when nothing refers to it")
    }
}

fn names(path: &Path) -> impl Iterator<Item = &OsStr> {
    let parts = path.as_os_str().as_bytes().split(|byte| *byte == b'/');
    parts.filter(|part| !matches!(part, [] | [b'.'])).map(OsStr::from_bytes)
}
