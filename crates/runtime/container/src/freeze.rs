//! A freeze: a suspension with a deadline, during which the container counts as running.
//!
//! A process of its own, the freeze guard, freezes the container. It thaws it at the deadline, and when the daemon dies.
//! If the guard dies, the daemon thaws it; if both die, the container's shim does so at the deadline.

use std::io::Read;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::{fs, io};

use blocking_task::spawn_blocking;
use cgroup::Cgroups;
use nix::fcntl::OFlag;
use shim::Phase;
use shim::paths::ContainerPaths;
use shim::protocol::{FREEZE_OPTION, Request};
use tokio::io::AsyncWriteExt;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use crate::entry::ContainerEntry;
use crate::{Containers, Error};

/// A frozen container. Dropping this thaws it. Meanwhile, `pause` and `unpause` wait.
pub struct Freeze {
    cgroups: Cgroups,
    /// `None` if a user has paused the container, which stays paused.
    guard: Option<Guard>,
    pause_lock: Option<OwnedMutexGuard<()>>,
    /// The shim may discard a closed connection before it has read the deadline.
    _shim: tokio::net::UnixStream,
}

struct Guard {
    process: Child,
    connection: UnixStream,
    paths: ContainerPaths,
}

impl Containers {
    /// Suspends all processes of a container, at most until a deadline.
    pub async fn freeze(&self, id: &str, deadline: Instant) -> Result<Freeze, Error> {
        let (entry, command) = (self.entry(id)?, self.shared.shim_binary.own_command());
        let pause_lock = Some(entry.pause_lock.clone().lock_owned().await);
        let shim = send_deadline(&entry.paths, deadline).await.map_err(Error::io("freeze container", id))?;
        let task = spawn_blocking(move || -> io::Result<Freeze> {
            let mut freeze =
                Freeze { cgroups: Cgroups::find(&entry.cgroup)?, guard: None, pause_lock, _shim: shim };
            let is_paused = matches!(*entry.state.phase.borrow(), Phase::Paused(_));
            if !is_paused {
                freeze.guard.insert(Guard::start(command, &entry, deadline)?).wait_until_frozen(deadline)?;
            }
            Ok(freeze)
        });
        task.await.map_err(io::Error::other).flatten().map_err(Error::io("freeze container", id))
    }

    /// Returns `true` if a process of a container has opened a file for direct I/O. Blocks.
    pub fn uses_direct_io(&self, id: &str) -> bool {
        let Ok(entry) = self.entry(id) else { return false };
        let pids = Cgroups::find(&entry.cgroup).map(|cgroups| cgroups.processes()).unwrap_or_default();
        let listings = pids.into_iter().filter_map(|pid| fs::read_dir(format!("/proc/{pid}/fdinfo")).ok());
        listings.flatten().filter_map(|file| fs::read_to_string(file.ok()?.path()).ok()).any(|text| {
            let flags = text
                .lines()
                .find_map(|line| i32::from_str_radix(line.strip_prefix("flags:")?.trim(), 8).ok());
            flags.is_some_and(|flags| flags & OFlag::O_DIRECT.bits() != 0)
        })
    }
}

/// Awaits no reply, since the shim may be blocked by the disk of its log.
async fn send_deadline(paths: &ContainerPaths, deadline: Instant) -> io::Result<tokio::net::UnixStream> {
    let request = Request::LimitFreeze(deadline.saturating_duration_since(Instant::now()));
    let line = serde_json::to_string(&request)? + "\n";
    let mut stream = tokio::net::UnixStream::connect(&paths.socket).await?;
    stream.write_all(line.as_bytes()).await?;
    Ok(stream)
}

impl Guard {
    fn start(mut command: Command, entry: &ContainerEntry, deadline: Instant) -> io::Result<Self> {
        let (connection, other_end) = UnixStream::pair()?;
        fs::write(entry.paths.freeze_marker(), "")?;
        let limit = deadline.saturating_duration_since(Instant::now());
        command.arg(FREEZE_OPTION).arg(&entry.cgroup).arg(limit.as_millis().to_string());
        let process = command.env_clear().stdin(OwnedFd::from(other_end)).stdout(Stdio::null()).spawn()?;
        Ok(Self { process, connection, paths: entry.paths.clone() })
    }

    fn wait_until_frozen(&mut self, deadline: Instant) -> io::Result<()> {
        let limited =
            self.connection.set_read_timeout(Some(deadline.saturating_duration_since(Instant::now())));
        limited.and_then(|()| self.connection.read_exact(&mut [0])).map_err(|_no_reply| {
            io::Error::other("it has exited, or its processes were not suspended in time")
        })
    }
}

impl Freeze {
    /// Ends the freeze. Returns `true` if it has lasted until now.
    pub fn thaw(self) -> bool {
        self.cgroups.is_frozen()
    }
}

impl Drop for Freeze {
    fn drop(&mut self) {
        let Some(Guard { mut process, connection, paths }) = self.guard.take() else { return };
        // It is repeated below, since a guard that has not replied may still freeze the container.
        let _ = self.cgroups.thaw();
        drop(connection);
        let (cgroups, pause_lock) = (self.cgroups.clone(), self.pause_lock.take());
        let finish = move || {
            // Until it has exited, the guard could end a later pause.
            let _status = process.kill().and_then(|()| process.wait());
            end(Ok(cgroups), &paths);
            drop(pause_lock);
        };
        match tokio::runtime::Handle::try_current() {
            Ok(runtime) => drop(runtime.spawn_blocking(finish)),
            Err(_no_runtime) => finish(),
        }
    }
}

/// Ends a freeze that an earlier daemon has left.
pub(crate) fn end_abandoned(paths: &ContainerPaths, cgroup: &Path) {
    if paths.freeze_marker().exists() {
        end(Cgroups::find(cgroup), paths);
    }
}

fn end(cgroups: io::Result<Cgroups>, paths: &ContainerPaths) {
    let (marker, _lock) = (paths.freeze_marker(), paths.lock_freeze_marker());
    if let Err(error) = cgroups.and_then(|cgroups| cgroups.thaw()).and_then(|()| fs::remove_file(&marker))
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, marker = %marker.display(), "cannot end a freeze");
    }
}
