//! Compares the portable operations with those of Linux.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::symlink;
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::sys::stat::{Mode, SFlag, fstat, stat};
use nix::unistd::{getegid, geteuid, mkfifo};

use super::{Confinement, file_id, linux, portable};

fn id(file: impl AsFd) -> nix::Result<(u64, u64)> {
    Ok(file_id(&fstat(file)?))
}

fn compare(root: &File, path: &Path, confinement: Confinement) {
    assert_eq!(
        portable::open(root, path, portable::DIRECTORY, confinement).map(id),
        linux::open(root, path, linux::DIRECTORY, confinement).map(id),
        "directory {path:?} {confinement:?}"
    );
    assert_eq!(
        portable::open_regular(root, path, OFlag::O_RDONLY, confinement).map(|file| file.map(id)),
        linux::open_regular(root, path, OFlag::O_RDONLY, confinement).map(|file| file.map(id)),
        "file {path:?} {confinement:?}"
    );
    assert_eq!(
        portable::read_link(root, path, confinement),
        linux::read_link(root, path, confinement),
        "link {path:?} {confinement:?}"
    );
}

#[test]
fn portable_resolution_finds_the_same_files_as_the_kernel() {
    let top = tempfile::tempdir().unwrap();
    let links = [
        ("up", "../.."),
        ("absolute", "/dir"),
        ("relative", "../file"),
        ("loop", "loop"),
        ("dangling", "missing"),
    ];
    for dir in ["dir", "dir/dir", "dir/dir/dir"].map(|path| top.path().join(path)) {
        fs::create_dir(&dir).unwrap();
        fs::write(dir.join("file"), "").unwrap();
        mkfifo(&dir.join("pipe"), Mode::S_IRWXU).unwrap();
        for (name, target) in links {
            symlink(target, dir.join(name)).unwrap();
        }
    }
    let root = File::open(top.path().join("dir")).unwrap();
    let names =
        ["", ".", "..", "dir", "file", "pipe", "missing", "up", "absolute", "relative", "loop", "dangling"];
    let mut paths = names.map(String::from).to_vec();

    for _ in 0..3 {
        for confinement in [Confinement::InRoot, Confinement::InRootWithoutSymlinks, Confinement::Beneath] {
            for path in &paths {
                compare(&root, Path::new(path), confinement);
            }
        }
        paths = paths.iter().flat_map(|path| names.map(|name| format!("{path}/{name}"))).collect();
    }
}

#[test]
fn portable_operations_check_the_file_that_has_the_name() {
    let top = tempfile::tempdir().unwrap();
    let (file, link) = (OsStr::new("file"), OsStr::new("link"));
    fs::write(top.path().join(file), "").unwrap();
    symlink("missing", top.path().join(link)).unwrap();
    let parent = OwnedFd::from(File::open(top.path()).unwrap());
    let owner = (geteuid(), getegid());

    assert!(portable::open_listed(&parent, file, &stat(&top.path().join(file)).unwrap()).is_ok());
    assert_eq!(portable::open_listed(&parent, file, &fstat(&parent).unwrap()).unwrap_err(), Errno::ESTALE);
    assert_eq!(portable::set_owner(&parent, link, SFlag::S_IFLNK, owner), Ok(()));
    assert_eq!(portable::set_owner(&parent, file, SFlag::S_IFLNK, owner), Err(Errno::ESTALE));
    assert_eq!(portable::make_node(&parent, link, SFlag::S_IFIFO, Mode::empty(), 0), Err(Errno::EOPNOTSUPP));
    assert!(!portable::is_mount(&parent, OsStr::new(".")));
    assert!(portable::is_mount(&OwnedFd::from(File::open("/").unwrap()), OsStr::new("proc")));
}
