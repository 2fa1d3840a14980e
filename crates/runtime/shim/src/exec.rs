//! The exec processes of a container.

use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant, SystemTime};

use nix::poll::{PollFd, PollFlags};

use crate::exec_start::{ExecTarget, PendingExec};
use crate::protocol::{Failure, Message, setup_failure};
use crate::stdio_relay::{StdinClose, StdioRelay, StreamEventSource};
use crate::{ExecStatus, Process, Started, Streams, TerminalSize, kernel};

/// The number of exited processes whose status is kept. A health check per second would otherwise fill the memory
/// within months.
const ENDED_MAX: usize = 100;

/// The exec processes of a container, oldest first.
#[derive(Default)]
pub(crate) struct ExecProcesses {
    all: Vec<ExecProcess>,
    /// The number of processes that were ever started.
    count: u64,
    /// Exited children that may belong to a process whose start is not finished.
    unclaimed_exits: Vec<(i32, i32)>,
}

struct ExecProcess {
    id: String,
    number: u64,
    state: ExecState,
}

enum ExecState {
    Starting(Box<StartingExec>),
    Running {
        pid: i32,
        relay: Box<StdioRelay>,
    },
    /// Descendants of the process may still write to its streams, which are read so that they do not block.
    Ended {
        code: i32,
        relay: Option<Box<StdioRelay>>,
    },
}

/// A process that is being started, and the client that waits for it.
struct StartingExec {
    pending_exec: PendingExec,
    /// The number of the client that requested it.
    requester: u64,
    stream: UnixStream,
    streams: Streams,
}

/// A source of events for the event loop.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExecEventSource {
    StatusPipe,
    Stream(StreamEventSource),
}

/// A reply, and the number of the client that it is for.
pub(crate) type Reply = (u64, Message);

impl ExecProcesses {
    /// Starts a process in the background; the reply follows when it runs or has failed.
    pub(crate) fn begin(
        &mut self,
        target: &ExecTarget<'_>,
        id: String,
        process: &Process,
        requester: u64,
        stream: UnixStream,
    ) -> Result<(), Failure> {
        if self.find(&id).is_some() {
            return Err(Failure::ExecExists);
        }
        self.count += 1;
        let pending_exec = PendingExec::begin(target, process)?;
        let starting = StartingExec { pending_exec, requester, stream, streams: process.streams };
        self.all.push(ExecProcess { id, number: self.count, state: ExecState::Starting(Box::new(starting)) });
        Ok(())
    }

    /// Returns the file descriptors to poll, with the number of their process.
    pub(crate) fn poll_fds(&self) -> impl Iterator<Item = ((u64, ExecEventSource), PollFd<'_>)> {
        self.all.iter().flat_map(|exec| {
            let (pending_exec, relay) = match &exec.state {
                ExecState::Starting(starting) => (Some(&starting.pending_exec), None),
                ExecState::Running { relay, .. } => (None, Some(&**relay)),
                ExecState::Ended { relay, .. } => (None, relay.as_deref()),
            };
            let status_pipe = pending_exec.map(|pending_exec| {
                (ExecEventSource::StatusPipe, PollFd::new(pending_exec.as_fd(), PollFlags::POLLIN))
            });
            let streams = relay
                .into_iter()
                .flat_map(StdioRelay::poll_fds)
                .map(|(stream, fd)| (ExecEventSource::Stream(stream), fd));
            status_pipe.into_iter().chain(streams).map(|(source, fd)| ((exec.number, source), fd))
        })
    }

    /// Handles an event; returns a reply if a start is finished.
    pub(crate) fn handle(
        &mut self,
        number: u64,
        source: ExecEventSource,
        events: PollFlags,
    ) -> Option<Reply> {
        let index = self.all.iter().position(|exec| exec.number == number)?;
        match (source, &mut self.all[index].state) {
            (ExecEventSource::StatusPipe, ExecState::Starting(starting)) => {
                let outcome = starting.pending_exec.poll_result()?;
                Some(self.finish_start(index, outcome))
            }
            (
                ExecEventSource::Stream(stream),
                ExecState::Running { relay, .. } | ExecState::Ended { relay: Some(relay), .. },
            ) => {
                relay.handle(stream, events, &mut |_, _| {});
                None
            }
            (ExecEventSource::StatusPipe | ExecEventSource::Stream(_), _) => None,
        }
    }

    /// Removes closed client connections, and the oldest exited processes if there are too many.
    pub(crate) fn sweep(&mut self) {
        for exec in &mut self.all {
            match &mut exec.state {
                ExecState::Running { relay, .. } => relay.sweep(),
                ExecState::Ended { relay, .. } => {
                    if relay.as_ref().is_some_and(|relay| relay.has_ended()) {
                        *relay = None;
                    }
                }
                ExecState::Starting(_) => {}
            }
        }
        let ended = self.all.iter().filter(|exec| exec.has_ended()).count();
        let mut surplus = ended.saturating_sub(ENDED_MAX);
        self.all.retain(|exec| {
            let forget = surplus > 0 && exec.has_ended();
            surplus -= usize::from(forget);
            !forget
        });
    }

    /// Records the exit of a child; returns `true` if it is known to be an exec process.
    pub(crate) fn record_exit(&mut self, pid: i32, code: i32) -> bool {
        let has_pid = |exec: &ExecProcess| matches!(exec.state, ExecState::Running { pid: running, .. } if running == pid);
        if let Some(exec) = self.all.iter_mut().find(|exec| has_pid(exec)) {
            exec.end(code);
            return true;
        }
        if self.all.iter().any(|exec| matches!(exec.state, ExecState::Starting(_))) {
            self.unclaimed_exits.push((pid, code));
        }
        false
    }

    pub(crate) fn resize(&self, id: &str, size: TerminalSize) -> Result<(), Failure> {
        match self.find(id).map(|exec| &exec.state) {
            Some(ExecState::Running { relay, .. }) => relay
                .resize(size)
                .map(drop)
                .map_err(|error| setup_failure(format!("resize the terminal: {error}"))),
            Some(ExecState::Starting(_) | ExecState::Ended { .. }) | None => Err(Failure::NoExec),
        }
    }

    pub(crate) fn signal(&self, id: &str, signal: i32) -> Result<(), Failure> {
        match self.find(id).map(|exec| &exec.state) {
            // The PID cannot be reused before the process is reaped, which only the shim does.
            Some(ExecState::Running { pid, .. }) => kernel::kill(*pid, signal).map_err(|_| Failure::NoExec),
            Some(ExecState::Starting(_) | ExecState::Ended { .. }) | None => Err(Failure::NoExec),
        }
    }

    /// Returns the started processes, oldest first.
    pub(crate) fn list(&self) -> Vec<(String, ExecStatus)> {
        let status = |exec: &ExecProcess| match &exec.state {
            ExecState::Starting(_) => None,
            ExecState::Running { pid, .. } => Some(ExecStatus::Running { pid: *pid }),
            ExecState::Ended { code, .. } => Some(ExecStatus::Ended { code: *code }),
        };
        self.all.iter().filter_map(|exec| Some((exec.id.clone(), status(exec)?))).collect()
    }

    /// Returns `true` if a process has not exited.
    pub(crate) fn are_alive(&self) -> bool {
        self.all.iter().any(|exec| !exec.has_ended())
    }

    /// Kills all running processes and fails the pending starts.
    pub(crate) fn kill(&mut self) -> Vec<Reply> {
        let mut replies = Vec::new();
        for exec in &mut self.all {
            match &exec.state {
                ExecState::Starting(starting) => {
                    replies.push((starting.requester, Message::Failed(Failure::NotRunning)));
                    exec.state = ExecState::Ended { code: KILLED, relay: None };
                }
                // The process may have exited already.
                ExecState::Running { pid, .. } => drop(kernel::kill(*pid, libc::SIGKILL)),
                ExecState::Ended { .. } => {}
            }
        }
        replies
    }

    /// Completes the starts whose program was executed or could not be, waiting briefly for the result: one of these
    /// processes may be the reason for the container's end.
    pub(crate) fn finish_pending_starts(&mut self) -> Vec<Reply> {
        let deadline = Instant::now() + START_RESULT_TIMEOUT;
        let mut replies = Vec::new();
        for index in 0..self.all.len() {
            if let ExecState::Starting(starting) = &mut self.all[index].state
                && let Some(outcome @ (Ok(_) | Err(Failure::Command { .. }))) =
                    starting.pending_exec.wait_result(deadline)
            {
                replies.push(self.finish_start(index, outcome));
            }
        }
        replies
    }

    /// Marks all processes as killed that have not been reaped.
    pub(crate) fn mark_killed(&mut self) {
        self.all.iter_mut().filter(|exec| !exec.has_ended()).for_each(|exec| exec.end(KILLED));
    }

    fn find(&self, id: &str) -> Option<&ExecProcess> {
        self.all.iter().find(|exec| exec.id == id)
    }

    /// Finishes a start, with the PID or the failure.
    fn finish_start(&mut self, index: usize, outcome: Result<i32, Failure>) -> Reply {
        let exec = &mut self.all[index];
        let state = std::mem::replace(&mut exec.state, ExecState::Ended { code: NOT_STARTED, relay: None });
        let ExecState::Starting(starting) = state else { unreachable!("the caller has checked the state") };
        let StartingExec { pending_exec, requester, stream, streams } = *starting;
        let pid = match outcome {
            Ok(pid) => pid,
            Err(failure) => {
                if let Failure::Command { code, .. } = failure {
                    exec.state = ExecState::Ended { code, relay: None };
                }
                return (requester, Message::Failed(failure));
            }
        };
        let relay =
            StdioRelay::new(pending_exec.stdio, StdinClose::AfterFirstWriter).and_then(|mut relay| {
                relay.attach(stream, streams)?;
                Ok(relay)
            });
        match relay {
            Ok(relay) => exec.state = ExecState::Running { pid, relay: Box::new(relay) },
            Err(error) => {
                // Without its streams the process would be unreachable.
                let _ = kernel::kill(pid, libc::SIGKILL);
                return (
                    requester,
                    Message::Failed(setup_failure(format!("relay the standard streams: {error}"))),
                );
            }
        }
        if let Some((_, code)) = self.unclaimed_exits.iter().find(|(exited_pid, _)| *exited_pid == pid) {
            exec.end(*code);
        }
        if !self.all.iter().any(|exec| matches!(exec.state, ExecState::Starting(_))) {
            self.unclaimed_exits = Vec::new();
        }
        (requester, Message::Started(Started { pid, at: SystemTime::now() }))
    }
}

/// The time for which the result of pending starts is awaited when the container ends.
const START_RESULT_TIMEOUT: Duration = Duration::from_secs(1);
/// The exit code of a killed process, as in a shell.
const KILLED: i32 = 128 + libc::SIGKILL;
const NOT_STARTED: i32 = 126;

impl ExecProcess {
    fn has_ended(&self) -> bool {
        matches!(self.state, ExecState::Ended { .. })
    }

    /// Forwards the remaining output and disconnects all clients.
    fn end(&mut self, code: i32) {
        let state = std::mem::replace(&mut self.state, ExecState::Ended { code, relay: None });
        if let ExecState::Running { mut relay, .. } = state {
            relay.finish(&mut |_, _| {});
            self.state = ExecState::Ended { code, relay: Some(relay) };
        }
    }
}
