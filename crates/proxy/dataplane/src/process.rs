//! The process: executes the requests of daemons, and keeps its state when they disconnect.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::time::{Duration, Instant};

use ingress::{
    HeldServices, Ingress, ListenError, ListeningSockets, RouteDelta, ServiceChange, StartRedirect, Table,
    VirtualIpDelta,
};
use nix::sched::{CloneFlags, setns};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tracing_subscriber::EnvFilter;

use crate::frame;
use crate::message::{Hello, ListenFailure, ListenerHeader, Reply, Request};
use crate::socket_file::{self, DaemonSockets};
use crate::stored_fds::{self, StoredFds};

/// The subcommand of the executable that runs the process.
pub const SUBCOMMAND: &str = "dataplane";
/// The limit for draining connections after the sockets were handed over.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);
/// The time without a heartbeat after which health checks fail, since the daemon has ended or hangs. Managers wait 30 s for
/// a planned restart, which may begin some seconds after the last heartbeat.
const TABLE_LIFETIME: Duration = Duration::from_secs(33);

/// The command line arguments of the process.
#[derive(Debug)]
pub(crate) struct Arguments {
    socket: PathBuf,
    hello: Hello,
    threads: usize,
    inherits: bool,
    /// Daemons of older builds name none.
    access_log: Option<PathBuf>,
}

/// An invalid command line.
#[derive(Debug, thiserror::Error)]
enum ArgumentError {
    #[error("the argument {0} is missing")]
    Missing(&'static str),
    #[error("{0:?} is not valid UTF-8")]
    Encoding(OsString),
    #[error("THREADS is not a number")]
    Threads,
}

/// The reason for which the process exits.
enum ExitReason {
    /// Another process has taken over the sockets.
    HandedOver,
    /// A daemon has asked for it. The stream is closed at the very end, for which that daemon waits.
    Stopped(UnixStream),
}

/// Runs the process. Its standard input is the network namespace of the backends; published ports are opened in the
/// namespace in which it was started.
pub fn main(arguments: impl Iterator<Item = OsString>, redirect: StartRedirect) -> ExitCode {
    let log = tracing_subscriber::fmt().with_writer(io::stderr).with_ansi(false);
    let log = log.with_env_filter(EnvFilter::new("info")).with_filter_reloading();
    let filter = log.reload_handle();
    log.init();
    let set_log_level = move |level: &str| {
        let result = EnvFilter::try_new(level).map_err(io::Error::other);
        let result = result.and_then(|level| filter.reload(level).map_err(io::Error::other));
        if let Err(error) = result {
            tracing::warn!(level, %error, "cannot change the log level");
        }
    };
    let run = |arguments| run(arguments, Box::new(set_log_level), redirect);
    match Arguments::parse(arguments).map_err(io::Error::other).and_then(run) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(%error, "published ports are not served");
            ExitCode::FAILURE
        }
    }
}

impl Arguments {
    fn parse(mut arguments: impl Iterator<Item = OsString>) -> Result<Self, ArgumentError> {
        let mut next = |name| arguments.next().ok_or(ArgumentError::Missing(name));
        let text = |value: OsString| value.into_string().map_err(ArgumentError::Encoding);
        Ok(Self {
            socket: next("SOCKET")?.into(),
            hello: Hello { build: text(next("BUILD")?)?, network: text(next("NETWORK")?)? },
            threads: text(next("THREADS")?)?.parse().map_err(|_| ArgumentError::Threads)?,
            inherits: next("INHERITS")? == "inherit",
            access_log: next("ACCESS_LOG").ok().map(PathBuf::from),
        })
    }

    /// Returns the arguments in the form that [`Arguments::parse`] reads.
    pub(crate) fn to_args(
        socket: &Path,
        hello: &Hello,
        threads: usize,
        inherits: bool,
        access_log: &Path,
    ) -> [OsString; 6] {
        let inherits = if inherits { "inherit" } else { "afresh" };
        [
            socket.into(),
            hello.build.clone().into(),
            hello.network.clone().into(),
            threads.to_string().into(),
            inherits.into(),
            access_log.into(),
        ]
    }
}

/// A function that changes the log level.
type SetLogLevel = Box<dyn Fn(&str) + Send>;

fn run(arguments: Arguments, set_log_level: SetLogLevel, redirect: StartRedirect) -> io::Result<()> {
    let Arguments { socket, hello, threads, inherits, access_log } = arguments;
    raise_open_files_limit();
    let (listening, stored_sockets) = if inherits { inherit(&socket)? } else { Default::default() };
    let namespace = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let config = ingress::Config {
        threads,
        on_thread_start: Arc::new(move || {
            setns(&namespace, CloneFlags::CLONE_NEWNET).map_err(io::Error::from)
        }),
        ..ingress::Config::default()
    };
    let ingress = Ingress::resume(config, listening).map_err(io::Error::other)?;
    access_log.into_iter().for_each(|path| ingress.set_access_log(path));
    let listener = listen(&socket)?;
    let state = Arc::new(Mutex::new(State {
        ingress: Some(ingress),
        table: Table::default(),
        stored_sockets,
        daemon_monitor: DaemonMonitor::default(),
        set_log_level,
        redirect,
    }));
    let (end, ending) = mpsc::channel();
    let accepting = state.clone();
    std::thread::Builder::new()
        .name("control".into())
        .spawn(move || accept(&listener, &hello, &accepting, &end))?;
    let ending = ending.recv().map_err(io::Error::other)?;
    let ingress = state.lock().unwrap_or_else(PoisonError::into_inner).ingress.take();
    let (grace, stop_stream) = match ending {
        ExitReason::HandedOver => (DRAIN_TIMEOUT, None),
        ExitReason::Stopped(stream) => (Duration::ZERO, Some(stream)),
    };
    if let Some(ingress) = ingress {
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(ingress.shutdown(grace));
    }
    drop(stop_stream);
    Ok(())
}

struct State {
    /// `None` once the process is exiting.
    ingress: Option<Ingress>,
    table: Table,
    /// Sockets that would be closed with the daemon.
    stored_sockets: StoredFds,
    daemon_monitor: DaemonMonitor,
    set_log_level: SetLogLevel,
    redirect: StartRedirect,
}

/// The wait for the end of the daemon, after which the files of its sockets are hidden.
#[derive(Default)]
struct DaemonMonitor {
    sockets: Option<DaemonSockets>,
    is_waiting: bool,
}

impl DaemonMonitor {
    /// Starts the thread that waits, unless there is one.
    fn start(&mut self, state: &Arc<Mutex<State>>) -> io::Result<()> {
        let Some(sockets) = self.sockets.as_ref().filter(|_| !self.is_waiting) else { return Ok(()) };
        let (lock_file, state) = (sockets.lock_file.clone(), state.clone());
        std::thread::Builder::new()
            .name("daemon-monitor".into())
            .spawn(move || hide_after_daemon(&lock_file, &state))?;
        self.is_waiting = true;
        Ok(())
    }
}

fn hide_after_daemon(lock_file: &Path, state: &Mutex<State>) {
    let lock = socket_file::wait_until_no_daemon(lock_file);
    let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
    state.daemon_monitor.is_waiting = false;
    if let Err(error) = &lock {
        tracing::warn!(path = %lock_file.display(), %error, "cannot wait for the daemon's lock: after a crash, its clients will wait");
        return;
    }
    for file in state.daemon_monitor.sockets.iter().flat_map(|sockets| &sockets.files) {
        if let Some(socket) = state.stored_sockets.get(&file.name).and_then(|sockets| sockets.first()) {
            file.hide_and_disconnect(socket);
        }
    }
}

/// Accepts connections of daemons, and serves each in a thread.
fn accept(listener: &UnixListener, hello: &Hello, state: &Arc<Mutex<State>>, end: &mpsc::Sender<ExitReason>) {
    for stream in listener.incoming() {
        let (state, end, hello) = (state.clone(), end.clone(), hello.clone());
        let serve = move || {
            let result = stream.and_then(|stream| serve_connection(&stream, &hello, &state, &end));
            if let Err(error) = result {
                tracing::warn!(%error, "a control connection failed");
            }
        };
        if let Err(error) = std::thread::Builder::new().name("control".into()).spawn(serve) {
            tracing::warn!(%error, "cannot serve a control connection");
        }
    }
}

fn serve_connection(
    stream: &UnixStream,
    hello: &Hello,
    shared: &Arc<Mutex<State>>,
    end: &mpsc::Sender<ExitReason>,
) -> io::Result<()> {
    frame::send(stream, hello)?;
    while let Some((request, sockets)) = frame::receive_with(stream)? {
        if matches!(request, Request::Replace(_) | Request::Heartbeat) {
            renew_table(shared);
        }
        match execute(request, sockets, stream, shared)? {
            NextStep::Reply(reply) => frame::send(stream, &reply)?,
            NextStep::WaitForHeld(held, known, timeout) => {
                let Some(services) = held.wait(&known, timeout) else { break };
                // The daemon may have ended meanwhile, which the next read shows.
                let _ = frame::send(stream, &Reply::Held(services));
            }
            NextStep::Receive => {}
            NextStep::Close => break,
            NextStep::Exit(reason) => {
                let _ending = end.send(reason);
                break;
            }
        }
    }
    Ok(())
}

fn renew_table(shared: &Mutex<State>) {
    if let Some(ingress) = &shared.lock().unwrap_or_else(PoisonError::into_inner).ingress {
        ingress.set_table_expiry(Instant::now() + TABLE_LIFETIME);
    }
}

/// What a control connection does after a request, when the state is unlocked again.
enum NextStep {
    Reply(Reply),
    WaitForHeld(Arc<HeldServices>, BTreeSet<String>, Duration),
    /// The request was answered with descriptors, which are sent under the lock.
    Receive,
    /// The process is exiting already.
    Close,
    Exit(ExitReason),
}

fn execute(
    request: Request,
    sockets: Vec<OwnedFd>,
    stream: &UnixStream,
    shared: &Arc<Mutex<State>>,
) -> io::Result<NextStep> {
    let mut state = shared.lock().unwrap_or_else(PoisonError::into_inner);
    let State { ingress, table, stored_sockets, daemon_monitor, set_log_level, redirect } = &mut *state;
    let Some(ingress) = ingress else { return Ok(NextStep::Close) };
    let problems = match request {
        Request::Replace(new_table) => {
            *table = new_table;
            ingress.apply(table.clone())
        }
        Request::Heartbeat => Vec::new(),
        Request::Change(change) => {
            change.apply(table);
            ingress.apply(table.clone())
        }
        Request::ApplyDeltas(deltas) => {
            deltas.iter().for_each(|delta| table.apply_delta(delta));
            ingress.apply_deltas(&deltas)
        }
        Request::ApplyRouteDeltas(deltas) => apply_route_deltas(&deltas, table, ingress),
        Request::ChangeServices(change) => change_services(change, table, ingress),
        Request::ApplyVirtualIpDeltas(deltas) => apply_virtual_ip_deltas(&deltas, table, ingress),
        Request::Containers(change) => change.apply(sockets, ingress).map(|()| Vec::new())?,
        Request::MarkLost(tasks) => {
            ingress.mark_lost(&tasks);
            ingress.problems()
        }
        Request::Log { level } => {
            set_log_level(&level);
            Vec::new()
        }
        Request::Trace { ratio } => {
            ingress.set_trace_ratio(ratio);
            Vec::new()
        }
        Request::TakeOver(port) => return reply(Reply::TakenOver(ingress.take_over(port, *redirect))),
        Request::Routing => return reply(Reply::Routing(table.routing.clone())),
        Request::Counters => return reply(Reply::Counters(ingress.counters())),
        Request::ServiceCounters => return reply(Reply::ServiceCounters(ingress.service_counters())),
        Request::TakeOutcomes => return reply(Reply::Outcomes(ingress.take_outcomes())),
        Request::Load => return reply(Reply::Load(ingress.load())),
        Request::Responses(queries) => return reply(Reply::Responses(ingress.responses(&queries))),
        Request::WaitForHeld { known, timeout } => {
            return Ok(NextStep::WaitForHeld(ingress.held_services(), known, timeout));
        }
        Request::TakeSpans => return reply(Reply::Spans(ingress.take_spans())),
        Request::StoreFds { name } => {
            stored_sockets.insert(name, sockets);
            Vec::new()
        }
        Request::RemoveFds { name } => {
            stored_sockets.remove(&name);
            Vec::new()
        }
        Request::HideWithoutDaemon(sockets) => {
            daemon_monitor.sockets = Some(sockets);
            daemon_monitor.start(shared)?;
            Vec::new()
        }
        Request::ListFds => {
            // A new daemon is about to restore the files, and may end before its next request.
            daemon_monitor.start(shared)?;
            stored_fds::send(stream, stored_sockets)?;
            return Ok(NextStep::Receive);
        }
        Request::HandOver => {
            hand_over(stream, &ingress.listening_sockets()?, stored_sockets)?;
            stored_sockets.clear();
            return Ok(NextStep::Exit(ExitReason::HandedOver));
        }
        Request::End => return Ok(NextStep::Exit(ExitReason::Stopped(stream.try_clone()?))),
    };
    reply(Reply::Done(problems.into_iter().map(ListenFailure::from).collect()))
}

fn reply(reply: Reply) -> io::Result<NextStep> {
    Ok(NextStep::Reply(reply))
}

fn change_services(change: ServiceChange, table: &mut Table, ingress: &Ingress) -> Vec<ListenError> {
    table.change_services(&change);
    ingress.change_services(change)
}

fn apply_route_deltas(deltas: &[RouteDelta], table: &mut Table, ingress: &Ingress) -> Vec<ListenError> {
    deltas.iter().for_each(|delta| table.routing.apply_delta(delta));
    ingress.apply_route_deltas(deltas);
    ingress.problems()
}

fn apply_virtual_ip_deltas(
    deltas: &[VirtualIpDelta],
    table: &mut Table,
    ingress: &Ingress,
) -> Vec<ListenError> {
    deltas.iter().for_each(|delta| table.apply_virtual_ip_delta(delta));
    ingress.apply_virtual_ip_deltas(deltas);
    ingress.problems()
}

fn hand_over(stream: &UnixStream, listeners: &[ListeningSockets], stored: &StoredFds) -> io::Result<()> {
    frame::send(stream, &Reply::HandedOver(listeners.len()))?;
    for ListeningSockets { port, transport, sockets } in listeners {
        frame::send_with(stream, &ListenerHeader { port: *port, transport: *transport }, sockets)?;
    }
    stored_fds::send(stream, stored)
}

/// Takes over the sockets of the process that listens at `socket`.
fn inherit(socket: &Path) -> io::Result<(Vec<ListeningSockets>, StoredFds)> {
    let stream = UnixStream::connect(socket)?;
    let not_handed_over = || io::Error::other("the former process did not hand over its sockets");
    let _hello: Hello = frame::receive(&stream)?.ok_or_else(not_handed_over)?;
    frame::send(&stream, &Request::HandOver)?;
    let Some(Reply::HandedOver(count)) = frame::receive(&stream)? else { return Err(not_handed_over()) };
    let take = |_| {
        let (ListenerHeader { port, transport }, sockets) =
            frame::receive_with(&stream)?.ok_or_else(not_handed_over)?;
        Ok(ListeningSockets { port, transport, sockets })
    };
    let listening = (0..count).map(take).collect::<io::Result<_>>()?;
    Ok((listening, stored_fds::receive(&stream)?))
}

/// Binds the control socket, and atomically replaces that of a former process.
fn listen(socket: &Path) -> io::Result<UnixListener> {
    // A client finds either the old socket or the new one.
    let fresh = socket.with_extension("new");
    let _none_left = std::fs::remove_file(&fresh);
    let listener = UnixListener::bind(&fresh)?;
    std::fs::set_permissions(&fresh, std::fs::Permissions::from_mode(0o600))?;
    std::fs::rename(&fresh, socket)?;
    Ok(listener)
}

/// Raises the limit of open files as far as possible: each connection needs two.
///
/// Root may exceed the inherited hard limit, up to `fs.nr_open`.
fn raise_open_files_limit() {
    /// More than the proxy ever needs.
    const FILES_MAX: u64 = 1 << 20;
    let raise = |most| setrlimit(Resource::RLIMIT_NOFILE, most, most);
    let of_kernel =
        std::fs::read_to_string("/proc/sys/fs/nr_open").ok().and_then(|text| text.trim().parse().ok());
    let raised = getrlimit(Resource::RLIMIT_NOFILE).and_then(|(_, limits)| {
        let most = of_kernel.unwrap_or(limits).clamp(limits, limits.max(FILES_MAX));
        raise(most).or_else(|error| {
            tracing::debug!(wanted = most, limits, %error, "cannot raise the limit of open files above the inherited one");
            raise(limits)
        })
    });
    if let Err(error) = raised {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}
