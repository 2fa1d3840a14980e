//! Reads the folders of a volume that a project has too. The cost does not grow with the data in other folders, and only
//! the files that the project has changed are opened.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use archive::{Error, Root};
use engine_json::{GitStatus, ProjectFile, ProjectFileKind};
use image_reference::{Digest, Digester};
use nix::errno::Errno;
use nix::fcntl::{AtFlags, readlinkat};
use nix::sys::stat::{FileStat, SFlag, fstatat};
use project_archive::{VolumeEntry, VolumeFiles, is_original};

use super::failed;
use crate::database_files::belongs_to_sqlite;

/// What the last delivery and the project have at one path.
#[derive(Default)]
struct FilesAtPath<'a> {
    last: Vec<&'a ProjectFile>,
    project: Option<&'a ProjectFile>,
}

impl FilesAtPath<'_> {
    /// Returns what a regular file of the volume is. `open` is called only if its content decides something.
    fn identify(
        &self,
        size: u64,
        open: impl FnOnce() -> std::io::Result<File>,
    ) -> std::io::Result<VolumeEntry> {
        let is_regular =
            |file: &ProjectFile| matches!(file.kind, ProjectFileKind::File | ProjectFileKind::Executable);
        if !self.last.iter().chain(&self.project).any(|file| is_regular(file) && file.size == size) {
            return Ok(VolumeEntry::Other);
        }
        if let ([old], Some(new)) = (self.last.as_slice(), self.project)
            && old.digest == new.digest
            && project_archive::has_same_mode(old, new)
        {
            return Ok(VolumeEntry::of(old));
        }
        // An original is never deleted, and other checkouts must not pay for reading them all.
        if let ([old], None) = (self.last.as_slice(), self.project)
            && is_original(old)
        {
            return Ok(VolumeEntry::of(old));
        }
        let file = open()?;
        // The client leaves such a database out, which is no deletion.
        let is_database = |old: &&ProjectFile| {
            old.git_status != Some(GitStatus::Tracked) && belongs_to_sqlite(&old.path, &file)
        };
        if self.project.is_none() && self.last.iter().any(is_database) {
            return Ok(VolumeEntry::Other);
        }
        Ok(VolumeEntry::File(digest(file.take(size + 1))?))
    }
}

#[derive(Default)]
pub(super) struct Listing {
    pub entries: VolumeFiles,
    /// The metadata of the entries when they were read.
    pub stats: BTreeMap<String, FileStat>,
    /// The files that were private in the last delivery.
    pub private: BTreeSet<String>,
}

impl Listing {
    pub(super) fn read(data: &Path, last: &[ProjectFile], project: &[ProjectFile]) -> Result<Self, Error> {
        let mut known_files: BTreeMap<&str, FilesAtPath<'_>> = BTreeMap::new();
        for file in last {
            known_files.entry(&file.path).or_default().last.push(file);
        }
        for file in project {
            known_files.entry(&file.path).or_default().project = Some(file);
        }
        let (root, mut listing) = (Root::open_volume(data)?, Self::default());
        listing
            .private
            .extend(last.iter().filter(|file| file.private.is_some()).map(|file| file.path.clone()));
        listing.stats.extend(stat(&root, OsStr::new("."))?.map(|stat| (String::new(), stat)));
        let mut pending = vec![String::new()];
        while let Some(folder) = pending.pop() {
            let directory = root.open_subdirectory(Path::new(&folder))?;
            if model::DATABASE_FILES.iter().any(|name| directory.stat(Path::new(name)).is_ok()) {
                listing.entries.insert(folder, VolumeEntry::Database);
            } else {
                pending.extend(listing.add_folder(&directory, &folder, &known_files)?);
            }
        }
        Ok(listing)
    }

    /// Returns the subfolders that the project has too. `known_files` has all paths of the project.
    fn add_folder(
        &mut self,
        directory: &Root,
        folder: &str,
        known_files: &BTreeMap<&str, FilesAtPath<'_>>,
    ) -> Result<Vec<String>, Error> {
        let (mut subfolders, mut has_other_file) = (Vec::new(), false);
        let names = directory.names(Path::new(""))?;
        for name in &names {
            let path = Path::new(folder).join(name).to_string_lossy().into_owned();
            let known = known_files.get(path.as_str()).filter(|_| name.to_str().is_some());
            // A folder of uploads may have millions of files.
            if known.is_none() && has_other_file {
                continue;
            }
            let Some(stat) = stat(directory, name)? else { continue };
            let size = stat.st_size.unsigned_abs();
            let entry = match file_type(&stat) {
                SFlag::S_IFDIR => VolumeEntry::Directory,
                SFlag::S_IFREG if has_journal(name, &names) => VolumeEntry::Other,
                SFlag::S_IFREG => {
                    let open = || directory.open_file(Path::new(name)).map_err(std::io::Error::other);
                    let entry = known.map_or(Ok(VolumeEntry::Other), |known| known.identify(size, open));
                    entry.map_err(failed("read", &path))?
                }
                SFlag::S_IFLNK => {
                    let target = readlinkat(directory, name.as_os_str()).map_err(failed("read", &path))?;
                    VolumeEntry::Symlink(Digest::of(target.as_bytes()).to_string())
                }
                _ => VolumeEntry::Other,
            };
            if entry != VolumeEntry::Directory {
                has_other_file |= known.is_none();
            } else if known.is_some() {
                subfolders.push(path.clone());
            }
            self.stats.insert(path.clone(), stat);
            self.entries.insert(path, entry);
        }
        Ok(subfolders)
    }
}

/// Returns `true` for a database of SQLite whose writes may be only in its journal. `names` is sorted.
fn has_journal(name: &OsStr, names: &[OsString]) -> bool {
    let journals = ["-wal", "-journal"].map(|suffix| OsString::from_iter([name, OsStr::new(suffix)]));
    journals.iter().any(|journal| names.binary_search(journal).is_ok())
}

/// Returns `None` if the name does not exist. Follows no symbolic link.
pub(super) fn stat(directory: &Root, name: &OsStr) -> Result<Option<FileStat>, Error> {
    match fstatat(directory, name, AtFlags::AT_SYMLINK_NOFOLLOW) {
        Err(Errno::ENOENT) => Ok(None),
        result => result.map(Some).map_err(failed("look at", &name.to_string_lossy())),
    }
}

pub(super) fn file_type(stat: &FileStat) -> SFlag {
    SFlag::from_bits_truncate(stat.st_mode) & SFlag::S_IFMT
}

pub(super) fn digest(mut content: impl Read) -> std::io::Result<String> {
    let (mut digester, mut buffer) = (Digester::default(), [0; 1 << 14]);
    while let count @ 1.. = content.read(&mut buffer)? {
        digester.update(&buffer[..count]);
    }
    Ok(digester.finish().to_string())
}
