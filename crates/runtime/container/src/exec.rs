//! Exec processes in running containers.

use blocking_task::spawn_blocking;
use shim::protocol::{Message, Request};
use tokio::net::UnixStream;

use crate::attach::stream_pair;
use crate::entry::ContainerEntry;
use crate::{Containers, Error, ExecStatus, Phase, Process, Signal, TerminalSize};

impl Containers {
    /// Starts an exec process and attaches to the streams that it selects, as [`Containers::attach`] does.
    ///
    /// When this returns, the program has been executed. The process exits with its container at the latest, but not
    /// with the daemon. Shutting down the write side of the returned stream closes standard input. The output of
    /// streams that are not attached is discarded, so that the process does not block.
    pub async fn exec(&self, id: &str, exec_id: &str, process: &Process) -> Result<UnixStream, Error> {
        let entry = self.entry(id)?;
        match &*entry.state.phase.borrow() {
            Phase::Running(_) => {}
            Phase::Paused(_) => return Err(Error::Paused { id: id.to_owned() }),
            Phase::Created | Phase::Exited(_) => return Err(Error::NotRunning { id: id.to_owned() }),
        }
        let (stream, peer) = stream_pair(id)?;
        let request = Request::Exec { id: exec_id.to_owned(), process: process.clone() };
        match entry.request_with_fd(request, peer).await? {
            Message::Started(_) => Ok(stream),
            other => Err(entry.unexpected(other)),
        }
    }

    /// Sets the size of an exec process's terminal.
    pub async fn exec_resize(&self, id: &str, exec_id: &str, size: TerminalSize) -> Result<(), Error> {
        let entry = self.entry(id)?;
        entry.expect_done(entry.call(Request::ExecResize { id: exec_id.to_owned(), size }).await?)
    }

    /// Sends a signal to an exec process.
    pub async fn exec_signal(&self, id: &str, exec_id: &str, signal: Signal) -> Result<(), Error> {
        let entry = self.entry(id)?;
        entry.expect_done(entry.call(Request::ExecSignal { id: exec_id.to_owned(), signal }).await?)
    }

    /// Returns the status of an exec process, which is kept until its container is started again.
    pub async fn exec_status(&self, id: &str, exec_id: &str) -> Result<ExecStatus, Error> {
        let entry = self.entry(id)?;
        let found = entry.execs().await?.into_iter().find(|(known, _)| known == exec_id);
        found.map(|(_, status)| status).ok_or_else(|| Error::NoExec { id: id.to_owned() })
    }

    /// Waits until an exec process has exited, and returns its exit code.
    pub async fn exec_wait(&self, id: &str, exec_id: &str) -> Result<i32, Error> {
        let mut execs = self.entry(id)?.state.execs.subscribe();
        loop {
            execs.mark_unchanged();
            if let ExecStatus::Ended { code } = self.exec_status(id, exec_id).await? {
                return Ok(code);
            }
            if execs.changed().await.is_err() {
                return Err(Error::NoExec { id: id.to_owned() });
            }
        }
    }
}

impl ContainerEntry {
    /// Returns the exec processes: from the shim or, after its exit, from disk.
    async fn execs(&self) -> Result<Vec<(String, ExecStatus)>, Error> {
        match self.call(Request::Execs).await {
            Ok(Message::Execs(execs)) => Ok(execs),
            Ok(other) => Err(self.unexpected(other)),
            Err(Error::NotRunning { .. } | Error::ShimGone { .. }) => {
                let paths = self.paths.clone();
                Ok(spawn_blocking(move || paths.read_execs()).await.expect("reading does not panic"))
            }
            Err(error) => Err(error),
        }
    }
}
