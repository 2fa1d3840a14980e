//! Creation of device nodes, and of the symbolic links in `/dev`.

use std::fs::File;
use std::path::Path;

use cgroup::{Access, DeviceKind};
use nix::errno::Errno;
use nix::fcntl::AtFlags;
use nix::sys::stat::{Mode, SFlag, makedev, mknodat, umask};
use nix::unistd::{Gid, Uid, fchownat, symlinkat};

use crate::devices::DeviceNode;
use crate::error::SetupError;
use crate::rootfs::make_dir;

/// The name, the major and the minor number of the character devices that every container has.
const DEFAULT_NODES: &[(&str, u32, u32)] = &[
    ("/dev/null", 1, 3),
    ("/dev/zero", 1, 5),
    ("/dev/full", 1, 7),
    ("/dev/random", 1, 8),
    ("/dev/urandom", 1, 9),
    ("/dev/tty", 5, 0),
];
/// Symbolic links in `/dev` and their targets.
const LINKS: &[(&str, &str)] = &[
    ("fd", "/proc/self/fd"),
    ("stdin", "/proc/self/fd/0"),
    ("stdout", "/proc/self/fd/1"),
    ("stderr", "/proc/self/fd/2"),
    ("ptmx", "pts/ptmx"),
];
const KCORE: &str = "/proc/kcore";

/// Creates the default device nodes, except those that `nodes` replaces, and the given ones.
pub(crate) fn create(root: &File, nodes: &[DeviceNode]) -> Result<(), SetupError> {
    let defaults = DEFAULT_NODES.iter().map(|(target, major, minor)| DeviceNode {
        target: target.into(),
        kind: DeviceKind::Character,
        major: *major,
        minor: *minor,
        mode: 0o666,
        uid: 0,
        gid: 0,
        access: Access::ALL,
    });
    let is_replaced = |default: &DeviceNode| nodes.iter().any(|node| node.target == default.target);
    // The nodes have exactly the mode of the host's.
    let mask = umask(Mode::empty());
    let created = defaults
        .filter(|default| !is_replaced(default))
        .try_for_each(|node| create_node(root, &node))
        .and_then(|()| nodes.iter().try_for_each(|node| create_node(root, node)));
    umask(mask);
    created.and_then(|()| create_links(root))
}

fn create_node(root: &File, node: &DeviceNode) -> Result<(), SetupError> {
    let failed = |errno| SetupError::syscall(format!("create device {}", node.target.display()), errno);
    let (Some(parent), Some(name)) = (node.target.parent(), node.target.file_name()) else {
        return Err(SetupError::UnnamedDevice(node.target.clone()));
    };
    let parent = make_dir(root, parent)?;
    let kind = match node.kind {
        DeviceKind::Block => SFlag::S_IFBLK,
        DeviceKind::Character => SFlag::S_IFCHR,
    };
    let number = makedev(node.major.into(), node.minor.into());
    match mknodat(&parent, Path::new(name), kind, Mode::from_bits_truncate(node.mode), number) {
        // The node exists since an earlier start.
        Ok(()) | Err(Errno::EEXIST) => {}
        Err(errno) => return Err(failed(errno)),
    }
    let (uid, gid) = (Some(Uid::from_raw(node.uid)), Some(Gid::from_raw(node.gid)));
    fchownat(&parent, Path::new(name), uid, gid, AtFlags::AT_SYMLINK_NOFOLLOW).map_err(failed)
}

fn create_links(root: &File) -> Result<(), SetupError> {
    let dev = make_dir(root, Path::new("/dev"))?;
    // Not every kernel has this file.
    let kcore = Path::new(KCORE).exists().then_some(("core", KCORE));
    for (name, target) in LINKS.iter().copied().chain(kcore) {
        match symlinkat(target, &dev, name) {
            // A device of the spec has this name.
            Ok(()) | Err(Errno::EEXIST) => {}
            Err(errno) => {
                return Err(SetupError::syscall(format!("create symbolic link /dev/{name}"), errno));
            }
        }
    }
    Ok(())
}
