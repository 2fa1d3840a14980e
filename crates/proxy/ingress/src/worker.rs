//! A worker thread: a single-threaded runtime that serves the connections and flows of its listeners.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle as Task;

use crate::accept::{ConnectionContext, accept, serve_handed_off};
use crate::listen::Listener;
use crate::port::{Port, PortKey};
use crate::update_probe::Probe;
use crate::worker_pool::{ConnectionSlot, WorkerPool};
use crate::worker_state::WorkerState;
use crate::{datagram, http};

/// The interval at which idle connections to backends are checked.
const TRIM: Duration = Duration::from_secs(1);
/// The time for which a draining worker waits for the next request of idle clients. The response carries
/// `Connection: close`.
const CLOSE_NOTICE_PERIOD: Duration = Duration::from_secs(1);

/// A command to a worker.
pub(crate) enum Command {
    /// Accept the clients of a port.
    Listen(Arc<Port>, Listener),
    /// Accept the connections of a container or of a redirect, until the sender is dropped.
    ListenUntil(Arc<Port>, std::net::TcpListener, oneshot::Receiver<()>),
    /// Serve a connection that another worker accepted.
    HandOff {
        stream: std::net::TcpStream,
        address: SocketAddr,
        /// The port that accepted it.
        port: Arc<Port>,
        slot: ConnectionSlot,
    },
    /// Close the listeners of a port and confirm it.
    Close(PortKey, Sender<()>),
    /// Close idle connections to draining backends.
    Trim,
    /// Send a probe of an update.
    Probe(Box<Probe>),
    /// Close all listeners, drain open connections for at most this long, and end.
    Finish(Duration, oneshot::Sender<()>),
}

/// The handle of a worker thread.
#[derive(Debug)]
pub(crate) struct WorkerThread {
    pub(crate) commands: mpsc::UnboundedSender<Command>,
    pub(crate) thread: JoinHandle<()>,
}

impl WorkerThread {
    /// Starts worker `number` of a pool. Returns once `prepare` has run on its thread.
    pub(crate) fn start(
        number: usize,
        pool: Arc<WorkerPool>,
        (commands, inbox): (mpsc::UnboundedSender<Command>, mpsc::UnboundedReceiver<Command>),
        prepare: impl FnOnce() -> io::Result<()> + Send + 'static,
        state: WorkerState,
    ) -> io::Result<WorkerThread> {
        let (report, prepared) = std::sync::mpsc::channel();
        let run = move || {
            // Process and signal drivers are left out: they cost time in every turn of the event loop.
            let mut builder = tokio::runtime::Builder::new_current_thread();
            let runtime = prepare().and_then(|()| builder.enable_io().enable_time().build());
            match runtime {
                Ok(runtime) => {
                    let _ = report.send(Ok(()));
                    runtime.block_on(EventLoop::new(number, pool, state).run(inbox));
                }
                Err(error) => {
                    let _ = report.send(Err(error));
                }
            }
        };
        let thread = std::thread::Builder::new().name(format!("ingress-{number}")).spawn(run)?;
        prepared.recv().unwrap_or_else(|_| Err(io::Error::other("the worker thread ended early")))?;
        Ok(WorkerThread { commands, thread })
    }
}

struct EventLoop {
    context: ConnectionContext,
    /// More than one for a port only if they were inherited.
    listeners: BTreeMap<PortKey, Vec<ListenerTask>>,
    /// Closed once the last connection has dropped its receiver.
    open: watch::Sender<()>,
}

/// The tasks that serve a listener.
enum ListenerTask {
    /// Dropping the sender stops the accept loop, which first empties the accept queue.
    Connections(Task<()>, oneshot::Sender<()>),
    Datagrams(Task<()>),
}

impl EventLoop {
    fn new(worker: usize, pool: Arc<WorkerPool>, state: WorkerState) -> EventLoop {
        let (open, receiver) = watch::channel(());
        let context = ConnectionContext { worker, workers: pool, state: Arc::new(state), open: receiver };
        EventLoop { context, listeners: BTreeMap::new(), open }
    }

    async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        let mut trim = tokio::time::interval(TRIM);
        let state = self.context.state.clone();
        // The task ends with the runtime.
        tokio::spawn(async move {
            let mut tick = tokio::time::interval(crate::coarse_timer::TICK);
            loop {
                tick.tick().await;
                crate::coarse_timer::tick();
                http::close_expired();
                // No table tells a draining worker that a task stops, which waits for its connections to close.
                if state.is_draining() {
                    http::close_pooled();
                }
            }
        });
        loop {
            let command = tokio::select! {
                command = commands.recv() => command,
                _ = trim.tick() => Some(Command::Trim),
            };
            match command {
                None => return,
                Some(Command::Listen(port, listener)) => self.listen(port, listener),
                Some(Command::ListenUntil(port, listener, stop)) => self.listen_until(port, listener, stop),
                Some(command @ Command::HandOff { .. }) => serve_handed_off(command, &self.context),
                Some(Command::Close(key, done_sender)) => {
                    self.close(key).await;
                    let _ = done_sender.send(());
                }
                Some(Command::Trim) => http::trim_backends(),
                Some(Command::Probe(probe)) => {
                    tokio::spawn(http::send_probe(probe, self.context.state.clone()));
                }
                Some(Command::Finish(grace, done_sender)) => {
                    return self.finish(commands, grace, done_sender).await;
                }
            }
        }
    }

    fn listen(&mut self, port: Arc<Port>, listener: Listener) {
        let key = port.key;
        let serving = match listener {
            Listener::Tcp(listener) => TcpListener::from_std(listener).map(|listener| {
                let (stop_sender, stop) = oneshot::channel();
                let accepting = accept(listener, port, self.context.clone(), stop);
                ListenerTask::Connections(tokio::spawn(accepting), stop_sender)
            }),
            Listener::Udp(socket) => Ok(ListenerTask::Datagrams(tokio::spawn(serve_datagrams(
                socket,
                port,
                self.context.state.clone(),
            )))),
        };
        match serving {
            Ok(serving) => {
                self.listeners.entry(key).or_default().push(serving);
            }
            Err(error) => {
                tracing::error!(port = key.0, %error, "cannot start the listener of a published port on one worker")
            }
        }
    }

    fn listen_until(&self, port: Arc<Port>, listener: std::net::TcpListener, stop: oneshot::Receiver<()>) {
        let state = self.context.state.clone();
        let stop = async move {
            tokio::select! {
                _ = stop => {}
                () = state.drain_started() => {}
            }
        };
        match TcpListener::from_std(listener) {
            // The worker waits for the task as for a connection, through its context.
            Ok(listener) => drop(tokio::spawn(accept(listener, port, self.context.clone(), stop))),
            Err(error) => {
                tracing::error!(%error, "cannot start the listener of a container or of a redirect")
            }
        }
    }

    /// Closes the listeners of a port and waits until they are closed.
    async fn close(&mut self, key: PortKey) {
        for serving in self.listeners.remove(&key).unwrap_or_default() {
            let ended = match serving {
                ListenerTask::Connections(task, stop_sender) => {
                    drop(stop_sender);
                    task.await
                }
                ListenerTask::Datagrams(task) => {
                    task.abort();
                    task.await
                }
            };
            if let Err(error) = ended
                && error.is_panic()
            {
                tracing::error!(port = key.0, "the task of a listener panicked");
            }
        }
    }

    async fn finish(
        mut self,
        mut commands: mpsc::UnboundedReceiver<Command>,
        grace: Duration,
        done_sender: oneshot::Sender<()>,
    ) {
        self.context.state.start_draining();
        // Other workers serve the connections themselves that they accept from now on.
        commands.close();
        while let Ok(command) = commands.try_recv() {
            serve_handed_off(command, &self.context);
        }
        for key in self.listeners.keys().copied().collect::<Vec<_>>() {
            self.close(key).await;
        }
        let EventLoop { context, open, .. } = self;
        let ConnectionContext { state, open: receiver, .. } = context;
        drop(receiver);
        let unused = async {
            tokio::time::sleep(CLOSE_NOTICE_PERIOD).await;
            state.idle().await;
        };
        // Ends when no connection is open, or when none is active after the notice period. What is left after the
        // grace period ends with the runtime.
        let closed = async {
            tokio::select! {
                () = open.closed() => {}
                () = unused => {}
            }
        };
        let _ = tokio::time::timeout(grace, closed).await;
        http::close_idle();
        let _ = done_sender.send(());
    }
}

/// Serves a UDP port until the task is aborted.
async fn serve_datagrams(socket: std::net::UdpSocket, port: Arc<Port>, state: Arc<WorkerState>) {
    let number = port.key.0;
    if let Err(error) = datagram::serve(socket, port, state.flows, state.local_subnets.clone()).await {
        tracing::error!(port = number, %error, "cannot serve a published UDP port on one worker");
    }
}
