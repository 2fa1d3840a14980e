//! Relays the standard streams of a process between its pipes or terminal and the attached clients.
//!
//! Output goes to all clients that are attached to it, at the speed of the slowest (backpressure). Input from all
//! clients is written to the process as fast as it reads.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

use nix::poll::{PollFd, PollFlags};

use crate::attached_client::{AttachedClient, is_retryable};
use crate::stdio::ParentStdio;
use crate::{LogStream, Streams, TerminalSize, kernel};

/// The maximum read per event, so that no stream starves the others.
const READ_BYTES: usize = 64 * 1024;
/// The maximum number of reads from a stream after the process has exited: enough to empty a pipe of 64 KiB even if
/// each read returns a single page.
const LAST_PIECES_MAX: usize = 64;

/// The condition on which the standard input of a process is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StdinClose {
    /// When the process exits.
    Never,
    /// When the first client that is attached to it ends its input or disconnects (Docker's `StdinOnce`).
    AfterFirstWriter,
}

/// The standard streams of a process, with the attached clients.
pub(crate) struct StdioRelay {
    outputs: Vec<Output>,
    input: Option<File>,
    /// Input that the process has not read.
    pending_input: Vec<u8>,
    input_ends: StdinClose,
    /// Standard input is to be closed as soon as the pending input is written.
    is_ending: bool,
    is_terminal: bool,
    clients: Vec<AttachedClient>,
}

struct Output {
    kind: LogStream,
    file: File,
    has_ended: bool,
}

/// A source of events for the event loop.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StreamEventSource {
    Output(usize),
    Input,
    Client(usize),
}

/// A function that receives all output, in addition to the clients.
pub(crate) type Sink<'a> = &'a mut dyn FnMut(LogStream, &[u8]);

impl StdioRelay {
    pub(crate) fn new(ends: ParentStdio, input_ends: StdinClose) -> io::Result<StdioRelay> {
        let ParentStdio { input, output, errors } = ends;
        let is_terminal = errors.is_none();
        let input = if is_terminal { Some(output.try_clone()?) } else { input };
        let outputs = [Some((LogStream::Stdout, output)), errors.map(|errors| (LogStream::Stderr, errors))];
        let outputs = outputs
            .into_iter()
            .flatten()
            .map(|(kind, fd)| Ok(Output { kind, file: kernel::set_nonblocking(fd)?, has_ended: false }));
        Ok(StdioRelay {
            outputs: outputs.collect::<io::Result<_>>()?,
            input: input.map(kernel::set_nonblocking).transpose()?,
            pending_input: Vec::new(),
            // Programs on a terminal see the end of input as a character (Ctrl-D), which the terminal handles.
            input_ends: if is_terminal { StdinClose::Never } else { input_ends },
            is_ending: false,
            is_terminal,
            clients: Vec::new(),
        })
    }

    /// Attaches a client; it receives output from now on.
    pub(crate) fn attach(&mut self, stream: UnixStream, streams: Streams) -> io::Result<()> {
        self.clients.push(AttachedClient::new(stream, streams, !self.is_terminal)?);
        Ok(())
    }

    /// Sets the size of the terminal; returns `false` if there is none.
    pub(crate) fn resize(&self, size: TerminalSize) -> io::Result<bool> {
        match self.outputs.first().filter(|_| self.is_terminal) {
            Some(terminal) => kernel::set_window_size(&terminal.file, size).map(|()| true),
            None => Ok(false),
        }
    }

    /// Returns the file descriptors to poll.
    pub(crate) fn poll_fds(&self) -> impl Iterator<Item = (StreamEventSource, PollFd<'_>)> {
        let outputs = self.outputs.iter().enumerate();
        let outputs = outputs.filter(|(_, output)| !output.has_ended && !self.is_blocked(output.kind));
        let outputs =
            outputs.map(|(n, output)| (StreamEventSource::Output(n), watch(&output.file, PollFlags::POLLIN)));
        let input = self.input.iter().filter(|_| !self.pending_input.is_empty());
        let input = input.map(|input| (StreamEventSource::Input, watch(input, PollFlags::POLLOUT)));
        let clients = self.clients.iter().enumerate().filter_map(|(n, client)| {
            Some((
                StreamEventSource::Client(n),
                watch(client, client.interest(self.pending_input.is_empty())?),
            ))
        });
        outputs.chain(input).chain(clients)
    }

    /// Handles an event.
    pub(crate) fn handle(&mut self, source: StreamEventSource, events: PollFlags, sink: Sink<'_>) {
        match source {
            StreamEventSource::Output(number) => drop(self.copy(number, sink)),
            StreamEventSource::Input => self.write_input(),
            StreamEventSource::Client(number) => self.serve(number, events),
        }
    }

    /// Removes disconnected clients, which invalidates the indexes in [`StreamEventSource`].
    pub(crate) fn sweep(&mut self) {
        self.clients.retain(|client| !client.is_disconnected());
    }

    /// Returns `true` if all output is read and no client is attached.
    pub(crate) fn has_ended(&self) -> bool {
        self.clients.is_empty() && self.outputs.iter().all(|output| output.has_ended)
    }

    /// Forwards the remaining output of an exited process and disconnects all clients.
    pub(crate) fn finish(&mut self, sink: Sink<'_>) {
        for client in &mut self.clients {
            client.enlarge_buffer();
        }
        for number in 0..self.outputs.len() {
            // Descendants of the process may still write to the pipe.
            for _ in 0..LAST_PIECES_MAX {
                if !self.copy(number, sink) {
                    break;
                }
                self.clients.iter_mut().for_each(AttachedClient::flush);
            }
        }
        self.clients = Vec::new();
        self.input = None;
    }

    fn is_blocked(&self, kind: LogStream) -> bool {
        self.clients.iter().any(|client| client.reads(kind) && client.is_full())
    }

    /// Reads an output stream and forwards it; returns `false` if nothing was available.
    fn copy(&mut self, number: usize, sink: Sink<'_>) -> bool {
        let output = &mut self.outputs[number];
        let mut bytes = vec![0u8; READ_BYTES];
        let chunk = match output.file.read(&mut bytes) {
            Ok(0) => None,
            Ok(length) => Some(&bytes[..length]),
            Err(error) if is_retryable(&error) => return false,
            // A terminal's master side returns EIO when no process has the terminal open.
            Err(_) => None,
        };
        let Some(chunk) = chunk else {
            output.has_ended = true;
            return false;
        };
        let kind = output.kind;
        sink(kind, chunk);
        for client in self.clients.iter_mut().filter(|client| client.reads(kind)) {
            client.send_output(kind, chunk);
        }
        true
    }

    fn serve(&mut self, number: usize, events: PollFlags) {
        // An earlier event of the same poll may have disconnected all clients.
        let Some(client) = self.clients.get_mut(number) else { return };
        client.flush();
        if events.contains(PollFlags::POLLIN) {
            self.read_input(number);
        }
        let client = &mut self.clients[number];
        if events.intersects(PollFlags::POLLHUP | PollFlags::POLLERR) {
            client.hang_up();
        }
        let is_last = client.writes_input() && client.has_ended_input();
        if is_last && self.input_ends == StdinClose::AfterFirstWriter {
            self.is_ending = true;
            self.write_input();
        }
    }

    fn read_input(&mut self, number: usize) {
        let mut bytes = vec![0u8; READ_BYTES];
        let client = &mut self.clients[number];
        let Some(length) = client.read_input(&mut bytes) else { return };
        if client.writes_input() && self.input.is_some() && !self.is_ending {
            self.pending_input.extend_from_slice(&bytes[..length]);
            self.write_input();
        }
    }

    /// Writes pending input until the process's end would block.
    fn write_input(&mut self) {
        while let Some(input) = self.input.as_mut().filter(|_| !self.pending_input.is_empty()) {
            match input.write(&self.pending_input) {
                Ok(written) => drop(self.pending_input.drain(..written)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if is_retryable(&error) => return,
                // The process has closed its standard input.
                Err(_) => self.input = None,
            }
        }
        self.pending_input = Vec::new();
        if self.is_ending {
            self.input = None;
        }
    }
}

fn watch<'a>(file: &'a impl AsFd, flags: PollFlags) -> PollFd<'a> {
    PollFd::new(file.as_fd(), flags)
}
