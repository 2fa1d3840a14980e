//! The lines of a log as messages, in which the parts of a long line refer to each other.

use std::time::{Duration, SystemTime};

use container_log::{LogLine, LogStream, PART_BYTES};

/// A line, or a part of a long one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Message {
    /// Unique among the messages that a collector receives at about the same time.
    pub id: u64,
    pub stream: LogStream,
    pub at: SystemTime,
    /// The text without its line feed.
    pub text: String,
    pub part: Option<Part>,
}

/// The position of a message in a long line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Part {
    /// The ID of the first part.
    pub line_id: u64,
    /// The number of the part, starting at 1.
    pub ordinal: u32,
    pub is_last: bool,
}

impl Message {
    /// Returns the severity of syslog: informational or error.
    pub(crate) fn severity(&self) -> u8 {
        match self.stream {
            LogStream::Stdout => 6,
            LogStream::Stderr => 3,
        }
    }

    pub(crate) fn unix_time(&self) -> Duration {
        self.at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
    }
}

/// Numbers the lines of a log.
pub(crate) struct Sequencer {
    last_id: u64,
    /// The previous parts of the incomplete lines on standard output and error.
    previous: [Option<Part>; 2],
}

impl Sequencer {
    pub(crate) fn new(seed: u64) -> Sequencer {
        Sequencer { last_id: seed, previous: [None, None] }
    }

    pub(crate) fn message(&mut self, LogLine { stream, at, line: mut text }: LogLine) -> Message {
        self.last_id = self.last_id.wrapping_add(1);
        let is_last = text.ends_with('\n') || text.len() < PART_BYTES;
        text.truncate(text.strip_suffix('\n').unwrap_or(&text).len());
        let previous = &mut self.previous[usize::from(stream == LogStream::Stderr)];
        let part = match *previous {
            Some(Part { line_id, ordinal, .. }) => {
                Some(Part { line_id, ordinal: ordinal.saturating_add(1), is_last })
            }
            None => (!is_last).then_some(Part { line_id: self.last_id, ordinal: 1, is_last }),
        };
        *previous = part.filter(|_| !is_last);
        Message { id: self.last_id, stream, at, text, part }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns a message on standard error, of 2023-11-04T22:13:20.12Z.
    pub(crate) fn message(text: &str) -> Message {
        let at = SystemTime::UNIX_EPOCH + Duration::new(1_699_136_000, 120_000_000);
        Message { id: 7, stream: LogStream::Stderr, at, text: text.into(), part: None }
    }

    #[test]
    fn parts_of_a_line_are_numbered_by_stream() {
        let (mut sequencer, long) = (Sequencer::new(0), "x".repeat(PART_BYTES));
        let (out, err) = (LogStream::Stdout, LogStream::Stderr);

        let messages =
            [(out, &*long), (err, "other\n"), (out, &*long), (out, "end\n"), (out, "no line feed")].map(
                |(stream, line)| {
                    sequencer.message(LogLine { stream, at: SystemTime::UNIX_EPOCH, line: line.into() })
                },
            );

        assert_eq!(messages[3].text, "end");
        let parts =
            messages.map(|message| message.part.map(|part| (part.line_id, part.ordinal, part.is_last)));
        assert_eq!(parts, [Some((1, 1, false)), None, Some((1, 2, false)), Some((1, 3, true)), None]);
    }
}
