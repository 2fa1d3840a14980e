//! A container in the table of [`Containers`](crate::Containers), with the connection to its shim.

use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use shim::paths::{ContainerPaths, LaunchConfig};
use shim::protocol::{Message, Request};
use shim::{Streams, TerminalSize};
use tokio::sync::{RwLock, mpsc, oneshot, watch};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::launch::error_from_failure;
use crate::log::{LogQuery, LogReader};
use crate::prestarted_shim::PrestartedShim;
use crate::shim_monitor::{ContainerState, ShimConnection, ShimMonitor, ShimRequest};
use crate::{Error, Exit, LogLine, Phase, Spec, Status};

/// The maximum number of queued requests per shim; further callers wait.
const CALLS_MAX: usize = 16;
/// The capacity of the channel between a log's files and its reader.
pub(crate) const LINES_MAX: usize = 64;
/// The time that a killed container has to exit.
pub(crate) const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A container.
pub(crate) struct ContainerEntry {
    pub id: String,
    spec: Mutex<Arc<Spec>>,
    pub paths: ContainerPaths,
    pub cgroup: PathBuf,
    pub state: Arc<ContainerState>,
    /// Locked for reading while the container's files are accessed, and for writing while its root file system is
    /// mounted.
    pub root_lock: Arc<RwLock<()>>,
    /// The queue of the task that monitors the shim; `None` if no shim has been started.
    calls: Mutex<Option<mpsc::Sender<ShimRequest>>>,
    /// Serializes the preparation of the container, so that only one shim is started. Holds the prestarted shim.
    pub prepare_lock: tokio::sync::Mutex<Option<PrestartedShim>>,
    /// Held during a freeze, and while the container is being paused or resumed.
    pub pause_lock: Arc<tokio::sync::Mutex<()>>,
    pub pending_attach: Mutex<PendingAttach>,
}

/// Requests that arrived while no shim was running, which the next one receives.
#[derive(Default)]
pub(crate) struct PendingAttach {
    /// The descriptors of attached clients.
    pub clients: Vec<(OwnedFd, Streams)>,
    pub size: Option<TerminalSize>,
}

impl ContainerEntry {
    pub(crate) fn new(spec: Spec, paths: ContainerPaths, cgroup: PathBuf, phase: Phase) -> ContainerEntry {
        let state = ContainerState {
            phase: watch::Sender::new(phase),
            log: watch::Sender::new(0),
            execs: watch::Sender::new(0),
            is_connected: watch::Sender::new(false),
        };
        let (id, spec) = (spec.id.clone(), Mutex::new(Arc::new(spec)));
        ContainerEntry {
            id,
            spec,
            paths,
            cgroup,
            state: Arc::new(state),
            root_lock: Arc::default(),
            pause_lock: Arc::default(),
            calls: Mutex::default(),
            prepare_lock: tokio::sync::Mutex::default(),
            pending_attach: Mutex::default(),
        }
    }

    pub(crate) fn spec(&self) -> Arc<Spec> {
        self.spec.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the spec, also on disk, where that is atomic.
    pub(crate) fn redefine(&self, spec: Spec) -> Result<(), Error> {
        let ContainerEntry { paths, cgroup, .. } = self;
        let launch = LaunchConfig { spec, paths: paths.clone(), cgroup: cgroup.clone() };
        launch.write().map_err(Error::io("write", paths.launch()))?;
        *self.spec.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(launch.spec);
        Ok(())
    }

    pub(crate) fn calls(&self) -> Option<mpsc::Sender<ShimRequest>> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner).clone().filter(|calls| !calls.is_closed())
    }

    /// Spawns the task that monitors the shim. It ends when the shim exits or this entry is dropped.
    pub(crate) fn monitor_shim(&self, connection: ShimConnection) {
        let (sender, calls) = mpsc::channel(CALLS_MAX);
        *self.calls.lock().unwrap_or_else(PoisonError::into_inner) = Some(sender);
        self.state.is_connected.send_replace(true);
        let (state, paths, cgroup) = (self.state.clone(), self.paths.clone(), self.cgroup.clone());
        tokio::spawn(ShimMonitor { connection, calls, state, paths, cgroup }.run());
    }

    pub(crate) fn status(&self) -> Status {
        let phase = self.state.phase.borrow().clone();
        Status { id: self.id.clone(), labels: self.spec().labels.clone(), phase }
    }

    pub(crate) async fn call(&self, request: Request) -> Result<Message, Error> {
        let id = || self.id.clone();
        let calls = self.calls().ok_or_else(|| Error::NotRunning { id: id() })?;
        let (reply, response) = oneshot::channel();
        calls.send(ShimRequest { request, reply }).await.map_err(|_| Error::NotRunning { id: id() })?;
        response.await.map_err(|_| Error::ShimGone { id: id() })
    }

    pub(crate) fn unexpected(&self, message: Message) -> Error {
        match message {
            Message::Failed(failure) => error_from_failure(&self.id, failure),
            other => Error::Setup {
                id: self.id.clone(),
                reason: format!("unexpected reply of the shim: {other:?}"),
            },
        }
    }

    pub(crate) fn rootfs_error(&self, reason: String) -> Error {
        Error::Setup { id: self.id.clone(), reason }
    }

    pub(crate) fn stuck(&self) -> Error {
        Error::Stuck { id: self.id.clone(), seconds: EXIT_TIMEOUT.as_secs() }
    }

    pub(crate) async fn wait_exit(&self) -> Result<Exit, Error> {
        let mut phase = self.state.phase.subscribe();
        let result = phase.wait_for(|phase| matches!(phase, Phase::Exited(_))).await;
        match result.as_deref() {
            Ok(Phase::Exited(exit)) => Ok(exit.clone()),
            Ok(Phase::Created | Phase::Running(_) | Phase::Paused(_)) | Err(_) => {
                Err(Error::ShimGone { id: self.id.clone() })
            }
        }
    }

    /// Waits until the shim has exited.
    pub(crate) async fn wait_shim_exit(&self) -> Result<(), Error> {
        match self.calls() {
            None => Ok(()),
            Some(calls) => timeout(EXIT_TIMEOUT, calls.closed()).await.map_err(|_| self.stuck()),
        }
    }

    /// Waits until the shim has cleaned up. The kernel may still be removing its mounts.
    pub(crate) async fn wait_shim_disconnect(&self) -> Result<(), Error> {
        let mut is_connected = self.state.is_connected.subscribe();
        let disconnected = is_connected.wait_for(|is_connected| !is_connected);
        timeout(EXIT_TIMEOUT, disconnected).await.map(drop).map_err(|_| self.stuck())
    }

    pub(crate) async fn read_log(&self, query: LogQuery, sender: mpsc::Sender<LogLine>) {
        let follow = query.follow;
        let mut reader = LogReader::open(self.paths.log(), query);
        let (mut log_growth, mut phase) = (self.state.log.subscribe(), self.state.phase.subscribe());
        if follow {
            // Fails without a shim, and then nothing is written to the log.
            let _ = self.call(Request::WatchLog(true)).await;
        }
        loop {
            log_growth.mark_unchanged();
            let has_ended = matches!(*phase.borrow_and_update(), Phase::Exited(_));
            let result = spawn_blocking(move || (reader.batch(LINES_MAX), reader)).await;
            let (lines, returned_reader) = result.expect("reading a log does not panic");
            reader = returned_reader;
            let lines = lines.unwrap_or_else(|error| {
                tracing::warn!(%error, "read {}", self.paths.log().display());
                Vec::new()
            });
            let has_lines = !lines.is_empty();
            for line in lines {
                if sender.send(line).await.is_err() {
                    return;
                }
            }
            if has_lines {
                continue;
            }
            if !follow || has_ended {
                return;
            }
            tokio::select! {
                _ = log_growth.changed() => {}
                _ = phase.changed() => {}
                () = sender.closed() => return,
            }
        }
    }
}
