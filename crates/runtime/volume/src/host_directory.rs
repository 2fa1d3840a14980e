//! Tells whether files were written to a host directory, and whether it is still the one that a replica has used.
//!
//! Nothing is stored in the directory: applications would see it, and `initdb` refuses a directory with any file.

use std::collections::VecDeque;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use model::VolumeId;
use nix::sys::statfs::{TMPFS_MAGIC, statfs};

use crate::is_on_network_storage;

/// Bounds a search, which is repeated while a task runs. A directory may hold terabytes.
const ENTRIES_MAX: usize = 2000;
/// The bit of an id that is set if the directory is not on the root file system.
const SEPARATE_FILE_SYSTEM: u128 = 1;
/// The times of files lag behind the clock by up to one tick of the kernel.
const TICK_MAX: Duration = Duration::from_millis(10);

/// Returns the id of a path on a local disk in which a file was written since a time. One that is too large to be searched
/// counts as written.
pub fn id_if_written(path: &Path, since: SystemTime) -> Option<VolumeId> {
    if is_on_network_storage(path).ok()? || is_in_memory(path) {
        return None;
    }
    // An archive or an upload may set the time of modification to the past.
    let is_written = |file: &Metadata| {
        [file.modified(), file.created()].into_iter().flatten().any(|time| time + TICK_MAX >= since)
    };
    if may_have_file(path, is_written) { id(path) } else { None }
}

/// Returns the id of a path on this host that has files.
pub fn id_if_filled(path: &Path) -> Option<VolumeId> {
    id(path).filter(|_| is_on_network_storage(path).is_ok_and(|is_shared| !is_shared) && has_files(path))
}

/// Returns `true` for a directory with files that outlast a reboot.
pub fn is_filled(path: &Path) -> bool {
    path.is_dir() && !is_in_memory(path) && has_files(path)
}

/// Returns `true` for a directory without files. One on a shared file system does not count: it is empty for all hosts.
pub fn is_empty_and_local(path: &Path) -> bool {
    path.is_dir() && is_on_network_storage(path).is_ok_and(|is_shared| !is_shared) && !has_files(path)
}

/// Returns `true` if a path is on another file system than the root, which may be mounted late after a reboot.
pub(crate) fn is_on_separate_file_system(path: &Path) -> bool {
    id(path).is_some_and(is_separate)
}

/// Returns `true` if a path is the directory with this id, or a plausible copy of it.
pub fn has_data_of(path: &Path, bound: VolumeId) -> bool {
    // Nobody expects the files of a tmpfs after a reboot.
    id(path).is_some_and(|found| is_same_data(bound, found, || is_in_memory(path) || has_files(path)))
}

fn is_separate(id: VolumeId) -> bool {
    id.bits() & SEPARATE_FILE_SYSTEM != 0
}

pub(crate) fn has_files(path: &Path) -> bool {
    may_have_file(path, |_| true)
}

pub(crate) fn is_in_memory(path: &Path) -> bool {
    statfs(path).is_ok_and(|status| status.filesystem_type() == TMPFS_MAGIC)
}

/// Another directory with files was put there by someone, as from an archive, unless it lies beneath the mount point of a disk
/// that is missing.
fn is_same_data(bound: VolumeId, found: VolumeId, has_files: impl FnOnce() -> bool) -> bool {
    let is_disk_missing = is_separate(bound) && !is_separate(found);
    bound == found || !is_disk_missing && has_files()
}

/// Combines the creation time, which not all file systems record, with the inode number, which they use again at once. Device
/// numbers change with a reboot.
fn id(path: &Path) -> Option<VolumeId> {
    let metadata = path.metadata().ok()?;
    let created = metadata.created().ok().and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
    let is_separate = metadata.dev() != Path::new("/").metadata().ok()?.dev();
    let stamp = (created.unwrap_or_default().as_nanos() << 63) ^ u128::from(metadata.ino());
    Some(VolumeId::from_bits((stamp << 1) | u128::from(is_separate)))
}

/// Returns `true` if a path is or contains a regular file that matches, or has too many entries to tell.
fn may_have_file(path: &Path, matches: impl Fn(&Metadata) -> bool) -> bool {
    if path.metadata().is_ok_and(|metadata| metadata.is_file() && matches(&metadata)) {
        return true;
    }
    let (mut directories, mut entry_count) = (VecDeque::from([path.to_owned()]), 0);
    while let Some(directory) = directories.pop_front() {
        for entry in directory.read_dir().into_iter().flatten().flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            entry_count += 1;
            if entry_count > ENTRIES_MAX || metadata.is_file() && matches(&metadata) {
                return true;
            }
            if metadata.is_dir() {
                directories.push_back(entry.path());
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::net::UnixListener;

    use super::*;

    /// `/tmp` may be a tmpfs.
    const ON_DISK: &str = "/var/tmp";

    #[test]
    fn files_in_memory_bind_nothing_and_are_not_missed() {
        let [before, after] = [(); 2].map(|()| tempfile::tempdir_in("/dev/shm").unwrap());
        fs::write(before.path().join("segment"), "video").unwrap();

        assert_eq!(id_if_written(before.path(), SystemTime::UNIX_EPOCH), None);
        assert!(!is_filled(before.path()));
        assert!(has_data_of(after.path(), id_if_filled(before.path()).unwrap()));
    }

    #[test]
    fn other_directory_passes_only_with_files_and_without_a_missing_disk() {
        let [on_root, other_on_root, on_disk, on_other_disk] = [2, 4, 3, 5].map(VolumeId::from_bits);
        // The last column has the results without and with files.
        for (bound, found, expected) in [
            (on_root, on_root, [true, true]),
            (on_root, other_on_root, [false, true]),
            (on_root, on_disk, [false, true]),
            (on_disk, on_other_disk, [false, true]),
            (on_disk, on_root, [false, false]),
        ] {
            let results = [false, true].map(|has_files| is_same_data(bound, found, || has_files));

            assert_eq!(results, expected, "{bound} {found}");
        }
    }

    #[test]
    fn only_a_new_regular_file_makes_a_directory_written() {
        let directory = tempfile::tempdir_in(ON_DISK).unwrap();
        let (path, since) = (directory.path(), SystemTime::now());
        fs::create_dir_all(path.join("2027/01")).unwrap();
        let _socket = UnixListener::bind(path.join("api")).unwrap();
        assert_eq!(id_if_written(path, since), None);

        fs::write(path.join("2027/01/photo"), "pixels").unwrap();

        assert!(has_data_of(path, id_if_written(path, since).unwrap()));
        assert_eq!(id_if_written(path, since + Duration::from_secs(3600)), None);
    }

    #[test]
    fn directory_that_is_too_large_to_search_counts_as_written() {
        let directory = tempfile::tempdir_in(ON_DISK).unwrap();
        for number in 0..=ENTRIES_MAX {
            fs::write(directory.path().join(number.to_string()), "").unwrap();
        }

        assert!(id_if_written(directory.path(), SystemTime::now() + Duration::from_secs(3600)).is_some());
    }

    #[test]
    fn emptied_directory_stays_the_same_and_a_new_empty_one_does_not() {
        let parent = tempfile::tempdir_in(ON_DISK).unwrap();
        let path = parent.path().join("uploads");
        fs::create_dir(&path).unwrap();
        let bound = id(&path).unwrap();
        assert!(has_data_of(&path, bound));

        fs::rename(&path, parent.path().join("away")).unwrap();
        assert!(!has_data_of(&path, bound));
        fs::create_dir_all(path.join("lost+found")).unwrap();
        assert!(!has_data_of(&path, bound));
    }
}
