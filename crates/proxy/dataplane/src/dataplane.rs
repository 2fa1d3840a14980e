//! The daemon's handle on the data plane process.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use ingress::{
    ContainerListener, EndpointDelta, Load, PortCounters, RequestOutcomes, Responses, RouteDelta, Routing,
    ServiceChange, ServiceCounters, Span, Table, TakeoverError, Transport, VersionQuery, VirtualIpDelta,
};
use timing::Backoff;

use crate::containers::{self, Containers};
use crate::message::{Hello, ListenFailure, Reply, Request, diff, removal};
use crate::process::{Arguments, SUBCOMMAND};
use crate::{DaemonSockets, frame, stored_fds};

/// The limit for starting a process, and for each reply.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which a starting process is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The backoff before a process that has ended is restarted; it doubles after each failure.
const RESTART_BACKOFF: Backoff = Backoff { min: Duration::from_millis(100), max: Duration::from_secs(5) };

/// The configuration of the process.
#[derive(Debug, Clone)]
pub struct Config {
    /// The executable that runs [`crate::main`] for the subcommand [`SUBCOMMAND`].
    pub program: PathBuf,
    /// The identifier of this build: a process of another build is replaced.
    pub build: String,
    /// The path of the Unix socket on which the process listens.
    pub socket: PathBuf,
    /// The number of worker threads.
    pub threads: usize,
    /// The log level, in the syntax of the daemon's own.
    pub log_level: String,
    /// The share of HTTP requests that begin a trace; 0 disables tracing.
    pub trace_ratio: f64,
    /// The file for the requests of routes with an access log.
    pub access_log: PathBuf,
}

/// The network name of a process without published ports.
const NO_NETWORK: &str = "none";

/// The error type for updates of the process.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("start the process that serves published ports")]
    Start(#[source] io::Error),
    /// A request failed.
    #[error("update the process that serves published ports")]
    Update(#[source] io::Error),
}

/// A handle on the process that serves published ports. Clones share it. The process outlives all handles.
#[derive(Debug, Clone)]
pub struct Dataplane {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    config: Config,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The name of the network with the backends, and its namespace; `None` if no process is to run.
    namespace: Option<(String, File)>,
    desired: Table,
    containers: Containers,
    /// The connection to the process, and the table that was sent over it.
    connection: Option<(UnixStream, Table)>,
    /// Sockets that are stored in each process that this handle starts.
    stored: BTreeMap<String, Vec<OwnedFd>>,
    daemon_sockets: Option<DaemonSockets>,
}

impl Dataplane {
    /// Creates the handle. A process that an earlier daemon started goes on unchanged.
    pub fn new(config: Config) -> Self {
        Self { shared: Arc::new(Shared { config, state: Mutex::default() }) }
    }

    /// Applies a table, with backends in the given network and namespace. Blocks until it is in force.
    ///
    /// Returns the ports that could not be opened; the process retries them.
    pub fn apply(&self, network: &str, namespace: File, table: Table) -> Result<Vec<ListenFailure>, Error> {
        let mut state = self.shared.state();
        if state.namespace.as_ref().is_some_and(|(previous, _)| previous != network) {
            state.connection = None;
        }
        state.namespace = Some((network.to_owned(), namespace));
        state.desired = table;
        self.shared.update(&mut state)
    }

    /// Applies a table without ports and routes, which needs no network.
    pub fn apply_without_network(&self, table: Table) -> Result<Vec<ListenFailure>, Error> {
        self.apply(NO_NETWORK, File::open("/proc/self/ns/net").map_err(Error::Start)?, table)
    }

    /// Sets the containers that call virtual IPs, by ids that are never used again. Blocks until they are served, unless
    /// this handle has applied no table yet.
    pub fn set_containers(&self, desired: BTreeMap<u64, ContainerListener>) -> Result<(), Error> {
        let mut state = self.shared.state();
        let sent = std::mem::replace(&mut state.containers, desired);
        if let Some((stream, _)) = &state.connection
            && containers::send(stream, &sent, &state.containers).is_ok()
        {
            return Ok(());
        }
        state.connection = None;
        self.shared.update(&mut state).map(drop)
    }

    /// Adds and removes backends of ports in the last table. Blocks until the change is in force.
    pub fn apply_deltas(&self, deltas: Vec<EndpointDelta>) -> Result<Vec<ListenFailure>, Error> {
        let change = |table: &mut Table| deltas.iter().for_each(|delta| table.apply_delta(delta));
        self.change(change, &Request::ApplyDeltas(deltas.clone()))
    }

    /// Does the same for services with routes.
    pub fn apply_route_deltas(&self, deltas: Vec<RouteDelta>) -> Result<Vec<ListenFailure>, Error> {
        let change = |table: &mut Table| deltas.iter().for_each(|delta| table.routing.apply_delta(delta));
        self.change(change, &Request::ApplyRouteDeltas(deltas.clone()))
    }

    /// Does the same for virtual IPs.
    pub fn apply_virtual_ip_deltas(&self, deltas: Vec<VirtualIpDelta>) -> Result<Vec<ListenFailure>, Error> {
        let change = |table: &mut Table| deltas.iter().for_each(|delta| table.apply_virtual_ip_delta(delta));
        self.change(change, &Request::ApplyVirtualIpDeltas(deltas.clone()))
    }

    /// Replaces single services and certificates in the last table. Blocks until the change is in force.
    pub fn change_services(&self, change: &ServiceChange) -> Result<Vec<ListenFailure>, Error> {
        self.change(|table| table.change_services(change), &Request::ChangeServices(change.clone()))
    }

    /// Retries the requests that wait for removed tasks whose nodes are down.
    pub fn mark_lost(&self, tasks: Vec<String>) -> Result<Vec<ListenFailure>, Error> {
        self.change(|_| {}, &Request::MarkLost(tasks))
    }

    /// Confirms the last table of this handle. Without that, the process fails the health checks of load balancers after
    /// 30 s. Blocks until it is received.
    pub fn send_heartbeat(&self) -> Result<(), Error> {
        self.change(|_| {}, &Request::Heartbeat).map(drop)
    }

    /// Changes the table, and sends the request with the same effect.
    fn change(&self, change: impl Fn(&mut Table), request: &Request) -> Result<Vec<ListenFailure>, Error> {
        let mut state = self.shared.state();
        change(&mut state.desired);
        if let Some((stream, applied_table)) = &mut state.connection {
            change(applied_table);
            if let Ok(problems) = ask(stream, request) {
                return Ok(problems);
            }
            state.connection = None;
        }
        self.shared.update(&mut state)
    }

    /// Returns the routes and certificates that an earlier daemon has applied. There are none if no process runs, or one
    /// of a release without routes. Blocks until they are received.
    pub fn routing(&self) -> Routing {
        let reply = self.shared.connect().and_then(|(stream, _)| {
            frame::send(&stream, &Request::Routing)?;
            frame::receive(&stream)
        });
        if let Ok(Some(Reply::Routing(routing))) = reply { routing } else { Routing::default() }
    }

    /// Returns the traffic counters of all ports; none if no process runs. Blocks until they are received.
    pub fn counters(&self) -> io::Result<Vec<PortCounters>> {
        let Ok((stream, _)) = self.shared.connect() else { return Ok(Vec::new()) };
        frame::send(&stream, &Request::Counters)?;
        match frame::receive(&stream)? {
            Some(Reply::Counters(counters)) => Ok(counters),
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Serves a TCP port that another program holds: see [`ingress::Ingress::take_over`]. Blocks until that is in force.
    pub fn take_over(&self, port: u16) -> io::Result<Result<(), TakeoverError>> {
        if self.shared.state().namespace.is_none() {
            return Ok(Err(TakeoverError::NotPublished));
        }
        match self.query(&Request::TakeOver(port), Duration::ZERO)? {
            Some(Reply::TakenOver(result)) => Ok(result),
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Returns the counters of all services. Blocks until they are received.
    pub fn service_counters(&self) -> io::Result<Vec<ServiceCounters>> {
        match self.query(&Request::ServiceCounters, Duration::ZERO)? {
            Some(Reply::ServiceCounters(counters)) => Ok(counters),
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Returns the load of each measured service in the table, by id; none if no process is to run. Blocks until it is
    /// received.
    pub fn load(&self) -> io::Result<BTreeMap<String, Load>> {
        match self.query(&Request::Load, Duration::ZERO) {
            Ok(Some(Reply::Load(load))) => Ok(load),
            Err(error) if self.is_not_needed(&error) => Ok(BTreeMap::new()),
            Err(error) => Err(error),
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Returns the outcomes of requests since the last call, by the ids of services. Blocks until they are received.
    pub fn take_outcomes(&self) -> io::Result<BTreeMap<String, RequestOutcomes>> {
        match self.query(&Request::TakeOutcomes, Duration::ZERO)? {
            Some(Reply::Outcomes(outcomes)) => Ok(outcomes),
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Returns the responses of versions by the id of their service, and starts probes. Blocks until they are received.
    pub fn responses(&self, queries: Vec<VersionQuery>) -> io::Result<BTreeMap<String, Vec<Responses>>> {
        match self.query(&Request::Responses(queries), Duration::ZERO) {
            Ok(Some(Reply::Responses(responses))) => Ok(responses),
            Err(error) if self.is_not_needed(&error) => Ok(BTreeMap::new()),
            Err(error) => Err(error),
            Ok(_) => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Returns `true` if a query has failed because no process is to run.
    fn is_not_needed(&self, error: &io::Error) -> bool {
        matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused)
            && self.shared.state().namespace.is_none()
    }

    /// Returns the ids of the services that have waiting clients and no replica. Blocks until they differ from `known`,
    /// at most for `timeout`. Tables can be applied meanwhile.
    pub fn wait_for_held(&self, known: &BTreeSet<String>, timeout: Duration) -> io::Result<BTreeSet<String>> {
        match self.query(&Request::WaitForHeld { known: known.clone(), timeout }, timeout)? {
            Some(Reply::Held(services)) => Ok(services),
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Sends a request on a connection of its own. Fails if no process runs, or one of another build, which may not know
    /// the request. The process may wait for `delay` before it replies.
    fn query(&self, request: &Request, delay: Duration) -> io::Result<Option<Reply>> {
        let (stream, hello) = self.shared.connect()?;
        if hello.build != self.shared.config.build {
            return Err(io::Error::new(io::ErrorKind::Unsupported, "the process is of another build"));
        }
        stream.set_read_timeout(Some(TIMEOUT.saturating_add(delay)))?;
        frame::send(&stream, request)?;
        frame::receive(&stream)
    }

    /// Has the process of an earlier daemon, of any build, close these TCP ports and stop retrying them. The UDP ports of
    /// the same numbers are closed until the next table. Blocks until the ports are free.
    pub fn close_tcp_ports(&self, ports: &BTreeSet<u16>) -> io::Result<()> {
        let Ok((stream, _)) = self.shared.connect() else { return Ok(()) };
        let waiting = ask(&stream, &Request::ApplyDeltas(Vec::new()))?;
        let waiting = waiting.into_iter().map(|failure| (failure.port, failure.transport));
        let open = self.counters()?.into_iter().map(|counters| (counters.port, counters.transport));
        let published = waiting
            .chain(open)
            .filter(|(port, transport)| *transport == Transport::Tcp && ports.contains(port));
        let published: Vec<u16> = published.map(|(port, _)| port).collect();
        if !published.is_empty() && ask(&stream, &removal(published)).is_err() {
            // A build that does not know the request can only close all its ports.
            self.stop();
        }
        Ok(())
    }

    /// Removes and returns the spans of traced requests; none if no process runs. Blocks until they are received.
    pub fn take_spans(&self) -> io::Result<Vec<Span>> {
        let Ok((stream, _)) = self.shared.connect() else { return Ok(Vec::new()) };
        frame::send(&stream, &Request::TakeSpans)?;
        match frame::receive(&stream)? {
            Some(Reply::Spans(spans)) => Ok(spans),
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Names the files that the process of [`Dataplane::store_exclusively`] hides when the daemon has ended.
    pub fn hide_without_daemon(&self, sockets: DaemonSockets) {
        self.shared.state().daemon_sockets = Some(sockets);
    }

    /// Has a process keep these sockets and no others, and serve no ports: it is started if there is none, and again if it
    /// ends. Blocks until that is done; after a failure it is tried again without being asked.
    pub fn store_exclusively(&self, sockets: BTreeMap<String, Vec<OwnedFd>>) -> Result<(), Error> {
        let namespace = File::open("/proc/self/ns/net").map_err(Error::Start)?;
        let mut state = self.shared.state();
        (state.namespace, state.stored) = (Some((NO_NETWORK.to_owned(), namespace)), sockets);
        state.connection = None;
        if let Err(error) = self.shared.update(&mut state) {
            let shared = Arc::downgrade(&self.shared);
            let retry = std::thread::Builder::new().name("dataplane-watch".into());
            retry.spawn(move || restart(&shared)).map_err(Error::Start)?;
            return Err(error);
        }
        let stored = self.stored().map_err(Error::Update)?;
        let mut previous = stored.keys().filter(|name| !state.stored.contains_key(*name));
        previous.try_for_each(|name| self.remove(name)).map_err(Error::Update)
    }

    /// Stores sockets under a name for a later daemon, in place of former ones. Blocks until they are stored. Does
    /// nothing if no process runs.
    pub(crate) fn store(&self, name: &str, sockets: &[OwnedFd]) -> io::Result<()> {
        let Ok((stream, _)) = self.shared.connect() else { return Ok(()) };
        store(&stream, name, sockets)
    }

    /// Removes the stored sockets of a name. Blocks until they are closed.
    pub(crate) fn remove(&self, name: &str) -> io::Result<()> {
        let Ok((stream, _)) = self.shared.connect() else { return Ok(()) };
        ask(&stream, &Request::RemoveFds { name: name.to_owned() }).map(drop)
    }

    /// Returns the stored sockets by name; none if no process runs. Blocks until they are received.
    pub fn stored(&self) -> io::Result<BTreeMap<String, Vec<OwnedFd>>> {
        let Ok((stream, _)) = self.shared.connect() else { return Ok(BTreeMap::new()) };
        frame::send(&stream, &Request::ListFds)?;
        stored_fds::receive(&stream)
    }

    /// Stops the process and closes all its connections. Blocks until it has ended.
    pub fn stop(&self) {
        let mut state = self.shared.state();
        (state.namespace, state.connection, state.desired) = (None, None, Table::default());
        if let Ok((stream, _)) = self.shared.connect() {
            end(&stream);
        }
    }
}

impl Shared {
    /// Sends the difference between the table in the process and the desired one. Starts the process if need be.
    fn update(self: &Arc<Self>, state: &mut State) -> Result<Vec<ListenFailure>, Error> {
        if let Some((stream, applied_table)) = &state.connection {
            // If the connection is broken, the process is looked up or started below.
            if let Ok(problems) = ask(stream, &diff(applied_table, &state.desired)) {
                state.connection = Some((stream.try_clone().map_err(Error::Update)?, state.desired.clone()));
                return Ok(problems);
            }
        }
        state.connection = None;
        let Some((network, namespace)) = &state.namespace else { return Ok(Vec::new()) };
        let stream = self.connect_or_start(network, namespace).map_err(Error::Start)?;
        let level = Request::Log { level: self.config.log_level.clone() };
        ask(&stream, &level).map_err(Error::Update)?;
        let tracing = Request::Trace { ratio: self.config.trace_ratio };
        ask(&stream, &tracing).map_err(Error::Update)?;
        let problems = ask(&stream, &Request::Replace(state.desired.clone())).map_err(Error::Update)?;
        containers::send(&stream, &Containers::new(), &state.containers).map_err(Error::Update)?;
        for (name, sockets) in &state.stored {
            store(&stream, name, sockets).map_err(Error::Update)?;
        }
        if let Some(sockets) = &state.daemon_sockets {
            ask(&stream, &Request::HideWithoutDaemon(sockets.clone())).map_err(Error::Update)?;
        }
        self.watch().map_err(Error::Start)?;
        state.connection = Some((stream, state.desired.clone()));
        Ok(problems)
    }

    /// Returns a connection to a process of this build on this network. Starts one if there is none.
    fn connect_or_start(&self, network: &str, namespace: &File) -> io::Result<UnixStream> {
        let hello = Hello { build: self.config.build.clone(), network: network.to_owned() };
        let inherits = match self.connect() {
            Ok((stream, found)) if found == hello => return Ok(stream),
            Ok((_, found)) if found.network == network => true,
            Ok((stream, _)) => {
                end(&stream);
                false
            }
            Err(_) => false,
        };
        let mut child = self.start(&hello, namespace, inherits)?;
        let deadline = Instant::now() + TIMEOUT;
        let found = loop {
            match self.connect() {
                Ok((stream, found)) if found == hello => break Ok(stream),
                Ok(_) | Err(_) => {}
            }
            if let Some(status) = child.try_wait()? {
                break Err(io::Error::other(format!(
                    "it ended with {status}: see its messages in the daemon's log"
                )));
            }
            if Instant::now() >= deadline {
                let socket = self.config.socket.display();
                let text =
                    format!("it does not answer at {socket}: kill any `drover {SUBCOMMAND}` that hangs");
                break Err(io::Error::new(io::ErrorKind::TimedOut, text));
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        if found.is_err() {
            // It is not usable.
            let _ended_already = child.kill();
        }
        // The child has to be reaped.
        std::thread::Builder::new().name("dataplane-end".into()).spawn(move || child.wait())?;
        found
    }

    fn start(&self, hello: &Hello, namespace: &File, inherits: bool) -> io::Result<Child> {
        let Config { program, build: _, socket, threads, log_level: _, trace_ratio: _, access_log } =
            &self.config;
        let arguments: [OsString; 6] = Arguments::to_args(socket, hello, *threads, inherits, access_log);
        let mut command = Command::new(program);
        command.arg(SUBCOMMAND).args(arguments).stdin(namespace.try_clone()?).stdout(Stdio::null());
        // In a process group of its own, so that a signal from the terminal ends the daemon alone.
        command.process_group(0).spawn()
    }

    fn connect(&self) -> io::Result<(UnixStream, Hello)> {
        let stream = UnixStream::connect(&self.config.socket)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let hello = frame::receive(&stream)?.ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok((stream, hello))
    }

    /// Watches the running process from a thread, to restart it if it ends unexpectedly.
    fn watch(self: &Arc<Self>) -> io::Result<()> {
        let (stream, _) = self.connect()?;
        stream.set_read_timeout(None)?;
        let shared = Arc::downgrade(self);
        let watch = move || {
            // The process sends nothing after its hello, so that this returns when it ends.
            let _ended = frame::receive::<Hello>(&stream);
            restart(&shared);
        };
        std::thread::Builder::new().name("dataplane-watch".into()).spawn(watch).map(drop)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // The table that was sent is compared with the desired one in each call, so that no inconsistency remains.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Starts a process that is wanted and not running, until one is there.
fn restart(shared: &Weak<Shared>) {
    let mut pause = RESTART_BACKOFF.min;
    loop {
        std::thread::sleep(pause);
        pause = RESTART_BACKOFF.next(pause);
        let Some(shared) = shared.upgrade() else { return };
        let mut state = shared.state();
        let is_alive = |(stream, applied_table): &(UnixStream, Table)| {
            ask(stream, &diff(applied_table, applied_table)).is_ok()
        };
        if state.namespace.is_none() || state.connection.as_ref().is_some_and(is_alive) {
            return;
        }
        tracing::warn!("a process `drover {SUBCOMMAND}` is not running; starting it again");
        match shared.update(&mut state) {
            Ok(_) => return,
            Err(error) => {
                let error: &dyn std::error::Error = &error;
                tracing::error!(error, "a process `drover {SUBCOMMAND}` cannot be started; trying again");
            }
        }
    }
}

fn store(stream: &UnixStream, name: &str, sockets: &[OwnedFd]) -> io::Result<()> {
    frame::send_with(stream, &Request::StoreFds { name: name.to_owned() }, sockets)?;
    receive_reply(stream).map(drop)
}

pub(crate) fn ask(stream: &UnixStream, request: &Request) -> io::Result<Vec<ListenFailure>> {
    frame::send(stream, request)?;
    receive_reply(stream)
}

pub(crate) fn receive_reply(stream: &UnixStream) -> io::Result<Vec<ListenFailure>> {
    match frame::receive(stream)? {
        Some(Reply::Done(problems)) => Ok(problems),
        Some(
            Reply::Counters(_)
            | Reply::ServiceCounters(_)
            | Reply::Load(_)
            | Reply::Outcomes(_)
            | Reply::Responses(_)
            | Reply::Held(_)
            | Reply::Spans(_)
            | Reply::Routing(_)
            | Reply::TakenOver(_)
            | Reply::StoredFds(_)
            | Reply::HandedOver(_),
        )
        | None => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

/// Asks a process to end, and waits until it has.
fn end(stream: &UnixStream) {
    let ended = frame::send(stream, &Request::End).and_then(|()| frame::receive::<Reply>(stream));
    if let Err(error) = ended {
        tracing::debug!(%error, "the process that serves published ports did not confirm its exit");
    }
}
