//! The read position in a task's log, from which reading can resume.

use model::Timestamp;

/// The read position in a task's log. Lines are identified by their timestamps, which several lines can share.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct LogCursor {
    /// The timestamp of the last line.
    at: Option<Timestamp>,
    /// The number of lines read with this timestamp.
    lines: u64,
    /// The lines to skip after a resumption: all before this time, and this many with this time.
    skipped: Option<(Timestamp, u64)>,
}

impl LogCursor {
    /// Advances the cursor, and returns `true` if the line was not read before.
    pub fn advance(&mut self, at: Timestamp) -> bool {
        match &mut self.skipped {
            Some((from, _)) if at < *from => return false,
            Some((from, left)) if at == *from && *left > 0 => {
                *left -= 1;
                return false;
            }
            Some(_) | None => self.skipped = None,
        }
        self.lines = if self.at == Some(at) { self.lines + 1 } else { 1 };
        self.at = Some(at);
        true
    }

    /// Returns the time from which to read the log again; `began` is for a task without any lines.
    pub fn resume(&mut self, began: Timestamp) -> Timestamp {
        let from = self.at.unwrap_or(began);
        self.skipped = Some((from, self.lines));
        from
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads lines with these timestamps; `|` interrupts and resumes the stream.
    fn read(times: &str) -> String {
        let mut cursor = LogCursor::default();
        let mut accepted = Vec::new();
        for time in times.split_whitespace() {
            if time == "|" {
                accepted.push(format!("from{}", cursor.resume(Timestamp(5)).0));
            } else if cursor.advance(Timestamp(time.parse().unwrap())) {
                accepted.push(time.to_owned());
            }
        }
        accepted.join(" ")
    }

    #[test]
    fn log_lines_are_neither_duplicated_nor_skipped() {
        for (times, expected) in [
            ("1 2 2 3", "1 2 2 3"),
            ("1 2 2 | 2 2 2 3", "1 2 2 from2 2 3"),
            ("1 2 | 1 2 3", "1 2 from2 3"),
            ("1 2 | 2 | 2 3 | 3 3", "1 2 from2 from2 3 from3 3"),
            ("| 4 6", "from5 6"),
            // Lines are kept if the clock was set back.
            ("9 3 4", "9 3 4"),
        ] {
            assert_eq!(read(times), expected, "{times}");
        }
    }
}
