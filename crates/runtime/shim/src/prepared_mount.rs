//! Preparation of a container's mounts as detached mounts, before the shim leaves the host's mount namespace.
//!
//! Mounts that are cloned later would not be peers of the host's, and could not propagate to them.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use archive::path_resolution::openat2;
use libc::{MS_PRIVATE, MS_SHARED, MS_SLAVE};
use nix::fcntl::{OFlag, OpenHow, ResolveFlag};

use crate::detached_mount::{Depth, DetachedMount, flags};
use crate::error::{InvalidSpec, SetupError};
use crate::rootfs::{make_dir, make_file};
use crate::{Mount, MountKind, MountRestriction, Propagation, Spec, Submounts};

/// The type of a mount point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MountpointType {
    Directory,
    File,
}

/// A detached mount and its target in the container.
#[derive(Debug)]
pub(crate) struct PreparedMount {
    pub target: PathBuf,
    pub mountpoint_type: MountpointType,
    pub tree: DetachedMount,
}

/// Prepares the mounts of a spec, except images.
pub(crate) fn prepare_mounts<'a>(
    mounts: impl IntoIterator<Item = &'a Mount>,
) -> Result<Vec<PreparedMount>, SetupError> {
    mounts.into_iter().filter_map(|mount| prepare_mount(mount).transpose()).collect()
}

/// Prepares the inline files of a spec, which were written to `paths`. A mount with the same target takes precedence.
pub(crate) fn prepare_files(spec: &Spec, paths: &[PathBuf]) -> Result<Vec<PreparedMount>, SetupError> {
    let mut prepared_mounts = Vec::with_capacity(paths.len());
    for (file, path) in spec.files.iter().zip(paths) {
        if spec.mounts.iter().any(|mount| mount.target == file.target) {
            continue;
        }
        let failed = |error| SetupError::io(format!("mount {}", file.target.display()), error);
        let source = open(path).map_err(failed)?;
        let tree = DetachedMount::of(&source, Depth::Top).map_err(failed)?;
        if file.read_only {
            tree.set_attributes(flags::READ_ONLY, Depth::Top).map_err(failed)?;
        }
        prepared_mounts.push(PreparedMount {
            target: file.target.clone(),
            mountpoint_type: MountpointType::File,
            tree,
        });
    }
    Ok(prepared_mounts)
}

/// Sorts mounts by depth, so that parents are attached first.
pub(crate) fn sort(prepared_mounts: &mut [PreparedMount]) {
    prepared_mounts.sort_by_key(|prepared| prepared.target.components().count());
}

/// Attaches a mount to a target, which is resolved within the root file system and created if missing.
pub(crate) fn attach(
    root: &File,
    target: &Path,
    mountpoint_type: MountpointType,
    tree: &DetachedMount,
) -> Result<(), SetupError> {
    let mountpoint = match mountpoint_type {
        MountpointType::Directory => make_dir(root, target),
        MountpointType::File => make_file(root, target),
    };
    tree.attach(&mountpoint?).map_err(|error| match error.raw_os_error() {
        Some(libc::ENOTDIR) => SetupError::MountpointType(target.to_owned()),
        _ => SetupError::io(format!("mount on {}", target.display()), error),
    })
}

fn restriction_flag(restriction: MountRestriction) -> u64 {
    match restriction {
        MountRestriction::NoSuid => flags::NO_SUID,
        MountRestriction::NoDev => flags::NO_DEV,
        MountRestriction::NoExec => flags::NO_EXEC,
    }
}

fn prepare_mount(mount: &Mount) -> Result<Option<PreparedMount>, SetupError> {
    let target = mount.target.clone();
    let prepared = match &mount.kind {
        MountKind::Image { .. } => return Ok(None),
        MountKind::Bind { source, subpath, propagation, submounts, restrictions } => {
            let source_file = open_source(source, subpath.as_deref())?;
            let failed = |error| SetupError::io(format!("bind {}", source.display()), error);
            let is_dir = source_file.metadata().map_err(failed)?.is_dir();
            let depth = if *submounts == Submounts::Excluded { Depth::Top } else { Depth::Whole };
            let tree = DetachedMount::of(&source_file, depth).map_err(failed)?;
            let propagation = match propagation {
                Propagation::Private => MS_PRIVATE,
                Propagation::Slave => MS_SLAVE,
                Propagation::Shared => MS_SHARED,
            };
            tree.set_propagation(propagation, depth).map_err(failed)?;
            for restriction in restrictions {
                tree.set_attributes(restriction_flag(*restriction), depth).map_err(failed)?;
            }
            if mount.read_only {
                let depth = if *submounts == Submounts::Included { Depth::Whole } else { Depth::Top };
                tree.set_attributes(flags::READ_ONLY, depth).map_err(failed)?;
            }
            PreparedMount {
                target,
                mountpoint_type: if is_dir { MountpointType::Directory } else { MountpointType::File },
                tree,
            }
        }
        MountKind::InMemoryFile { source } => {
            let failed = |error| SetupError::io(format!("mount in-memory file {}", target.display()), error);
            let tree = DetachedMount::of(&open(source).map_err(failed)?, Depth::Top).map_err(failed)?;
            tree.set_propagation(MS_PRIVATE, Depth::Top).map_err(failed)?;
            if mount.read_only {
                tree.set_attributes(flags::READ_ONLY, Depth::Top).map_err(failed)?;
            }
            PreparedMount { target, mountpoint_type: MountpointType::File, tree }
        }
        MountKind::Tmpfs { size_bytes, mode, options } => {
            let mut tmpfs = tmpfs_options(*size_bytes, *mode, options)?;
            if mount.read_only {
                tmpfs.flags |= flags::READ_ONLY;
            }
            let tree = DetachedMount::tmpfs(&tmpfs.data, tmpfs.flags)
                .map_err(|error| SetupError::io(format!("create a tmpfs for {}", target.display()), error))?;
            PreparedMount { target, mountpoint_type: MountpointType::Directory, tree }
        }
    };
    Ok(Some(prepared))
}

/// Opens the source of a mount. The subpath cannot leave the source, even if symbolic links change concurrently
/// (`RESOLVE_BENEATH`).
pub(crate) fn open_source(source: &Path, subpath: Option<&Path>) -> Result<File, SetupError> {
    let source_file =
        open(source).map_err(|error| SetupError::io(format!("open {}", source.display()), error))?;
    let Some(subpath) = subpath else { return Ok(source_file) };
    let how = OpenHow::new()
        .flags(OFlag::O_PATH | OFlag::O_CLOEXEC)
        .resolve(ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_MAGICLINKS);
    openat2(&source_file, subpath, how).map(File::from).map_err(|errno| match errno {
        nix::errno::Errno::EXDEV => {
            SetupError::EscapingSubpath { subpath: subpath.to_owned(), root: source.to_owned() }
        }
        errno => {
            SetupError::syscall(format!("open subpath {} of {}", subpath.display(), source.display()), errno)
        }
    })
}

/// Opens a path with `O_PATH`.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    use std::os::unix::fs::OpenOptionsExt;

    std::fs::OpenOptions::new().read(true).custom_flags(libc::O_PATH).open(path)
}

/// The parameters of a tmpfs.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Tmpfs {
    flags: u64,
    /// Options of the file system itself, as opposed to mount flags.
    data: Vec<String>,
}

/// Parses tmpfs options as `mount(8)` does; the last of contradicting options wins.
pub(crate) fn tmpfs_options(
    size_bytes: Option<u64>,
    mode: Option<u32>,
    options: &[String],
) -> Result<Tmpfs, InvalidSpec> {
    // Option, affected flags, new value of these flags.
    const FLAGS: &[(&str, u64, u64)] = &[
        ("ro", flags::READ_ONLY, flags::READ_ONLY),
        ("rw", flags::READ_ONLY, 0),
        ("nosuid", flags::NO_SUID, flags::NO_SUID),
        ("suid", flags::NO_SUID, 0),
        ("nodev", flags::NO_DEV, flags::NO_DEV),
        ("dev", flags::NO_DEV, 0),
        ("noexec", flags::NO_EXEC, flags::NO_EXEC),
        ("exec", flags::NO_EXEC, 0),
        ("noatime", flags::ATIME, flags::NO_ATIME),
        ("relatime", flags::ATIME, 0),
        ("atime", flags::ATIME, 0),
        ("strictatime", flags::ATIME, flags::STRICT_ATIME),
        ("nodiratime", flags::NO_DIR_ATIME, flags::NO_DIR_ATIME),
        ("diratime", flags::NO_DIR_ATIME, 0),
    ];
    const DATA: &[&str] = &["size", "mode", "uid", "gid", "nr_inodes", "nr_blocks", "mpol", "huge"];
    // The mount has no peers, so its propagation has no effect; the others are the default.
    const IGNORED: &[&str] = &[
        "defaults",
        "private",
        "rprivate",
        "slave",
        "rslave",
        "shared",
        "rshared",
        "async",
        "nomand",
        "tmpcopyup",
    ];

    let mut tmpfs = Tmpfs { flags: flags::NO_SUID | flags::NO_DEV | flags::NO_EXEC, data: Vec::new() };
    let mut set = |key: &str, value: String| {
        tmpfs.data.retain(|existing: &String| existing.split('=').next() != Some(key));
        tmpfs.data.push(format!("{key}={value}"));
    };
    set("mode", format!("{:o}", mode.unwrap_or(0o1777)));
    if let Some(bytes) = size_bytes {
        set("size", bytes.to_string());
    }
    for option in options {
        if let Some((_, touched, value)) = FLAGS.iter().find(|(name, ..)| name == option) {
            tmpfs.flags = tmpfs.flags & !touched | value;
            continue;
        }
        match option.split_once('=') {
            Some((key, value)) if DATA.contains(&key) => set(key, value.to_owned()),
            None if IGNORED.contains(&option.as_str()) => {}
            _ => return Err(InvalidSpec::TmpfsOption(option.clone())),
        }
    }
    Ok(tmpfs)
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: u64 = flags::NO_SUID | flags::NO_DEV | flags::NO_EXEC;

    fn check(size_bytes: Option<u64>, mode: Option<u32>, options: &str, expected: Result<(u64, &str), &str>) {
        let options: Vec<String> = options.split(',').filter(|o| !o.is_empty()).map(str::to_owned).collect();
        let made = tmpfs_options(size_bytes, mode, &options).map(|made| (made.flags, made.data.join(",")));
        let made = made.as_ref().map(|(flags, data)| (*flags, data.as_str())).map_err(ToString::to_string);
        assert_eq!(made, expected.map_err(str::to_owned), "{options:?}");
    }

    #[test]
    fn tmpfs_has_restrictive_flags_by_default() {
        check(None, None, "", Ok((USUAL, "mode=1777")));
        check(Some(4096), Some(0o700), "", Ok((USUAL, "mode=700,size=4096")));
        check(None, None, "exec,suid,dev", Ok((0, "mode=1777")));
        check(None, None, "exec,noexec,ro", Ok((USUAL | flags::READ_ONLY, "mode=1777")));
        check(None, None, "rw,noatime,rprivate", Ok((USUAL | flags::NO_ATIME, "mode=1777")));
    }

    #[test]
    fn later_options_of_a_tmpfs_win() {
        check(
            Some(1),
            None,
            "size=64k,uid=33,gid=34,mode=0750",
            Ok((USUAL, "size=64k,uid=33,gid=34,mode=0750")),
        );
    }

    #[test]
    fn unknown_options_of_a_tmpfs_are_refused() {
        check(None, None, "size", Err("invalid tmpfs option \"size\""));
        check(None, None, "lowerdir=/etc", Err("invalid tmpfs option \"lowerdir=/etc\""));
        check(None, None, "bind", Err("invalid tmpfs option \"bind\""));
    }
}
