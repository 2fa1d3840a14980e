//! Writes the output of a container to its log file and its log forwarder.

use std::iter;

use crate::{Forwarder, LineSink, LineSplitter, LogStream, LogWriter, diagnostic};

/// The log of a container; discards everything if it has neither a file nor a forwarder.
pub struct Recorder {
    sinks: Sinks,
    output: LineSplitter,
    errors: LineSplitter,
}

struct Sinks {
    writer: Option<LogWriter>,
    forwarder: Option<Forwarder>,
}

impl Recorder {
    pub fn new(writer: Option<LogWriter>, forwarder: Option<Forwarder>) -> Recorder {
        Recorder {
            sinks: Sinks { writer, forwarder },
            output: LineSplitter::default(),
            errors: LineSplitter::default(),
        }
    }

    /// Adds output and writes the complete lines; returns `true` if there were any.
    pub fn record(&mut self, kind: LogStream, bytes: &[u8]) -> bool {
        if self.sinks.writer.is_none() && self.sinks.forwarder.is_none() {
            return false;
        }
        match kind {
            LogStream::Stdout => self.output.push(bytes, &mut self.sinks, kind),
            LogStream::Stderr => self.errors.push(bytes, &mut self.sinks, kind),
        }
    }

    pub fn forwarder(&self) -> Option<&Forwarder> {
        self.sinks.forwarder.as_ref()
    }

    /// Handles an event on the socket of the forwarder.
    pub fn handle_forwarder(&mut self) {
        self.sinks.forwarder.iter_mut().for_each(Forwarder::exchange);
        self.sinks.write_notices();
    }

    /// Returns `true` if [`Recorder::compress_block`] is to be called again, even without an event.
    pub fn is_compressing(&self) -> bool {
        self.sinks.writer.as_ref().is_some_and(LogWriter::is_compressing)
    }

    /// Continues the compression of rotated files, if there is one.
    pub fn compress_block(&mut self) {
        self.sinks.writer.iter_mut().for_each(LogWriter::compress_block);
    }

    /// Writes incomplete lines, and reports dropped entries.
    pub fn finish(&mut self) {
        self.output.finish(&mut self.sinks, LogStream::Stdout);
        self.errors.finish(&mut self.sinks, LogStream::Stderr);
        self.sinks.writer.iter_mut().for_each(LogWriter::finish);
    }

    /// Waits a limited time until the forwarder has delivered all lines.
    pub fn close(mut self) {
        self.sinks.forwarder.iter_mut().for_each(Forwarder::finish);
        self.sinks.write_notices();
    }
}

impl Sinks {
    /// Writes the notices of the forwarder where `docker logs` shows them.
    fn write_notices(&mut self) {
        for notice in self.forwarder.iter_mut().flat_map(Forwarder::take_notices) {
            match &mut self.writer {
                Some(writer) => {
                    writer.write(LogStream::Stderr, iter::once(format!("drover: {notice}\n").as_bytes()))
                }
                None => diagnostic::warn(format_args!("{notice}")),
            }
        }
    }
}

impl LineSink for Sinks {
    fn write<'a>(&mut self, stream: LogStream, lines: impl Iterator<Item = &'a [u8]> + Clone) {
        if let Some(writer) = &mut self.writer {
            writer.write(stream, lines.clone());
        }
        if let Some(forwarder) = &mut self.forwarder {
            forwarder.write(stream, lines);
            self.write_notices();
        }
    }
}
