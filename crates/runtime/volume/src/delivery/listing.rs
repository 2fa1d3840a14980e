//! Reads the folders of a volume that a project has too. The cost does not grow with the data in other folders.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use archive::{Error, Root};
use engine_json::ProjectFile;
use image_reference::{Digest, Digester};
use nix::errno::Errno;
use nix::fcntl::{AtFlags, readlinkat};
use nix::sys::stat::{FileStat, SFlag, fstatat};
use project_archive::{VolumeEntry, VolumeFiles};

use super::failed;

#[derive(Default)]
pub(super) struct Listing {
    pub entries: VolumeFiles,
    /// The metadata of the entries when they were read.
    pub stats: BTreeMap<String, FileStat>,
}

impl Listing {
    pub(super) fn read(data: &Path, last: &[ProjectFile], project: &[ProjectFile]) -> Result<Self, Error> {
        let mut sizes: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for file in last.iter().chain(project) {
            sizes.entry(&file.path).or_default().push(file.size);
        }
        let (root, mut listing) = (Root::open_volume(data)?, Self::default());
        listing.stats.extend(stat(&root, OsStr::new("."))?.map(|stat| (String::new(), stat)));
        let mut pending = vec![String::new()];
        while let Some(folder) = pending.pop() {
            let directory = root.open_subdirectory(Path::new(&folder))?;
            if model::DATABASE_FILES.iter().any(|name| directory.stat(Path::new(name)).is_ok()) {
                listing.entries.insert(folder, VolumeEntry::Database);
            } else {
                pending.extend(listing.add_folder(&directory, &folder, &sizes)?);
            }
        }
        Ok(listing)
    }

    /// Returns the subfolders that the project has too. `sizes` has all paths of the project.
    fn add_folder(
        &mut self,
        directory: &Root,
        folder: &str,
        sizes: &BTreeMap<&str, Vec<u64>>,
    ) -> Result<Vec<String>, Error> {
        let (mut subfolders, mut has_other_file) = (Vec::new(), false);
        let names = directory.names(Path::new(""))?;
        for name in &names {
            let path = Path::new(folder).join(name).to_string_lossy().into_owned();
            let known = sizes.get(path.as_str()).filter(|_| name.to_str().is_some());
            // A folder of uploads may have millions of files.
            if known.is_none() && has_other_file {
                continue;
            }
            let Some(stat) = stat(directory, name)? else { continue };
            let size = stat.st_size.unsigned_abs();
            let entry = match file_type(&stat) {
                SFlag::S_IFDIR => VolumeEntry::Directory,
                SFlag::S_IFREG if has_journal(name, &names) => VolumeEntry::Other,
                SFlag::S_IFREG if known.is_some_and(|sizes| sizes.contains(&size)) => {
                    let file = directory.open_file(Path::new(name))?;
                    VolumeEntry::File(digest(file.take(size + 1)).map_err(failed("read", &path))?)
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

fn digest(mut content: impl Read) -> std::io::Result<String> {
    let (mut digester, mut buffer) = (Digester::default(), [0; 1 << 14]);
    while let count @ 1.. = content.read(&mut buffer)? {
        digester.update(&buffer[..count]);
    }
    Ok(digester.finish().to_string())
}
