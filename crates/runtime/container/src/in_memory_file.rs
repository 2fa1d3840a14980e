//! In-memory files of containers, such as secrets, which are never written to a disk.
//!
//! The host keeps them in a tmpfs until the container's program runs. After that only the container's bind mounts
//! refer to them, so the kernel frees them when the container exits for any reason.

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use blocking_task::spawn_blocking;
use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use shim::{Mount, MountKind, Spec, Started};

use crate::{Containers, Error};

/// The space that a tmpfs needs besides its files, and a file besides its content.
const OVERHEAD_BYTES: usize = 64 << 10;

/// A file in a container that exists only in memory.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("InMemoryFile {{ target: {target:?}, .. }}")]
pub struct InMemoryFile {
    /// The absolute path in the container.
    pub target: PathBuf,
    pub content: Vec<u8>,
    pub uid: u32,
    pub gid: u32,
    /// The permission bits.
    pub mode: u32,
}

/// Files and variables for one run of a container, which are in no stored specification.
#[derive(Default)]
pub struct Secrets {
    pub files: Vec<InMemoryFile>,
    /// `NAME=value` pairs without null bytes.
    pub env: Vec<String>,
}

impl Containers {
    /// Replaces the spec of a stopped container, and starts it with secrets.
    pub async fn start_with_secrets(&self, mut spec: Spec, secrets: Secrets) -> Result<Started, Error> {
        let Secrets { mut files, env } = secrets;
        let mounted = files.len();
        if !env.is_empty() {
            spec.secret_env_file = Some(self.in_memory_dir(&spec.id).join(mounted.to_string()));
            let content = env.join("\0").into_bytes();
            files.push(InMemoryFile { target: PathBuf::new(), content, uid: 0, gid: 0, mode: 0o400 });
        }
        let has_files = !files.is_empty();
        spec.mounts.extend(self.create_in_memory_files(&spec.id, files).await?.into_iter().take(mounted));
        let started = match self.redefine(&spec).await {
            Ok(()) => self.start(&spec.id).await,
            Err(error) => Err(error),
        };
        if has_files {
            self.remove_in_memory_files(&spec.id).await;
        }
        started
    }

    /// Writes files to a tmpfs for a container that is about to be created, and returns the mounts for its spec.
    pub async fn create_in_memory_files(
        &self,
        id: &str,
        files: Vec<InMemoryFile>,
    ) -> Result<Vec<Mount>, Error> {
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let dir = self.in_memory_dir(id);
        let task = spawn_blocking(move || {
            remove_files(&dir)?;
            write_files(&dir, files).inspect_err(|_| {
                // The first error is the one to report.
                let _ = remove_files(&dir);
            })
        });
        task.await.expect("writing files does not panic")
    }

    /// Removes the in-memory files from the host. A container whose program runs keeps them. Idempotent.
    pub async fn remove_in_memory_files(&self, id: &str) {
        let dir = self.in_memory_dir(id);
        spawn_blocking(move || discard_files(&dir)).await.expect("removing files does not panic");
    }

    pub(crate) fn in_memory_dir(&self, id: &str) -> PathBuf {
        self.shared.config.run.join(format!("{id}.files"))
    }
}

fn write_files(dir: &Path, files: Vec<InMemoryFile>) -> Result<Vec<Mount>, Error> {
    fs::create_dir(dir).map_err(Error::io("create directory", dir))?;
    let size = files.iter().map(|file| file.content.len() + OVERHEAD_BYTES).sum::<usize>() + OVERHEAD_BYTES;
    mount_memory(dir, size).map_err(Error::io("mount a tmpfs on", dir))?;
    let mut mounts = Vec::with_capacity(files.len());
    for (index, file) in files.into_iter().enumerate() {
        let source = dir.join(index.to_string());
        write(&source, &file).map_err(Error::io("write", &source))?;
        mounts.push(Mount { target: file.target, kind: MountKind::InMemoryFile { source }, read_only: true });
    }
    Ok(mounts)
}

/// Mounts a tmpfs with `noswap`, which Linux 6.4 introduced; on older kernels its contents may be swapped out.
fn mount_memory(dir: &Path, size: usize) -> io::Result<()> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    let options = format!("mode=700,size={size}");
    let mount_with = |options: &str| mount(Some("tmpfs"), dir, Some("tmpfs"), flags, Some(options));
    match mount_with(&format!("{options},noswap")) {
        Err(Errno::EINVAL) => mount_with(&options),
        other => other,
    }
    .map_err(io::Error::from)
}

fn write(path: &Path, file: &InMemoryFile) -> io::Result<()> {
    let mut output = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    output.write_all(&file.content)?;
    chown(path, Some(file.uid), Some(file.gid))?;
    fs::set_permissions(path, Permissions::from_mode(file.mode & 0o7777))
}

/// Removes a directory of in-memory files. Errors are only logged.
pub(crate) fn discard_files(dir: &Path) {
    if let Err(error) = remove_files(dir) {
        tracing::warn!(%error, "remove the in-memory files of a container");
    }
}

fn remove_files(dir: &Path) -> Result<(), Error> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other.map_err(Error::io("read directory", dir))?,
    };
    // Shims that were started meanwhile may have a copy of this mount in their namespace, so the files are deleted
    // first.
    for entry in entries {
        let path = entry.map_err(Error::io("read directory", dir))?.path();
        fs::remove_file(&path).map_err(Error::io("remove", path))?;
    }
    match umount2(dir, MntFlags::MNT_DETACH) {
        // The directory is not a mount point.
        Ok(()) | Err(Errno::EINVAL) => {}
        Err(errno) => return Err(Error::io("unmount", dir)(errno.into())),
    }
    fs::remove_dir(dir).map_err(Error::io("remove directory", dir))
}
