//! Finds a process that uses a path of the host. Files are compared by their inodes, since a container has other paths for them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::disk::unescape_mount_point;

/// The extensions of the swap files of editors.
const SWAP_EXTENSIONS: [&str; 3] = ["swp", "swo", "swn"];
/// Standard output may be a log in the project, as that of the deployment itself.
const STANDARD_DESCRIPTORS: [&str; 3] = ["0", "1", "2"];
/// The link of a descriptor has this permission if the file is open for writing.
const WRITABLE: u32 = 0o200;

/// Returns a file of a tree that a process has open for writing, or that its container mounts, and the name of that process.
pub(super) fn find_user(top: &Path) -> io::Result<Option<(PathBuf, String)>> {
    let (used, mut pending) = (used_inodes()?, vec![top.to_owned()]);
    while let Some(path) = pending.pop() {
        let metadata = match path.symlink_metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            result => result?,
        };
        let is_swap_file = path.extension().is_some_and(|it| SWAP_EXTENSIONS.iter().any(|swap| it == *swap));
        if let Some(pid) = used.get(&inode(&metadata)).filter(|_| !is_swap_file) {
            let program = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
            return Ok(Some((path, format!("{pid} ({})", program.trim().escape_debug()))));
        }
        if metadata.is_dir() {
            for entry in path.read_dir()? {
                pending.push(entry?.path());
            }
        }
    }
    Ok(None)
}

/// Returns a process for each inode in use. One that ends meanwhile uses nothing.
fn used_inodes() -> io::Result<BTreeMap<(u64, u64), u32>> {
    let own_mounts = mounts(Path::new("/proc/self"));
    let (mut used, mut namespaces) = (BTreeMap::new(), BTreeSet::new());
    for entry in fs::read_dir("/proc")?.flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse::<u32>() else { continue };
        let process = entry.path();
        let mut paths = written_files(&process);
        if fs::read_link(process.join("ns/mnt")).is_ok_and(|namespace| namespaces.insert(namespace)) {
            for [_, _, mount_point] in mounts(&process).difference(&own_mounts) {
                paths.push(format!("/proc/{pid}/root{}", unescape_mount_point(mount_point)).into());
            }
        }
        used.extend(paths.iter().filter_map(|path| path.metadata().ok()).map(|it| (inode(&it), pid)));
    }
    Ok(used)
}

fn written_files(process: &Path) -> Vec<PathBuf> {
    let mut links = Vec::new();
    for link in process.join("fd").read_dir().into_iter().flatten().flatten() {
        let is_standard = STANDARD_DESCRIPTORS.iter().any(|number| link.file_name() == *number);
        if !is_standard && link.metadata().is_ok_and(|it| it.mode() & WRITABLE != 0) {
            links.push(link.path());
        }
    }
    links
}

/// Returns the device, the root and the mount point of each mount of a process.
fn mounts(process: &Path) -> BTreeSet<[String; 3]> {
    let table = fs::read(process.join("mountinfo")).unwrap_or_default();
    let parse = |line: &str| {
        let mut fields = line.split(' ').skip(2).map(str::to_owned);
        Some([fields.next()?, fields.next()?, fields.next()?])
    };
    String::from_utf8_lossy(&table).lines().filter_map(parse).collect()
}

fn inode(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}
