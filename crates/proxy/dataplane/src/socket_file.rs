//! The files of stored Unix sockets, which are hidden while no daemon runs.
//!
//! A client that connects to a stored socket waits for the next daemon. That is right for containers that have the file
//! mounted. Clients on the host use its path, and should fail at once: the file is renamed.

use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};

/// More than the backlog of a socket holds, so that clients that keep connecting cannot prolong the work.
const WAITING_CLIENTS_MAX: usize = 65_536;

/// The file of a listening Unix socket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SocketFile {
    pub path: PathBuf,
    /// The name under which the socket is stored: see [`SocketFile::name_of`].
    pub name: String,
}

/// The files of a daemon's sockets, and the file that the daemon locks as long as it runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaemonSockets {
    pub lock_file: PathBuf,
    pub files: Vec<SocketFile>,
}

impl SocketFile {
    /// Describes the socket that is at a path now.
    pub fn at(path: &Path) -> io::Result<Self> {
        Ok(Self { path: path.to_owned(), name: Self::name_of(path, path)? })
    }

    /// Returns the name under which the socket in a file is stored if it is served at a path.
    pub fn name_of(file: &Path, path: &Path) -> io::Result<String> {
        let file = fs::symlink_metadata(file)?;
        Ok(format!("{}:{} {}", file.dev(), file.ino(), path.display()))
    }

    /// Returns the path of a socket while there is no daemon: in the same directory, so that it can be renamed.
    pub fn hidden_path(path: &Path) -> PathBuf {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        path.with_file_name(format!(".{name}.kept"))
    }

    /// Hides the file. Returns `false` if it was not at its path, or after an error, which is logged.
    pub fn hide(&self) -> bool {
        let Self { path, name } = self;
        // Another daemon may have replaced the socket by its own.
        Self::name_of(path, path).is_ok_and(|found| found == *name)
            && fs::rename(path, Self::hidden_path(path))
                .inspect_err(|error| {
                    tracing::warn!(path = %path.display(), %error, "cannot hide the socket of the Engine API: its clients will wait for the next daemon");
                })
                .is_ok()
    }

    /// Hides the file of a socket that nobody serves, and closes the connections that have arrived while it was visible.
    pub fn hide_and_disconnect(&self, socket: &OwnedFd) {
        if !self.hide() {
            return;
        }
        let listener = socket.try_clone().map(UnixListener::from);
        match listener.and_then(|listener| listener.set_nonblocking(true).map(|()| listener)) {
            Ok(listener) => {
                listener.incoming().take(WAITING_CLIENTS_MAX).map_while(Result::ok).for_each(drop)
            }
            Err(error) => {
                tracing::warn!(path = %self.path.display(), %error, "cannot disconnect waiting clients")
            }
        }
    }
}

/// Blocks until no daemon runs, however it ends. The next one cannot start until the result is dropped.
pub(crate) fn wait_until_no_daemon(lock_file: &Path) -> io::Result<Flock<File>> {
    Flock::lock(File::open(lock_file)?, FlockArg::LockExclusive).map_err(|(_, errno)| errno.into())
}
