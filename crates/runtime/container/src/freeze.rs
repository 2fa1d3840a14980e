//! A freeze: a suspension with a deadline, during which the container counts as running.
//!
//! The shim freezes and thaws. It thaws at the deadline, and when the connection of the freeze is closed, as by the
//! death of the daemon.

use std::sync::Arc;
use std::{fs, io};

use nix::fcntl::OFlag;
use shim::Phase;
use shim::protocol::{Failure, Message, Request};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use crate::entry::ContainerEntry;
use crate::pause::is_paused;
use crate::{Containers, Error};

/// A frozen container. Dropping this thaws it. Meanwhile, `pause` and `unpause` wait.
pub struct Freeze {
    entry: Arc<ContainerEntry>,
    /// `None` if a user has paused the container, which stays paused.
    connection: Option<BufReader<UnixStream>>,
    _pause_lock: OwnedMutexGuard<()>,
}

impl Containers {
    /// Returns `true` if a container is not paused, and has the shim of a release that cannot freeze it.
    pub async fn lacks_freeze(&self, id: &str) -> bool {
        let Ok(entry) = self.entry(id) else { return false };
        let is_running = matches!(*entry.state.phase.borrow(), Phase::Running(_));
        is_running && matches!(entry.call(Request::Thaw).await, Ok(Message::Failed(Failure::Setup { .. })))
    }

    /// Suspends all processes of a container, at most until a deadline.
    pub async fn freeze(&self, id: &str, deadline: Instant) -> Result<Freeze, Error> {
        let entry = self.entry(id)?;
        let pause_lock = entry.pause_lock.clone().lock_owned().await;
        let is_paused = matches!(*entry.state.phase.borrow(), Phase::Paused(_));
        if is_paused {
            return Ok(Freeze { entry, connection: None, _pause_lock: pause_lock });
        }
        let stream = UnixStream::connect(&entry.paths.socket).await;
        let mut connection = BufReader::new(stream.map_err(Error::io("freeze container", id))?);
        let request = Request::Freeze(deadline.saturating_duration_since(Instant::now()));
        let reply = exchange(&mut connection, &request).await.map_err(Error::io("freeze container", id))?;
        if !matches!(reply, Message::Done) {
            return Err(entry.unexpected(reply));
        }
        Ok(Freeze { entry, connection: Some(connection), _pause_lock: pause_lock })
    }

    /// Returns `true` if a process of a container has opened a file for direct I/O. Blocks.
    pub fn uses_direct_io(&self, id: &str) -> bool {
        let Ok(entry) = self.entry(id) else { return false };
        let pids =
            cgroup::Cgroups::find(&entry.cgroup).map(|cgroups| cgroups.processes()).unwrap_or_default();
        let listings = pids.into_iter().filter_map(|pid| fs::read_dir(format!("/proc/{pid}/fdinfo")).ok());
        listings.flatten().filter_map(|file| fs::read_to_string(file.ok()?.path()).ok()).any(|text| {
            let flags = text
                .lines()
                .find_map(|line| i32::from_str_radix(line.strip_prefix("flags:")?.trim(), 8).ok());
            flags.is_some_and(|flags| flags & OFlag::O_DIRECT.bits() != 0)
        })
    }
}

impl Freeze {
    /// Ends the freeze. Returns `true` if it has lasted until now.
    pub async fn thaw(mut self) -> bool {
        match &mut self.connection {
            Some(connection) => matches!(exchange(connection, &Request::Thaw).await, Ok(Message::Done)),
            None => is_paused(&self.entry.cgroup),
        }
    }
}

/// Sends a request, and returns its reply.
async fn exchange(connection: &mut BufReader<UnixStream>, request: &Request) -> io::Result<Message> {
    let mut line = serde_json::to_string(request)? + "\n";
    connection.write_all(line.as_bytes()).await?;
    loop {
        line.clear();
        connection.read_line(&mut line).await?;
        let message: Message = serde_json::from_str(&line)?;
        if !matches!(message, Message::Exited(_) | Message::LogGrew | Message::ExecsChanged) {
            return Ok(message);
        }
    }
}
