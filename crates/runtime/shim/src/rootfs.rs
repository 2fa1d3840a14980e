//! The container's root file system: overlayfs, mounted in the shim's own mount namespace.
//!
//! The kernel unmounts it when the shim and the container have exited, even if they are killed, so no mount can leak
//! to the host.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, openat, readlinkat};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{Mode, mkdirat};
use nix::unistd::{chdir, fchdir, pivot_root};

use crate::error::SetupError;
use crate::kernel::open_in_root;
use crate::paths::ContainerPaths;
use crate::{Spec, init};

/// Space for what the container appends to its inline files, such as a blocklist in `/etc/hosts`. It counts as memory of
/// the container.
const SCRATCH_BYTES: usize = 64 << 20;
/// The file by which programs recognize a container.
const DOCKERENV: &str = "/.dockerenv";
const MTAB: &str = "/etc/mtab";
const PAGE_BYTES: usize = 4096;
/// The maximum number of symbolic links in a path, as in the kernel (`MAXSYMLINKS`).
const LINKS_MAX: usize = 40;

/// Creates a mount namespace for the shim, into which later mounts of the host still propagate.
pub(crate) fn unshare_mounts() -> Result<(), SetupError> {
    unshare(CloneFlags::CLONE_NEWNS)
        .map_err(|errno| SetupError::syscall("create a mount namespace", errno))?;
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_SLAVE, None::<&str>)
        .map_err(|errno| SetupError::syscall("change the propagation of the host's mounts", errno))
}

/// Mounts a tmpfs for the shim's temporary files, and creates the lowest layer: the inline files' mount points, and
/// the files that Docker adds to each container.
///
/// Directories on disk would cost a dozen inodes at each start, and their removal afterwards.
pub(crate) fn mount_scratch(paths: &ContainerPaths, spec: &Spec) -> Result<(), SetupError> {
    let scratch = paths.scratch();
    let contents: usize =
        spec.files.iter().map(|file| file.contents.len().next_multiple_of(PAGE_BYTES)).sum();
    // The container can write to its inline files, so the size of the tmpfs is limited.
    let options = format!("mode=700,size={}", contents + SCRATCH_BYTES);
    mount(Some("tmpfs"), &scratch, Some("tmpfs"), MsFlags::MS_NODEV, Some(options.as_str()))
        .map_err(|errno| SetupError::syscall(format!("mount a tmpfs on {}", scratch.display()), errno))?;
    for dir in [paths.rootfs(), paths.files(), paths.mountpoints()] {
        new_dir(&dir)?;
    }
    for dir in ["dev", "etc", "proc", "sys"] {
        new_dir(&paths.mountpoints().join(dir))?;
    }
    // Symbolic links of the image can be ignored: its own files hide those of the lowest layer.
    for file in &spec.files {
        create_mountpoint(&paths.mountpoints(), &file.target)?;
    }
    if spec.init {
        create_mountpoint(&paths.mountpoints(), Path::new(init::PATH))?;
    }
    create_mountpoint(&paths.mountpoints(), Path::new(DOCKERENV))?;
    // A mount on the link would end up in `/proc`.
    let mut targets =
        spec.mounts.iter().map(|mount| &mount.target).chain(spec.files.iter().map(|file| &file.target));
    if targets.any(|target| target.starts_with(MTAB)) {
        return Ok(());
    }
    symlink("/proc/mounts", paths.mountpoints().join(&MTAB[1..]))
        .map_err(|error| SetupError::io(format!("create {MTAB}"), error))
}

/// Creates an empty file as a mount point, unless something exists at this path.
fn create_mountpoint(skeleton: &Path, target: &Path) -> Result<(), SetupError> {
    let names = target.components().filter(|part| *part != Component::RootDir).collect::<Vec<_>>();
    let is_plain = names.iter().all(|part| matches!(part, Component::Normal(_)));
    let Some((_, parents)) = names.split_last().filter(|_| is_plain) else { return Ok(()) };
    let dir = skeleton.join(parents.iter().collect::<PathBuf>());
    let path = skeleton.join(names.iter().collect::<PathBuf>());
    let created = File::create_new(&path).or_else(|error| match error.kind() {
        io::ErrorKind::NotFound => fs::create_dir_all(&dir).and_then(|()| File::create_new(&path)),
        _ => Err(error),
    });
    match created {
        Err(error)
            if !matches!(error.kind(), io::ErrorKind::AlreadyExists | io::ErrorKind::NotADirectory) =>
        {
            Err(SetupError::io(format!("create file {}", path.display()), error))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

fn new_dir(path: &Path) -> Result<(), SetupError> {
    fs::create_dir(path)
        .map_err(|error| SetupError::io(format!("create directory {}", path.display()), error))
}

/// Mounts the root file system and opens it.
pub(crate) fn mount_root(paths: &ContainerPaths, layers: &[PathBuf]) -> Result<File, SetupError> {
    let (skeleton, rootfs) = (paths.mountpoints(), paths.rootfs());
    let lower: Vec<&Path> = layers.iter().chain([&skeleton]).map(AsRef::as_ref).collect();
    let (upper, work) = (open_layer(&paths.upper())?, open_layer(&paths.work())?);
    let writable = format!(",upperdir={},workdir={}", fd_path(&upper), fd_path(&work));
    mount_overlay(&rootfs, &lower, &writable, MsFlags::empty())?;
    open_layer(&rootfs)
}

/// Mounts layers with overlayfs, topmost first; further options start with a comma.
pub(crate) fn mount_overlay(
    target: &Path,
    lower: &[&Path],
    extra_options: &str,
    flags: MsFlags,
) -> Result<(), SetupError> {
    let lower: Vec<File> = lower.iter().map(|layer| open_layer(layer)).collect::<Result<_, _>>()?;
    let names: Vec<String> = lower.iter().map(fd_path).collect();
    let options = format!("lowerdir={}{extra_options}", names.join(":"));
    mount(Some("overlay"), target, Some("overlay"), flags, Some(options.as_str())).map_err(|errno| {
        SetupError::syscall(
            format!("mount {} layers with overlayfs at {}", lower.len(), target.display()),
            errno,
        )
    })
}

fn open_layer(path: &Path) -> Result<File, SetupError> {
    let mut options = OpenOptions::new();
    options.read(true).custom_flags(libc::O_PATH | libc::O_DIRECTORY);
    options.open(path).map_err(|error| SetupError::io(format!("open layer {}", path.display()), error))
}

/// Returns a short path to an open file. The options of `mount(2)` are limited to a page, and in layer names some
/// characters would need escaping.
pub(crate) fn fd_path(file: &File) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

/// Makes a mounted file system the root of this process's mount namespace, and unmounts all others.
pub(crate) fn enter(rootfs: &Path) -> nix::Result<()> {
    let old_root =
        nix::fcntl::open("/", OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC, Mode::empty())?;
    chdir(rootfs)?;
    // The former root is mounted over the new one, so no directory is needed for it.
    pivot_root(".", ".")?;
    fchdir(&old_root)?;
    // The host's mounts must not be unmounted too.
    mount(None::<&str>, ".", None::<&str>, MsFlags::MS_REC | MsFlags::MS_SLAVE, None::<&str>)?;
    umount2(".", MntFlags::MNT_DETACH)?;
    chdir("/")
}

/// Makes the root mount of this process shared.
pub(crate) fn share() -> nix::Result<()> {
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_SHARED, None::<&str>)
}

/// Creates a directory with its parents and opens it. Symbolic links are resolved within the root file system.
pub(crate) fn make_dir(root: &File, path: &Path) -> Result<File, SetupError> {
    let failed = |error| SetupError::io(format!("create directory {}", path.display()), error);
    let flags = libc::O_PATH | libc::O_DIRECTORY;
    match open_in_root(root, path, flags) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        other => return other.map_err(failed),
    }
    let reversed =
        |path: &Path| path.components().rev().map(|part| part.as_os_str().to_owned()).collect::<Vec<_>>();
    let (mut remaining, mut current, mut links) = (reversed(path), PathBuf::from("."), 0);
    while let Some(name) = remaining.pop() {
        match Path::new(&name).components().next() {
            Some(Component::Normal(_)) => {}
            Some(Component::ParentDir) => {
                // The parent of the root is the root.
                current = current
                    .parent()
                    .filter(|parent| !parent.as_os_str().is_empty())
                    .unwrap_or(Path::new("."))
                    .to_owned();
                continue;
            }
            Some(Component::RootDir) => {
                current = PathBuf::from(".");
                continue;
            }
            Some(Component::CurDir | Component::Prefix(_)) | None => continue,
        }
        let parent = open_in_root(root, &current, flags).map_err(failed)?;
        match mkdirat(&parent, Path::new(&name), Mode::from_bits_truncate(0o755)) {
            Ok(()) => current.push(&name),
            Err(Errno::EEXIST) => match readlinkat(&parent, Path::new(&name)) {
                Ok(target) if links < LINKS_MAX => {
                    links += 1;
                    remaining.extend(reversed(Path::new(&target)));
                }
                Ok(_) => return Err(failed(Errno::ELOOP.into())),
                Err(_) => current.push(&name),
            },
            Err(errno) => return Err(failed(errno.into())),
        }
    }
    open_in_root(root, &current, flags).map_err(failed)
}

/// Creates an empty file with its parents, unless something exists at this path, and opens it. Symbolic links are
/// resolved within the root file system, and a dangling one gets its target.
pub(crate) fn make_file(root: &File, path: &Path) -> Result<File, SetupError> {
    let failed = |error| SetupError::io(format!("create file {}", path.display()), error);
    let mut current = path.to_owned();
    for _ in 0..=LINKS_MAX {
        match open_in_root(root, &current, libc::O_PATH) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            other => return other.map_err(failed),
        }
        let (Some(parent), Some(name)) = (current.parent(), current.file_name()) else {
            return Err(failed(io::ErrorKind::InvalidInput.into()));
        };
        let directory = make_dir(root, parent)?;
        let flags = OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        // The kernel would follow a dangling link out of the root, so `O_EXCL` refuses it, and it is followed here.
        match openat(&directory, Path::new(name), flags, Mode::from_bits_truncate(0o644)) {
            Ok(_) => return open_in_root(root, &current, libc::O_PATH).map_err(failed),
            Err(Errno::EEXIST) => {
                if let Ok(target) = readlinkat(&directory, Path::new(name)) {
                    current = parent.join(target);
                }
            }
            Err(errno) => return Err(failed(errno.into())),
        }
    }
    Err(failed(Errno::ELOOP.into()))
}

/// Writes the inline files of a spec, and returns their paths on the host.
pub(crate) fn write_files(container_paths: &ContainerPaths, spec: &Spec) -> Result<Vec<PathBuf>, SetupError> {
    let mut paths = Vec::with_capacity(spec.files.len());
    for (number, file) in spec.files.iter().enumerate() {
        let path = container_paths.inline_file(number);
        fs::write(&path, &file.contents)
            .and_then(|()| fs::set_permissions(&path, Permissions::from_mode(file.mode)))
            .map_err(|error| {
                SetupError::io(format!("write {} for {}", path.display(), file.target.display()), error)
            })?;
        paths.push(path);
    }
    Ok(paths)
}
