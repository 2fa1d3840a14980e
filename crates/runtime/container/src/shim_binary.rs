//! The binary of the shims, which is executed from a read-only mount.
//!
//! The processes of a container begin as copies of the shim. A container that gets hold of their `/proc/PID/exe` could
//! otherwise overwrite the binary of the host once nothing executes it (CVE-2019-5736).

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};

/// The command of the shims.
pub(crate) struct ShimBinary {
    path: PathBuf,
    args: Vec<OsString>,
    /// Kept for later shims, since removing a mount waits for an RCU grace period.
    mount: Mutex<Option<BinaryMount>>,
}

struct BinaryMount {
    /// The device and the inode of the file.
    file: (u64, u64),
    fd: Arc<OwnedFd>,
}

impl ShimBinary {
    pub(crate) fn new(command: &[OsString]) -> ShimBinary {
        let mut words = command.iter().cloned();
        let path = PathBuf::from(words.next().unwrap_or_default());
        ShimBinary {
            path: path.canonicalize().unwrap_or(path),
            args: words.collect(),
            mount: Mutex::default(),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the command with the binary of this process, for a process that enters no container.
    pub(crate) fn own_command(&self) -> Command {
        let mut command = Command::new("/proc/self/exe");
        command.arg0(&self.path).args(&self.args);
        command
    }

    /// Returns the command without the container's directory, and the mount, which must stay open until it is executed.
    ///
    /// Options are refused unless this process runs the same binary, since another version might ignore them.
    pub(crate) fn command(&self, options: &[&OsStr]) -> io::Result<(Command, Arc<OwnedFd>)> {
        let mount = self.current_mount()?;
        let program = format!("/proc/self/fd/{}", mount.as_raw_fd());
        if !options.is_empty()
            && identity(fs::metadata(&program)?) != identity(fs::metadata("/proc/self/exe")?)
        {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let mut command = Command::new(program);
        command.arg0(&self.path).args(&self.args).args(options).arg(&self.path);
        Ok((command, mount))
    }

    /// Returns a mount of the file that has the path now. After an upgrade that is the new binary, since the shim mounts
    /// itself as `docker-init`, and a deleted file cannot be mounted.
    fn current_mount(&self) -> io::Result<Arc<OwnedFd>> {
        let present = fs::metadata(&self.path).map(identity).ok();
        let mut mount = self.mount.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(mount) = mount.as_ref().filter(|mount| present.is_none_or(|file| file == mount.file)) {
            return Ok(mount.fd.clone());
        }
        let file = File::open(&self.path)?;
        let fd = Arc::new(shim::read_only_mount(&file)?);
        *mount = Some(BinaryMount { file: identity(file.metadata()?), fd: fd.clone() });
        Ok(fd)
    }
}

fn identity(metadata: fs::Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}
