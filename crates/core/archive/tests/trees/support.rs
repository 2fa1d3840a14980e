//! Creation, packing and comparison of trees.

use std::fs::{self, File, Permissions};
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::Path;

use archive::{Error, MountPolicy, Owner, PackOptions, Replace, Root, TopEntry, TopMetadata, UnpackOptions};

pub const PACK_ALL: PackOptions = PackOptions { top: TopEntry::Dot, mounts: MountPolicy::Cross };
pub const PRESERVE_ALL: UnpackOptions =
    UnpackOptions { owner: Owner::FromArchive, replace: Replace::Anything, top: TopMetadata::FromArchive };

pub fn root(path: &Path) -> Root {
    assert!(
        nix::unistd::geteuid().is_root(),
        "these tests create devices and change owners: run them as root"
    );
    Root::open(path).unwrap()
}

pub fn pack(path: &Path, subpath: &str, top: TopEntry) -> Result<Vec<u8>, Error> {
    let mut archive = Vec::new();
    root(path).pack(Path::new(subpath), PackOptions { top, ..PACK_ALL }, &mut archive)?;
    Ok(archive)
}

pub fn unpack(path: &Path, archive: &[u8]) -> Result<(), Error> {
    root(path).unpack(Path::new(""), archive, PRESERVE_ALL)
}

/// Returns the names in an archive, as the crate `tar` reads them.
pub fn names(archive: &[u8]) -> Vec<String> {
    let mut archive = tar::Archive::new(archive);
    let entries = archive.entries().unwrap();
    entries.map(|entry| String::from_utf8_lossy(&entry.unwrap().path_bytes()).into_owned()).collect()
}

/// Creates `dir/`, `file=content` and `link->target`, including parent directories.
pub fn create_tree(dir: &Path, tree: &str) {
    for word in tree.split_whitespace() {
        let parent = |path: &str| fs::create_dir_all(dir.join(path).parent().unwrap()).unwrap();
        if let Some((path, target)) = word.split_once("->") {
            parent(path);
            symlink(target, dir.join(path)).unwrap();
        } else if let Some((path, content)) = word.split_once('=') {
            parent(path);
            fs::write(dir.join(path), content).unwrap();
        } else {
            fs::create_dir_all(dir.join(word)).unwrap();
        }
    }
}

/// Describes all metadata that an archive preserves, one line per file.
pub fn describe(dir: &Path) -> String {
    let mut lines = Vec::new();
    describe_below(dir, dir, &mut lines);
    lines.sort();
    lines.join("\n")
}

fn describe_below(dir: &Path, path: &Path, lines: &mut Vec<String>) {
    let meta = fs::symlink_metadata(path).unwrap();
    let name = path.strip_prefix(dir).unwrap();
    let mut line = format!(
        "{name:?} {:o} {}:{} {}.{} links {}",
        meta.mode(),
        meta.uid(),
        meta.gid(),
        meta.mtime(),
        meta.mtime_nsec(),
        if meta.is_dir() { 0 } else { meta.nlink() }
    );
    if meta.is_symlink() {
        line += &format!(" to {:?}", fs::read_link(path).unwrap());
    } else if meta.is_file() {
        let content = fs::read(path).unwrap();
        line += &format!(
            " holds {} {:x}",
            content.len(),
            content.iter().fold(7u64, |sum, b| sum * 31 % 1_000_007 + u64::from(*b))
        );
    } else if !meta.is_dir() {
        line += &format!(" device {}", meta.rdev());
    }
    if meta.is_dir() || meta.is_file() {
        let mut attributes: Vec<_> = xattr::list(path).unwrap().collect();
        attributes.sort();
        for name in attributes {
            line += &format!(" {name:?}={:?}", xattr::get(path, &name).unwrap().unwrap());
        }
    }
    lines.push(line);
    if meta.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            describe_below(dir, &entry.unwrap().path(), lines);
        }
    }
}

/// Creates a file of each type, with various owners, modes, times and attributes.
pub fn create_all_file_types(dir: &Path) {
    let path = |name: &str| dir.join(name);
    create_tree(dir, "empty/ deep/er/file=text deep/link->../../etc/passwd broken->/nowhere");
    fs::write(path("program"), "#!/bin/sh").unwrap();
    chown(path("program"), Some(1000), Some(3_000_000)).unwrap();
    fs::set_permissions(path("program"), Permissions::from_mode(0o4751)).unwrap();
    fs::hard_link(path("program"), path("deep/again")).unwrap();
    fs::create_dir(path("sticky")).unwrap();
    fs::set_permissions(path("sticky"), Permissions::from_mode(0o3777)).unwrap();
    let long = "n".repeat(200);
    create_tree(dir, &format!("{long}/{long}=long {long}/to->{long} ü=umlaut"));
    fs::write(dir.join(std::ffi::OsStr::from_bytes(b"bytes\xff\xfe")), "no text").unwrap();
    let mode = nix::sys::stat::Mode::from_bits_truncate(0o622);
    nix::unistd::mkfifo(&path("pipe"), mode).unwrap();
    let null = nix::sys::stat::makedev(1, 3);
    nix::sys::stat::mknod(&path("null"), nix::sys::stat::SFlag::S_IFCHR, mode, null).unwrap();
    let mut sparse = File::create(path("sparse")).unwrap();
    sparse.write_all(b"begin").unwrap();
    sparse.set_len(20 << 20).unwrap();
    xattr::set(path("program"), "user.note", b"kept\0\n=").unwrap();
    xattr::set(path("empty"), "user.folder", b"kept").unwrap();
    let capability = [1, 0, 0, 2, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    xattr::set(path("deep/er/file"), "security.capability", &capability).unwrap();
    let old = std::time::SystemTime::UNIX_EPOCH - std::time::Duration::from_millis(1500);
    File::open(path("deep/er/file")).unwrap().set_modified(old).unwrap();
    let timestamp = std::time::SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(1_000_000_000);
    File::open(path("deep")).unwrap().set_modified(timestamp).unwrap();
    fs::set_permissions(dir, Permissions::from_mode(0o750)).unwrap();
    chown(dir, Some(999), Some(999)).unwrap();
}
