//! Docker's default mounts, and those of the spec.
//!
//! The shim mounts most of them below the root file system, before the container's init process exists. `/proc`,
//! `/dev/mqueue` and the version 2 cgroups show the namespaces of the process that mounts them, so the init process
//! does that itself.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use cgroup::{Cgroup, Cgroups};
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::CloneFlags;
use nix::sys::stat::{Mode, mkdirat};
use nix::unistd::symlinkat;

use crate::detached_mount::{Depth, DetachedMount, flags, set_attributes};
use crate::error::SetupError;
use crate::kernel::open_in_root;
use crate::namespaces::{has_own_cgroup_namespace, run_in_namespace};
use crate::prepared_mount::{self, MountpointType, PreparedMount};
use crate::rootfs::{fd_path, make_dir};
use crate::{IpcNamespace, Spec};

const SHM_BYTES: u64 = 64 << 20;
const SHM: &str = "/dev/shm";
const CGROUP: &str = "/sys/fs/cgroup";
/// Directories that the init process mounts, or whose original files it uses.
const LATE: &[&str] = &["/proc", "/dev"];

/// Returns `true` if only the init process can attach a mount to this target.
pub(crate) fn is_late(target: &Path) -> bool {
    LATE.iter().any(|late| target.starts_with(late))
}

/// Mounts Docker's default file systems, except those that the spec replaces.
pub(crate) fn mount_defaults(
    root: &File,
    spec: &Spec,
    cgroups: &Cgroups,
    shm: Option<&DetachedMount>,
) -> Result<(), SetupError> {
    let has_mount = |target: &str| spec.mounts.iter().any(|mount| mount.target == Path::new(target));
    // A symbolic link of the image could put them below another mount, whose files would then pass for the kernel's.
    for dir in ["/dev", "/proc", "/sys"] {
        open_in_root(root, Path::new(dir), libc::O_PATH | libc::O_DIRECTORY | libc::O_NOFOLLOW)
            .map_err(|source| SetupError::LinkedSystemDirectory { dir, source })?;
    }
    let safe = MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_STRICTATIME;
    mount_in_root(root, "/dev", |target| mount_new("tmpfs", target, flags, "mode=755,size=65536k"))?;
    let options = "newinstance,ptmxmode=0666,mode=0620,gid=5";
    mount_in_root(root, "/dev/pts", |target| mount_new("devpts", target, safe, options))?;
    match shm {
        _ if has_mount(SHM) || spec.ipc == IpcNamespace::WithoutShm => {}
        Some(tree) => prepared_mount::attach(root, Path::new(SHM), MountpointType::Directory, tree)?,
        None => {
            let options = format!("mode=1777,size={}", spec.shm_bytes.unwrap_or(SHM_BYTES));
            mount_in_root(root, SHM, |target| {
                mount_new("tmpfs", target, safe | MsFlags::MS_NODEV, &options)
            })?;
        }
    }
    if !has_mount("/sys") { mount_sysfs(root, spec, cgroups) } else { Ok(()) }
}

/// Attaches mounts, which must be sorted by depth.
pub(crate) fn attach_all(root: &File, prepared_mounts: &[PreparedMount]) -> Result<(), SetupError> {
    prepared_mounts.iter().try_for_each(|PreparedMount { target, mountpoint_type, tree }| {
        prepared_mount::attach(root, target, *mountpoint_type, tree)
    })
}

/// Returns the `/dev/shm` of the host or of another container if the spec shares it.
pub(crate) fn shared_memory(ipc: &IpcNamespace) -> Result<Option<DetachedMount>, SetupError> {
    let take = || {
        let root = File::open("/").map_err(|error| SetupError::io("open /", error))?;
        let dir = open_in_root(&root, Path::new(SHM), libc::O_PATH | libc::O_DIRECTORY | libc::O_NOFOLLOW);
        let tree = dir.and_then(|dir| DetachedMount::of(&dir, Depth::Top));
        tree.map(Some).map_err(|error| SetupError::io(format!("share {SHM}"), error))
    };
    match ipc {
        IpcNamespace::Private | IpcNamespace::Shareable | IpcNamespace::WithoutShm => Ok(None),
        IpcNamespace::Host => take(),
        IpcNamespace::Joined(namespace) => {
            run_in_namespace(&namespace.with_file_name("mnt"), CloneFlags::CLONE_NEWNS, take)
        }
    }
}

/// Mounts the file systems that show the namespaces of the calling process, which must be the container's init
/// process.
pub(crate) fn mount_pseudo_file_systems(
    root: &File,
    spec: &Spec,
    cgroups: &Cgroups,
) -> Result<(), SetupError> {
    let restricted = flags::NO_SUID | flags::NO_DEV | flags::NO_EXEC;
    // With a symbolic link in the image, the paths to be masked would not be those of this mount.
    let target = open_in_root(root, Path::new("/proc"), libc::O_PATH | libc::O_DIRECTORY | libc::O_NOFOLLOW);
    target
        .and_then(|target| DetachedMount::new(c"proc", "proc", &[], restricted)?.attach(&target))
        .map_err(|error| SetupError::io("mount on /proc", error))?;
    let attach = |target: &str, tree: io::Result<DetachedMount>| {
        let tree = tree.map_err(|error| SetupError::io(format!("create a mount for {target}"), error))?;
        prepared_mount::attach(root, Path::new(target), MountpointType::Directory, &tree)
    };
    attach("/dev/mqueue", DetachedMount::new(c"mqueue", "mqueue", &[], restricted))?;
    if cgroups.version_1().is_empty() && has_own_cgroup_namespace(spec, cgroups) && !replaces_cgroups(spec) {
        let access = if spec.privileged { 0 } else { flags::READ_ONLY };
        attach(CGROUP, DetachedMount::new(c"cgroup2", "cgroup", &[], restricted | access))?;
    }
    Ok(())
}

/// Returns `true` if a mount of the spec hides the cgroups.
fn replaces_cgroups(spec: &Spec) -> bool {
    spec.mounts.iter().any(|mount| Path::new(CGROUP).starts_with(&mount.target))
}

/// Mounts sysfs, which shows the network namespace of the process that mounts it, and the cgroups of the host's cgroup
/// namespace.
fn mount_sysfs(root: &File, spec: &Spec, cgroups: &Cgroups) -> Result<(), SetupError> {
    let restricted = MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC | MsFlags::MS_NODEV;
    let flags = restricted | access(!spec.privileged);
    let mount_sys = || mount_in_root(root, "/sys", |target| mount_new("sysfs", target, flags, ""));
    match &spec.network_namespace {
        Some(path) => run_in_namespace(path, CloneFlags::CLONE_NEWNET, mount_sys)?,
        None => mount_sys()?,
    }
    if replaces_cgroups(spec) {
        return Ok(());
    }
    let hierarchies = cgroups.version_1();
    if hierarchies.is_empty() {
        return match cgroups.version_2() {
            // A new mount would reset the options of the host's, such as `nsdelegate`.
            Some(cgroup) if !has_own_cgroup_namespace(spec, cgroups) => {
                bind(root, Path::new(CGROUP), cgroup.mount, flags)
            }
            Some(_) | None => Ok(()),
        };
    }
    mount_in_root(root, CGROUP, |target| mount_new("tmpfs", target, restricted, "mode=755"))?;
    mount_hierarchies(root, spec, &hierarchies)
}

/// Mounts the container's version 1 cgroups into the empty tmpfs at [`CGROUP`].
fn mount_hierarchies(root: &File, spec: &Spec, hierarchies: &[Cgroup<'_>]) -> Result<(), SetupError> {
    let cgroup_dir = open_in_root(root, Path::new(CGROUP), libc::O_PATH)
        .map_err(|error| SetupError::io(format!("open {CGROUP} of the container"), error))?;
    for &Cgroup { mount: hierarchy, dir, .. } in hierarchies {
        // [`JoinableCgroups::create`](cgroup::JoinableCgroups::create) runs later, and accepts existing cgroups.
        fs::create_dir_all(dir)
            .map_err(|error| SetupError::io(format!("create cgroup {}", dir.display()), error))?;
        let Some(name) = hierarchy.file_name() else { continue };
        // The tmpfs has no links of the image, so the path cannot leave it.
        let target = Path::new(&fd_path(&cgroup_dir)).join(name);
        let mounted = match mkdirat(&cgroup_dir, name, Mode::from_bits_truncate(0o755)) {
            Ok(()) | Err(Errno::EEXIST) => {
                mount(Some(dir), &target, None::<&str>, MsFlags::MS_BIND, None::<&str>)
            }
            Err(errno) => Err(errno),
        };
        mounted.map_err(|errno| SetupError::syscall(format!("mount cgroup {}", dir.display()), errno))?;
        // Controllers that share a hierarchy, as in `cpu,cpuacct`, are looked for by their own names too.
        for controller in
            name.to_str().filter(|name| name.contains(',')).into_iter().flat_map(|name| name.split(','))
        {
            symlinkat(name, &cgroup_dir, controller).map_err(|errno| {
                SetupError::syscall(format!("create symbolic link {CGROUP}/{controller}"), errno)
            })?;
        }
    }
    let access = if spec.privileged { 0 } else { flags::READ_ONLY };
    set_attributes(&cgroup_dir, flags::NO_SUID | flags::NO_DEV | flags::NO_EXEC | access, Depth::Whole)
        .map_err(|error| SetupError::io(format!("restrict the mounts in {CGROUP}"), error))
}

fn access(read_only: bool) -> MsFlags {
    if read_only { MsFlags::MS_RDONLY } else { MsFlags::empty() }
}

fn bind(root: &File, target: &Path, source: &Path, flags: MsFlags) -> Result<(), SetupError> {
    mount_in_root(root, target, |target| {
        mount(Some(source), target, None::<&str>, MsFlags::MS_BIND, None::<&str>)
    })?;
    // The open descriptor refers to the directory below the new mount, so the path is resolved again.
    if flags.is_empty() { Ok(()) } else { mount_in_root(root, target, |target| remount(target, flags)) }
}

fn remount(target: &Path, flags: MsFlags) -> nix::Result<()> {
    mount(None::<&str>, target, None::<&str>, MsFlags::MS_REMOUNT | MsFlags::MS_BIND | flags, None::<&str>)
}

fn mount_new(kind: &str, target: &Path, flags: MsFlags, options: &str) -> nix::Result<()> {
    mount(Some(kind), target, Some(kind), flags, Some(options))
}

/// Calls `mounted` with a path to the target, which is resolved within the root file system and created if missing.
fn mount_in_root(
    root: &File,
    target: impl AsRef<OsStr>,
    mounted: impl FnOnce(&Path) -> nix::Result<()>,
) -> Result<(), SetupError> {
    let target = Path::new(target.as_ref());
    let mountpoint = make_dir(root, target)?;
    let name = PathBuf::from(fd_path(&mountpoint));
    mounted(&name).map_err(|errno| SetupError::io(format!("mount on {}", target.display()), errno.into()))
}
