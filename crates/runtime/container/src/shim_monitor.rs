//! Monitors a running shim: forwards requests, publishes events, and cleans up if the shim is killed.

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::Child;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::{mpsc, oneshot, watch};

use crate::{Exit, Phase};
use cgroup::{Cgroups, Pidfd};
use shim::paths::ContainerPaths;
use shim::protocol::{Message, Request};

/// The time that processes have to exit after SIGKILL.
pub(crate) const KILL_TIMEOUT: Duration = Duration::from_secs(10);
const SIGKILL_CODE: i32 = 128 + 9;

/// The state of a container, published through `watch` channels.
pub(crate) struct ContainerState {
    pub phase: watch::Sender<Phase>,
    /// Incremented when the log has grown.
    pub log: watch::Sender<u64>,
    /// Incremented when the status of an exec process has changed.
    pub execs: watch::Sender<u64>,
    /// `true` until the shim closes its connection, which is its last action.
    pub is_connected: watch::Sender<bool>,
}

/// A connection to a running shim.
pub(crate) struct ShimConnection {
    stream: BufReader<UnixStream>,
    process: AsyncFd<Pidfd>,
    /// The shim's process if this process is its parent and must reap it.
    child: Option<Child>,
}

impl ShimConnection {
    pub(crate) fn to_child(stream: BufReader<UnixStream>, child: Child) -> io::Result<ShimConnection> {
        let process = watch_process(child.id() as i32)?;
        Ok(ShimConnection { stream, process, child: Some(child) })
    }

    /// Connects to the shim of an earlier daemon, and returns its reply to `Hello`.
    pub(crate) async fn reconnect(paths: &ContainerPaths) -> io::Result<(ShimConnection, Message)> {
        let stream = UnixStream::connect(&paths.socket).await?;
        let pid = stream.peer_cred()?.pid().ok_or(io::ErrorKind::NotConnected)?;
        let process = watch_process(pid)?;
        let mut connection = ShimConnection { stream: BufReader::new(stream), process, child: None };
        // The shim replies after the pidfd was opened, so its PID was not reused before.
        connection.send(&Request::Hello).await?;
        let reply = tokio::time::timeout(KILL_TIMEOUT, connection.receive()).await??;
        Ok((connection, reply.ok_or(io::ErrorKind::UnexpectedEof)?))
    }

    async fn send(&mut self, request: &Request) -> io::Result<()> {
        let mut line = serde_json::to_vec(request)?;
        line.push(b'\n');
        self.stream.write_all(&line).await
    }

    /// Returns the next message; `None` if the shim has closed the connection.
    async fn receive(&mut self) -> io::Result<Option<Message>> {
        let mut line = String::new();
        match self.stream.read_line(&mut line).await? {
            0 => Ok(None),
            _ => Ok(Some(serde_json::from_str(&line)?)),
        }
    }
}

pub(crate) fn watch_process(pid: i32) -> io::Result<AsyncFd<Pidfd>> {
    // SAFETY: the value owns its only descriptor and closes it only when it is dropped.
    Ok(unsafe { AsyncFd::register(Pidfd::open(pid)?) }?)
}

/// A request, and the channel for its reply.
pub(crate) struct ShimRequest {
    pub request: Request,
    pub reply: oneshot::Sender<Message>,
}

/// The task that monitors a shim until it exits.
pub(crate) struct ShimMonitor {
    pub connection: ShimConnection,
    pub calls: mpsc::Receiver<ShimRequest>,
    pub state: Arc<ContainerState>,
    pub paths: ContainerPaths,
    pub cgroup: PathBuf,
}

enum Event {
    Call(Option<ShimRequest>),
    Line(io::Result<usize>),
    ShimEnded,
}

impl ShimMonitor {
    /// Runs until the shim exits or the container's entry is dropped. The latter does not affect the shim.
    pub(crate) async fn run(mut self) {
        let mut pending_replies: VecDeque<Option<oneshot::Sender<Message>>> = VecDeque::new();
        // Declared outside the loop: `read_until` may be cancelled between two parts of a line.
        let mut line = Vec::new();
        let mut is_open = true;
        loop {
            let event = tokio::select! {
                // Messages have priority: the shim reports the exit status before it exits.
                biased;
                read = self.connection.stream.read_until(b'\n', &mut line), if is_open => Event::Line(read),
                _ = self.connection.process.readable() => Event::ShimEnded,
                call = self.calls.recv() => Event::Call(call),
            };
            match event {
                Event::Call(None) => return,
                Event::Call(Some(ShimRequest { request, reply })) => {
                    // If the write fails, the shim is exiting. The caller gets an error when the `reply` channel is
                    // dropped.
                    if self.connection.send(&request).await.is_ok() {
                        pending_replies.push_back(Some(reply));
                    }
                }
                Event::Line(Ok(0) | Err(_)) => {
                    is_open = false;
                    self.state.is_connected.send_replace(false);
                }
                Event::Line(Ok(_)) => {
                    if let Ok(message) = serde_json::from_slice(&line) {
                        self.handle(message, &mut pending_replies).await;
                    }
                    line.clear();
                }
                Event::ShimEnded => break,
            }
        }
        self.close().await;
    }

    async fn handle(
        &mut self,
        message: Message,
        pending_replies: &mut VecDeque<Option<oneshot::Sender<Message>>>,
    ) {
        match message {
            Message::Exited(exit) => {
                self.state.phase.send_replace(Phase::Exited(exit));
                self.state.execs.send_modify(|count| *count += 1);
            }
            Message::ExecsChanged => self.state.execs.send_modify(|count| *count += 1),
            Message::LogGrew => {
                self.state.log.send_modify(|count| *count += 1);
                if self.state.log.receiver_count() == 0
                    && self.connection.send(&Request::WatchLog(false)).await.is_ok()
                {
                    pending_replies.push_back(None);
                }
            }
            response @ (Message::Done | Message::Started(_) | Message::Execs(_) | Message::Failed(_)) => {
                if let Message::Started(started) = &response {
                    self.state.phase.send_replace(Phase::Running(*started));
                }
                if let Some(Some(reply)) = pending_replies.pop_front() {
                    // The caller may have been cancelled.
                    let _ = reply.send(response);
                }
            }
        }
    }

    /// Reaps the shim and determines the exit status of the container.
    async fn close(mut self) {
        self.state.is_connected.send_replace(false);
        if let Some(mut child) = self.connection.child.take()
            && let Err(error) = child.wait()
        {
            tracing::warn!(%error, "reap the shim of {}", self.paths.dir.display());
        }
        let ContainerState { phase, execs, .. } = &*self.state;
        let (paths, cgroup, last_phase) = (self.paths.clone(), self.cgroup.clone(), phase.borrow().clone());
        let task = blocking_task::spawn_blocking(move || match last_phase {
            Phase::Exited(exit) => {
                write_missing_exit(&paths, &exit);
                None
            }
            Phase::Created | Phase::Running(_) | Phase::Paused(_) => {
                Some(determine_exit(&paths, &cgroup, None))
            }
        });
        if let Some(exit) = task.await.expect("reading the exit status does not panic") {
            phase.send_replace(Phase::Exited(exit));
        }
        // Callers that wait for an exec process read its status from disk once the request channel is closed.
        self.calls.close();
        execs.send_modify(|count| *count += 1);
        // A request may be entering the channel: it must be dropped, or its caller would wait forever.
        while self.calls.recv().await.is_some() {}
    }
}

/// Returns the exit status of a container without a shim, after killing processes that are left. `initiator` applies
/// if the shim has written no status.
pub(crate) fn determine_exit(
    paths: &ContainerPaths,
    cgroup: &std::path::Path,
    initiator: Option<shim::ExitInitiator>,
) -> Exit {
    if let Some(exit) = paths.read_exit() {
        return exit;
    }
    let result = Cgroups::find(cgroup).and_then(|cgroups| cgroups.destroy(KILL_TIMEOUT));
    if let Err(error) = result {
        tracing::warn!(%error, "clean up after the shim of {}", paths.dir.display());
    }
    // Connections to a stale socket would be refused anyway.
    let _ = fs::remove_file(&paths.socket);
    let error = Some("its shim was killed, and the container with it".to_owned());
    let exit =
        Exit { code: SIGKILL_CODE, oom_killed: false, finished_at: SystemTime::now(), error, initiator };
    write_missing_exit(paths, &exit);
    exit
}

/// Writes the exit status to disk, unless the shim has.
pub(crate) fn write_missing_exit(paths: &ContainerPaths, exit: &Exit) {
    if paths.read_exit().is_none()
        && let Err(error) = paths.write_exit(exit)
        // The container has been removed.
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "write {}", paths.exit().display());
    }
}
