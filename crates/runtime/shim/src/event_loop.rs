//! The shim's event loop while its container exists: streams, requests, exec processes, and the cleanup at the end.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::time::{Duration, Instant, SystemTime};

use cgroup::{Cgroups, JoinableCgroups, Pidfd};
use container_log::{Forwarder, LogWriter, Recorder};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::control_client::ControlClient;
use crate::entry::send_message;
use crate::exec::{ExecEventSource, ExecProcesses, Reply};
use crate::exec_start::ExecTarget;
use crate::output_throttle::OutputThrottle;
use crate::paths::{self, LaunchConfig};
use crate::prepare::PreparedContainer;
use crate::protocol::{Failure, Message, Request, setup_failure};
use crate::setup_channel::SetupMonitor;
use crate::signal_disposition;
use crate::signal_watch::{SignalWatch, reap_children};
use crate::stdio_relay::{StdinClose, StdioRelay, StreamEventSource};
use crate::{
    Exit, ExitInitiator, PidNamespace, Process, Signal, Started, Streams, TerminalSize, diagnostic, kernel,
};

/// The time that processes have to exit after SIGKILL.
pub(crate) const KILL_TIMEOUT: Duration = Duration::from_secs(10);

struct Shim {
    launch: LaunchConfig,
    cgroups: Cgroups,
    joinable: JoinableCgroups,
    signals: SignalWatch,
    /// The time at which a container that the shim is stopping is killed.
    kill_at: Option<Instant>,
    /// The deadline of the last freeze.
    thaw_at: Option<Instant>,
    pid: i32,
    process: Pidfd,
    started: Option<Started>,
    start_failure: Option<Failure>,
    /// The first to have asked the container to stop.
    stopped_by: Option<ExitInitiator>,
    /// The last stop signal of the daemon that had no handler. It kills the program, or has no effect.
    unhandled_signal: Option<Signal>,
    is_host_stopping: bool,
    /// The channel to the init process until the start.
    monitor: Option<SetupMonitor>,
    /// The daemon exited before it knew of this container.
    is_abandoned: bool,
    listener: UnixListener,
    clients: Vec<(u64, ControlClient)>,
    clients_count: u64,
    stdio_relay: StdioRelay,
    throttle: OutputThrottle,
    recorder: Recorder,
    execs: ExecProcesses,
}

/// Reports to the daemon that the container is created, and runs until it exits.
pub(crate) fn run(launch: LaunchConfig, prepared: PreparedContainer, control: UnixStream) -> io::Result<()> {
    let PreparedContainer { cgroups, pid, process, listener, monitor, ends, joinable, forwarder } = prepared;
    let writer = (!launch.spec.discard_log).then(|| LogWriter::open(launch.paths.log(), &launch.spec.log));
    let writer = writer.transpose()?.map(|writer| writer.with_alias(launch.paths.log_alias(&launch.spec.id)));
    let recorder = Recorder::new(writer, forwarder);
    let input_ends = if launch.spec.stdin_once { StdinClose::AfterFirstWriter } else { StdinClose::Never };
    let mut shim = Shim {
        launch,
        cgroups,
        joinable,
        signals: SignalWatch::new()?,
        kill_at: None,
        thaw_at: None,
        pid,
        process,
        started: None,
        start_failure: None,
        stopped_by: None,
        unhandled_signal: None,
        is_host_stopping: false,
        monitor: Some(monitor),
        is_abandoned: false,
        listener,
        clients: Vec::new(),
        clients_count: 0,
        stdio_relay: StdioRelay::new(ends, input_ends)?,
        throttle: OutputThrottle::new(),
        recorder,
        execs: ExecProcesses::default(),
    };
    if shim.announce(control).is_err() {
        // The daemon that requested the container is gone.
        shim.is_abandoned = true;
        shim.process.signal(libc::SIGKILL)?;
    }
    shim.run()
}

/// A source of events.
#[derive(Clone, Copy, Debug)]
enum EventSource {
    Signals,
    Listener,
    Client(usize),
    Stdio(StreamEventSource),
    LogForwarder,
    Exec(u64, ExecEventSource),
}

impl Shim {
    fn announce(&mut self, mut control: UnixStream) -> io::Result<()> {
        send_message(&mut control, &Message::Done)?;
        File::create(self.launch.paths.created())?;
        self.add_client(control)
    }

    fn add_client(&mut self, stream: UnixStream) -> io::Result<()> {
        self.clients_count += 1;
        self.clients.push((self.clients_count, ControlClient::new(stream)?));
        Ok(())
    }

    fn run(mut self) -> io::Result<()> {
        // A child may have exited before SIGCHLD was watched.
        let mut code = self.reap();
        while code.is_none() {
            for (source, events) in self.wait()? {
                match source {
                    EventSource::Signals => {
                        if self.signals.take_stop_request() {
                            self.begin_stop();
                        }
                        code = self.reap();
                    }
                    EventSource::Listener => {
                        while let Ok((stream, _)) = self.listener.accept() {
                            self.add_client(stream)?;
                        }
                    }
                    EventSource::Client(index) => self.handle_client(index, events),
                    EventSource::Stdio(stream) => self.relay_stdio(stream, events),
                    EventSource::LogForwarder => {
                        self.recorder.handle_forwarder();
                        self.notify_log_growth();
                    }
                    EventSource::Exec(number, exec_source) => {
                        let reply = self.execs.handle(number, exec_source, events);
                        self.deliver(reply);
                    }
                }
            }
            if self.kill_at.take_if(|at| *at <= Instant::now()).is_some() {
                // Fails only if the container has exited.
                let _ = self.process.signal(libc::SIGKILL);
            }
            self.end_expired_freeze();
            self.clients.retain(|(_, client)| !client.is_disconnected);
            self.stdio_relay.sweep();
            self.execs.sweep();
            self.recorder.compress_block();
        }
        self.end(code.unwrap_or_default())
    }

    /// Blocks until there are events, or a timer expires.
    fn wait(&self) -> io::Result<Vec<(EventSource, PollFlags)>> {
        // If the shim answered, the next daemon would recover an abandoned container, whose process is being killed.
        let listener = (!self.is_abandoned).then(|| (EventSource::Listener, self.listener.as_fd()));
        let watched = [(EventSource::Signals, self.signals.as_fd())].into_iter().chain(listener);
        let watched = watched.map(|(source, fd)| (source, PollFd::new(fd, PollFlags::POLLIN)));
        let clients = self.clients.iter().enumerate();
        let clients = clients
            .map(|(n, (_, client))| (EventSource::Client(n), PollFd::new(client.as_fd(), client.interest())));
        let paused_until = self.throttle.paused_until();
        let is_log_full = self.recorder.forwarder().is_some_and(Forwarder::is_full);
        let interest = if is_log_full { PollFlags::POLLIN | PollFlags::POLLOUT } else { PollFlags::POLLIN };
        let forwarder = self.recorder.forwarder().and_then(Forwarder::socket);
        let forwarder = forwarder.map(|socket| (EventSource::LogForwarder, PollFd::new(socket, interest)));
        let streams = self.stdio_relay.poll_fds().filter(|_| paused_until.is_none());
        let streams =
            streams.filter(|(stream, _)| !(is_log_full && matches!(stream, StreamEventSource::Output(_))));
        let streams = streams.map(|(stream, fd)| (EventSource::Stdio(stream), fd));
        let execs = self
            .execs
            .poll_fds()
            .map(|((number, exec_source), fd)| (EventSource::Exec(number, exec_source), fd));
        let (sources, mut fds): (Vec<EventSource>, Vec<PollFd<'_>>) =
            watched.chain(clients).chain(streams).chain(execs).chain(forwarder).unzip();
        let deadline = paused_until.into_iter().chain(self.kill_at).chain(self.thaw_at).min();
        loop {
            let timeout = deadline.map_or(PollTimeout::NONE, timeout_until);
            match poll(&mut fds, if self.recorder.is_compressing() { PollTimeout::ZERO } else { timeout }) {
                Err(Errno::EINTR) => continue,
                Err(errno) => return Err(errno.into()),
                Ok(_) => break,
            }
        }
        let events = sources.into_iter().zip(&fds).map(|(source, fd)| (source, fd.revents()));
        let events = events.map(|(source, flags)| (source, flags.unwrap_or(PollFlags::POLLIN)));
        Ok(events.filter(|(_, flags)| !flags.is_empty()).collect())
    }

    /// Stops the container as the daemon would: with its stop signal, and with SIGKILL after its stop timeout.
    fn begin_stop(&mut self) {
        if self.kill_at.is_some() {
            return;
        }
        self.is_host_stopping = true;
        let spec = &self.launch.spec;
        let signal = self.started.map_or(Signal::KILL, |_| spec.stop_signal.unwrap_or(Signal::TERM));
        if !signal_disposition::is_unhandled(self.pid, signal) {
            self.stopped_by.get_or_insert(ExitInitiator::Host);
        }
        if let Err(error) = self.process.signal(signal.number()).and_then(|()| self.cgroups.thaw()) {
            diagnostic::warn(format_args!("stop {}: {error}", spec.id));
        }
        self.kill_at = Some(Instant::now() + spec.shutdown_timeout());
    }

    /// Thaws the container at the deadline of a freeze, since the daemon and the freeze guard may both have died.
    fn end_expired_freeze(&mut self) {
        if self.thaw_at.take_if(|at| *at <= Instant::now()).is_some()
            && let Some(_lock) = self.launch.paths.lock_freeze_marker()
            && let Err(error) = self.cgroups.thaw()
        {
            diagnostic::warn(format_args!("thaw {}: {error}", self.launch.spec.id));
        }
    }

    /// Reaps children; returns the exit code of the container's init process if it has exited.
    fn reap(&mut self) -> Option<i32> {
        let mut init_exit_code = None;
        for (pid, code) in reap_children() {
            if pid == self.pid {
                init_exit_code = Some(code);
            } else if self.execs.record_exit(pid, code) {
                self.broadcast(&Message::ExecsChanged);
            }
        }
        init_exit_code
    }

    /// Relays a standard stream, and writes output to the log.
    fn relay_stdio(&mut self, stream: StreamEventSource, events: PollFlags) {
        let mut has_grown = false;
        let recorder = &mut self.recorder;
        self.stdio_relay.handle(stream, events, &mut |kind, bytes| has_grown |= recorder.record(kind, bytes));
        self.throttle.account(&self.cgroups);
        if has_grown {
            self.notify_log_growth();
        }
    }

    fn notify_log_growth(&mut self) {
        for (_, client) in self.clients.iter_mut().filter(|(_, client)| client.watches_log) {
            client.notify_log_growth();
        }
    }

    /// Reads and handles a client's requests.
    fn handle_client(&mut self, index: usize, events: PollFlags) {
        let (_, client) = &mut self.clients[index];
        if events.contains(PollFlags::POLLOUT) {
            client.flush();
        }
        for request in client.read_requests() {
            let reply = match request {
                Ok(request) => self.handle_request(index, request),
                Err(error) => Some(Message::Failed(setup_failure(format!("invalid request: {error}")))),
            };
            if let Some(reply) = reply {
                self.clients[index].1.send(&reply);
            }
        }
    }

    /// Handles a request; returns `None` if the reply follows later.
    fn handle_request(&mut self, index: usize, request: Request) -> Option<Message> {
        let done = |outcome: Result<(), Failure>| outcome.map_or_else(Message::Failed, |()| Message::Done);
        Some(match request {
            Request::Hello => self.started.map_or(Message::Done, Message::Started),
            Request::Start => self.start(),
            Request::Signal(signal) => done(self.signal(signal)),
            Request::WatchLog(watch) => {
                self.clients[index].1.watches_log = watch;
                Message::Done
            }
            Request::Attach(streams) => done(self.attach(index, streams)),
            Request::Resize(size) => done(self.resize(size)),
            Request::Exec { id, process } => match self.exec(index, id, &process) {
                Ok(()) => return None,
                Err(failure) => Message::Failed(failure),
            },
            Request::ExecResize { id, size } => done(self.execs.resize(&id, size)),
            Request::ExecSignal { id, signal } => done(self.execs.signal(&id, signal.number())),
            Request::Execs => Message::Execs(self.execs.list()),
            Request::LimitFreeze(limit) => {
                self.thaw_at = Instant::now().checked_add(limit);
                Message::Done
            }
        })
    }

    fn signal(&mut self, signal: Signal) -> Result<(), Failure> {
        let is_stop = [libc::SIGINT, libc::SIGTERM, libc::SIGKILL].contains(&signal.number())
            || self.launch.spec.stop_signal == Some(signal);
        let is_handled = is_stop && !signal_disposition::is_unhandled(self.pid, signal);
        self.process.signal(signal.number()).map_err(|_| Failure::NotRunning)?;
        if is_handled {
            self.stopped_by.get_or_insert(ExitInitiator::Daemon);
        } else if is_stop {
            self.unhandled_signal = Some(signal);
        }
        Ok(())
    }

    /// Resumes the created init process, and waits until it has executed the program.
    fn start(&mut self) -> Message {
        let Some(mut monitor) = self.monitor.take() else {
            let already_started = || Message::Failed(setup_failure("the container was started before"));
            return self.started.map_or_else(already_started, Message::Started);
        };
        if let Err(failure) = monitor.start() {
            self.start_failure = Some(failure.clone());
            return Message::Failed(failure);
        }
        let started = Started { pid: self.pid, at: SystemTime::now() };
        if let Err(error) = self.launch.paths.write_started(&started) {
            diagnostic::warn(format_args!("record the start: {error}"));
        }
        self.started = Some(started);
        kernel::trim_memory();
        Message::Started(started)
    }

    fn attach(&mut self, index: usize, streams: Streams) -> Result<(), Failure> {
        let stream = self.take_passed_stream(index)?;
        self.stdio_relay.attach(stream, streams).map_err(|error| setup_failure(format!("attach: {error}")))
    }

    fn resize(&self, size: TerminalSize) -> Result<(), Failure> {
        self.stdio_relay
            .resize(size)
            .map(drop)
            .map_err(|error| setup_failure(format!("resize the terminal: {error}")))
    }

    fn exec(&mut self, index: usize, id: String, process: &Process) -> Result<(), Failure> {
        let stream = self.take_passed_stream(index)?;
        if self.started.is_none() {
            return Err(Failure::NotRunning);
        }
        let target = ExecTarget {
            launch: &self.launch,
            pid: self.pid,
            process: &self.process,
            joinable: &self.joinable,
        };
        self.execs.begin(&target, id, process, self.clients[index].0, stream)
    }

    fn take_passed_stream(&mut self, index: usize) -> Result<UnixStream, Failure> {
        self.clients[index]
            .1
            .take_passed()
            .ok_or_else(|| setup_failure("no descriptor was passed with the request"))
    }

    fn deliver(&mut self, reply: Option<Reply>) {
        let Some((requester, message)) = reply else { return };
        if let Some((_, client)) = self.clients.iter_mut().find(|(number, _)| *number == requester) {
            client.send(&message);
        }
        self.broadcast(&Message::ExecsChanged);
        // Starting a process takes memory that is not needed again soon.
        kernel::trim_memory();
    }

    fn broadcast(&mut self, message: &Message) {
        self.clients.iter_mut().for_each(|(_, client)| client.send(message));
    }

    /// Records the exit status, notifies all clients and cleans up.
    fn end(mut self, code: i32) -> io::Result<()> {
        self.end_exec_processes();
        // The processes have exited, so the pipes receive no further output.
        let recorder = &mut self.recorder;
        self.stdio_relay.finish(&mut |kind, bytes| _ = recorder.record(kind, bytes));
        self.recorder.finish();
        let exit = self.exit(code);
        if !self.is_abandoned
            && let Err(error) = self.launch.paths.write_exit(&exit)
        {
            // The daemon gets the exit status as a message too, and writes it when there is space.
            diagnostic::warn(format_args!("write the exit status of {}: {error}", self.launch.spec.id));
        }
        self.broadcast(&Message::Exited(exit));
        // The fork of the shim that started an exec process may still be exiting in the cgroups.
        if let Err(error) = self.cgroups.destroy(KILL_TIMEOUT) {
            diagnostic::warn(format_args!("remove cgroups of {}: {error}", self.launch.spec.id));
        }
        let removed = fs::remove_file(&self.launch.paths.socket);
        // Last, so that a slow collector does not delay the exit status.
        self.recorder.close();
        removed
    }

    /// Kills the exec processes, and records their status.
    fn end_exec_processes(&mut self) {
        // With its own PID namespace, the kernel kills all processes of the container when its init process exits.
        let must_kill = self.execs.are_alive() || self.launch.spec.pid != PidNamespace::Private;
        let started = self.execs.finish_pending_starts();
        if must_kill {
            for reply in started.into_iter().chain(self.execs.kill()) {
                self.deliver(Some(reply));
            }
            if let Err(error) = self.cgroups.kill(KILL_TIMEOUT) {
                diagnostic::warn(format_args!(
                    "kill the remaining processes of {}: {error}",
                    self.launch.spec.id
                ));
            }
            for (pid, code) in reap_children() {
                self.execs.record_exit(pid, code);
            }
            self.execs.mark_killed();
        }
        let execs = self.execs.list();
        if !execs.is_empty()
            && let Err(error) = paths::write(&self.launch.paths.execs(), &execs)
        {
            diagnostic::warn(format_args!("write the status of exec processes: {error}"));
        }
    }

    fn exit(&self, code: i32) -> Exit {
        let oom_killed = self.cgroups.oom_killed();
        let (code, error) = match &self.start_failure {
            Some(Failure::Command { message, code, .. }) => (*code, Some(message.clone())),
            Some(
                Failure::User { message: reason }
                | Failure::LogCollector { reason }
                | Failure::Setup { reason },
            ) => (code, Some(reason.clone())),
            Some(Failure::NotRunning | Failure::NoExec | Failure::ExecExists) | None => (code, None),
        };
        let is_killed = self.unhandled_signal.is_some_and(|signal| code == 128 + signal.number());
        let initiator = Some(match self.stopped_by {
            Some(initiator) => initiator,
            // A program that has not noticed the signal, and exits with 0, has finished its work.
            None if self.is_host_stopping && code != 0 => ExitInitiator::Host,
            None if is_killed => ExitInitiator::Daemon,
            None => ExitInitiator::Program,
        });
        Exit { code, oom_killed, finished_at: SystemTime::now(), error, initiator }
    }
}

/// Returns the timeout of `poll(2)` for a deadline, rounded up.
fn timeout_until(deadline: Instant) -> PollTimeout {
    let remaining = deadline.saturating_duration_since(Instant::now()) + Duration::from_millis(1);
    PollTimeout::try_from(remaining).unwrap_or(PollTimeout::MAX)
}
