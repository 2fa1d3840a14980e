//! Decides which files a pass copies.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nix::sys::stat::FileStat;
use nix::sys::statfs::{TMPFS_MAGIC, fstatfs};
use nix::unistd::syncfs;

use super::Progress;
use crate::walk::{VisitedFile, walk, walk_except};
use crate::{Entry, EntryKind, Error, Root, platform};

/// Whether the tree can change during a pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writers {
    /// Files that cannot be read are left to the next pass.
    Running,
    Suspended,
}

/// The settings of a pass.
#[derive(Clone, Copy)]
pub struct Pass<'a> {
    pub writers: Writers,
    /// The longest time from the update of a ctime to the end of that write, plus the resolution of the ctime.
    pub settle_time: Duration,
    pub progress: Progress<'a>,
}

/// The entries of a directory that another program copies, unless they are symbolic links.
#[derive(Debug, Clone)]
pub struct Exclusion {
    /// Relative to the top of the tree.
    pub directory: PathBuf,
    pub names: &'static [&'static str],
}

impl Exclusion {
    fn covers(&self, path: &[u8], stat: &FileStat) -> bool {
        let path = Path::new(OsStr::from_bytes(path));
        path.parent() == Some(&self.directory)
            && self.names.iter().any(|name| path.ends_with(name))
            && EntryKind::from_stat(stat) != Some(EntryKind::Symlink)
    }
}

/// What the destination has of a regular file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    Absent,
    Outdated,
}

/// The receiver of changes. A directory is put before its entries, and removed after them.
pub trait Destination {
    /// Creates or updates an entry. Regular files are passed open.
    fn put(
        &mut self,
        entry: &Entry,
        file: Option<(&File, Content)>,
        progress: Progress<'_>,
    ) -> Result<(), Error>;

    fn remove(&mut self, path: &[u8]) -> Result<(), Error>;
}

/// The totals of a tree.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Summary {
    /// Without the top and sockets.
    pub entries: u64,
    /// The lengths of regular files, once for each name.
    pub size_bytes: u64,
    pub allocated_bytes: u64,
    /// While [`survey`] returns the fingerprint of a pass, the tree equals that copy. A pass has none if a change could
    /// go unnoticed.
    pub fingerprint: Option<u64>,
}

impl Summary {
    fn new() -> Self {
        Self { fingerprint: Some(0), ..Self::default() }
    }

    fn add(&mut self, visited: &VisitedFile<'_>, stamp: Stamp) {
        self.entries += u64::from(!visited.path.is_empty());
        if EntryKind::from_stat(visited.stat) == Some(EntryKind::File) {
            self.size_bytes = self.size_bytes.saturating_add(stamp.size.unsigned_abs());
        }
        if stamp.kind != EntryKind::HardLink {
            self.allocated_bytes += visited.stat.st_blocks.unsigned_abs() * 512;
        }
        self.fingerprint = self.fingerprint.map(|earlier| {
            // If another release hashes differently, the tree is copied once more.
            let mut hasher = DefaultHasher::new();
            (earlier, visited.path, stamp.file, stamp.size, stamp.ctime).hash(&mut hasher);
            hasher.finish()
        });
    }
}

/// Returns the totals of a tree without opening its files.
pub fn survey(root: &Root, progress: Progress<'_>) -> Result<Summary, Error> {
    let (mut summary, top) = (Summary::new(), Path::new("/"));
    let walked = walk(&root.locate(top)?, top, true, &mut |visited| {
        if let Some(stamp) = Stamp::of(visited) {
            summary.add(visited, stamp);
        }
        progress(0).map_err(Error::Write)
    });
    match walked {
        Err(error) if is_replaced(&error) => Ok(Summary { fingerprint: None, ..summary }),
        walked => walked.map(|()| summary),
    }
}

/// Returns the fingerprint of a tree without recent writes, after making sure that each further write changes it.
///
/// Whatever is read from the tree is therefore of one instant if [`survey`] returns that fingerprint afterwards.
pub fn settled_fingerprint(root: &Root, settle_time: Duration) -> Result<Option<u64>, Error> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let (mut summary, top) = (Summary::new(), Path::new("/"));
    // A directory of each file system. A file that is a mount point has none.
    let mut file_systems: BTreeMap<u64, Option<File>> = BTreeMap::new();
    let walked = walk(&root.locate(top)?, top, true, &mut |visited| {
        let Some(stamp) = Stamp::of(visited) else { return Ok(()) };
        summary.add(visited, stamp);
        if now.saturating_sub(stamp.ctime) <= settle_time {
            summary.fingerprint = None;
        }
        file_systems.entry(stamp.file.0).or_insert_with(|| visited.directory?.try_clone().ok());
        Ok(())
    });
    match walked {
        Err(error) if is_replaced(&error) => return Ok(None),
        walked => walked?,
    }
    // One call for all files does what `protect_mappings` does for one.
    let protect = |directory: &File| has_clean_pages(directory) && syncfs(directory).is_ok();
    Ok(summary.fingerprint.filter(|_| file_systems.values().all(|it| it.as_ref().is_some_and(protect))))
}

/// The metadata that changes with a file. Unlike the mtime, the ctime cannot be set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Stamp {
    kind: EntryKind,
    file: (u64, u64),
    size: i64,
    ctime: Duration,
}

impl Stamp {
    fn of(visited: &VisitedFile<'_>) -> Option<Self> {
        let stat: &FileStat = visited.stat;
        let kind = EntryKind::from_stat(stat)?;
        Some(Self {
            kind: if visited.first_path.is_some() { EntryKind::HardLink } else { kind },
            file: platform::file_id(stat),
            size: stat.st_size,
            ctime: Duration::new(stat.st_ctime.unsigned_abs(), stat.st_ctime_nsec as u32),
        })
    }
}

/// An entry of the destination.
#[derive(Debug, Clone, Copy)]
struct DestinationEntry {
    stamp: Stamp,
    /// Whether each write that the copy lacks changes the stamp.
    is_settled: bool,
    /// The last pass that has found it.
    pass: u64,
}

impl DestinationEntry {
    /// A hard link is always dirty, since the copy of its first name may have been replaced.
    fn is_dirty(&self, current: Stamp) -> bool {
        !self.is_settled || self.stamp != current || current.kind == EntryKind::HardLink
    }
}

/// The entries of one destination, which is empty at first.
#[derive(Debug, Clone, Default)]
pub struct Tracker {
    copied: BTreeMap<Vec<u8>, DestinationEntry>,
    pub(super) passes: u64,
    exclusion: Option<Exclusion>,
}

impl Tracker {
    pub fn excluding(exclusion: Option<Exclusion>) -> Self {
        Self { exclusion, ..Self::default() }
    }

    /// Returns the paths and kinds of the entries of the destination.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&Vec<u8>, EntryKind)> {
        self.copied.iter().map(|(path, entry)| (path, entry.stamp.kind))
    }

    /// Adds an entry that the destination has already, and that the next pass compares.
    pub(super) fn add_unverified(&mut self, path: Vec<u8>, kind: EntryKind) {
        let stamp = Stamp { kind, file: (0, 0), size: 0, ctime: Duration::ZERO };
        self.copied.insert(path, DestinationEntry { stamp, is_settled: false, pass: 0 });
    }

    /// Updates the destination. After an error, only a [`super::LocalCopy`] that [`Progress`] has interrupted can be
    /// updated again.
    pub fn update(
        &mut self,
        root: &Root,
        destination: &mut dyn Destination,
        pass: Pass<'_>,
    ) -> Result<Summary, Error> {
        self.passes += 1;
        let (mut summary, mut has_copy_failed, top) = (Summary::new(), false, Path::new("/"));
        let exclusion = self.exclusion.clone();
        let is_excluded =
            |path: &[u8], stat: &FileStat| exclusion.as_ref().is_some_and(|it| it.covers(path, stat));
        let walked = walk_except(&root.locate(top)?, top, true, &is_excluded, &mut |visited| {
            (pass.progress)(0).map_err(Error::Write)?;
            let Some(stamp) = Stamp::of(visited) else { return Ok(()) };
            summary.add(visited, stamp);
            if let Some(clean) = self.copied.get_mut(visited.path).filter(|it| !it.is_dirty(stamp)) {
                clean.pass = self.passes;
            } else if !self
                .copy(root, visited, stamp, destination, pass)
                .inspect_err(|_| has_copy_failed = true)?
            {
                summary.fingerprint = None;
            }
            Ok(())
        });
        match walked {
            Err(error) if pass.writers == Writers::Running && !has_copy_failed && is_replaced(&error) => {
                return Ok(Summary { fingerprint: None, ..summary });
            }
            walked => walked?,
        }
        let missing = self.copied.iter().filter(|(_, copied)| copied.pass != self.passes);
        let missing = missing.map(|(path, _)| path.clone()).collect();
        self.remove(missing, destination).map(|()| summary)
    }

    /// Copies a dirty entry. Returns `true` if it is settled.
    fn copy(
        &mut self,
        root: &Root,
        visited: &VisitedFile<'_>,
        stamp: Stamp,
        destination: &mut dyn Destination,
        pass: Pass<'_>,
    ) -> Result<bool, Error> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let is_current = |path: &[u8]| self.copied.get(path).is_some_and(|it| it.pass == self.passes);
        let read = visited.read_entry_with(root.overlay).and_then(|read| {
            let read = read.filter(|_| visited.first_path.is_none_or(is_current));
            read.ok_or_else(|| Error::NotFound { path: OsStr::from_bytes(visited.path).into() })
        });
        let (entry, file) = match read {
            Err(_) if pass.writers == Writers::Running && stamp.kind != EntryKind::Directory => {
                return Ok(false);
            }
            read => read?,
        };
        let is_settled = now.saturating_sub(stamp.ctime) > pass.settle_time
            && file.as_ref().is_none_or(|file| pass.writers == Writers::Running && protect_mappings(file));
        let former = self.copied.get(visited.path).map(|copied| copied.stamp.kind);
        if former == Some(EntryKind::Directory) && stamp.kind != EntryKind::Directory {
            // Afterwards, these paths could lead through a symbolic link.
            let prefix = [visited.path, b"/"].concat();
            let following = self.copied.range(prefix.clone()..).map(|(path, _)| path.clone());
            let below = following.take_while(|path| path.starts_with(&prefix)).collect();
            self.remove(below, destination)?;
        }
        let content = if former == Some(EntryKind::File) { Content::Outdated } else { Content::Absent };
        let put = destination.put(&entry, file.as_ref().map(|file| (file, content)), pass.progress);
        let copied = DestinationEntry { stamp, is_settled: is_settled && put.is_ok(), pass: self.passes };
        self.copied.insert(entry.path, copied);
        put.map(|()| is_settled)
    }

    fn remove(&mut self, sorted: Vec<Vec<u8>>, destination: &mut dyn Destination) -> Result<(), Error> {
        for path in sorted.iter().rev() {
            destination.remove(path)?;
            self.copied.remove(path);
        }
        Ok(())
    }
}

/// Returns `true` if the next write through `mmap` changes the ctime. Only a write to a clean page does.
fn protect_mappings(file: &File) -> bool {
    has_clean_pages(file) && file.sync_data().is_ok()
}

fn has_clean_pages(file: &File) -> bool {
    fstatfs(file).is_ok_and(|status| status.filesystem_type() != TMPFS_MAGIC)
}

/// Returns `true` if a walk has failed because a directory was removed or replaced.
pub(super) fn is_replaced(error: &Error) -> bool {
    matches!(error, Error::NotFound { .. } | Error::NotADirectory { .. })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_settled_file_with_the_same_stamp_is_clean() {
        let file = Stamp { kind: EntryKind::File, file: (1, 2), size: 3, ctime: Duration::new(4, 0) };
        let link = Stamp { kind: EntryKind::HardLink, ..file };
        for (stamp, is_settled, current, expected) in [
            (file, true, file, false),
            (file, false, file, true),
            (file, true, Stamp { file: (1, 9), ..file }, true),
            (file, true, Stamp { size: 9, ..file }, true),
            (file, true, Stamp { ctime: Duration::new(4, 1), ..file }, true),
            (link, true, file, true),
            (link, true, link, true),
        ] {
            let copied = DestinationEntry { stamp, is_settled, pass: 1 };
            assert_eq!(copied.is_dirty(current), expected, "{copied:?} {current:?}");
        }
    }
}
