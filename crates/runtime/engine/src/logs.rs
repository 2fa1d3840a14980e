//! Reading the logs of containers (`docker logs`).

use std::fmt::Write;
use std::time::{Duration, SystemTime};

use container::{LogLine, LogQuery, LogStream};
use engine_json::container::LogConfig;
use engine_json::{Channel, Frame, Time};
use tokio::sync::mpsc;

use crate::lifecycle::LifecycleState;
use crate::{Engine, Error, ErrorKind};

/// The selection and the format of log lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogsOptions {
    /// Whether to wait for new lines until the container exits.
    pub follow: bool,
    pub stdout: bool,
    pub stderr: bool,
    pub since: Option<Time>,
    pub until: Option<Time>,
    /// Only lines with this text, ignoring case; empty means all.
    pub text: String,
    /// The number of lines from the end of the existing log.
    pub tail: Option<usize>,
    /// Whether to prefix lines with their time.
    pub timestamps: bool,
    /// Whether to prefix lines with the attributes that log options such as `labels` select.
    pub details: bool,
}

/// A stream of formatted log lines.
pub struct Logs {
    lines: mpsc::Receiver<LogLine>,
    format: LineFormat,
    until: Option<SystemTime>,
    is_following: bool,
}

/// The format of log lines.
struct LineFormat {
    /// Whether the lines are sent without frames, because the container has a terminal.
    is_raw: bool,
    timestamps: bool,
    /// The attributes that precede each line.
    details: Option<String>,
}

impl Engine {
    /// Opens the log of a container.
    pub fn logs(&self, name: &str, options: &LogsOptions) -> Result<Logs, Error> {
        if !options.stdout && !options.stderr {
            return Err(Error::invalid("Bad parameters: you must choose at least one stream"));
        }
        let entry = self.entry(name)?;
        let (config, log) = {
            let record = entry.record();
            (record.config.clone(), record.host_config.log_config.clone())
        };
        let spec = self.containers().spec(&entry.id)?;
        if spec.discard_log {
            return Err(Error::new(
                ErrorKind::NotImplemented,
                "configured logging driver does not support reading",
            ));
        }
        let query = LogQuery {
            // A container that is not running produces no new lines.
            follow: options.follow && entry.lifecycle().state == LifecycleState::Running,
            tail: options.tail,
            since: options.since.map(SystemTime::from),
            // Applied below, since it also ends the stream.
            until: None,
            text: options.text.clone(),
            stdout: options.stdout,
            stderr: options.stderr,
        };
        // Containers of earlier versions have no attributes in their spec.
        let attributes = log.attributes(&config.labels, &config.env).into_iter().chain(spec.log.attributes);
        let line_format = LineFormat {
            is_raw: config.tty,
            timestamps: options.timestamps,
            details: options.details.then(|| LogConfig::format_details(&attributes.collect())),
        };
        let is_following = query.follow;
        let lines = self.containers().logs(&entry.id, query)?;
        Ok(Logs { lines, format: line_format, until: options.until.map(SystemTime::from), is_following })
    }
}

impl Logs {
    /// Returns `true` if the output is raw, because the container has a terminal. Otherwise it is multiplexed in
    /// frames.
    pub fn is_raw(&self) -> bool {
        self.format.is_raw
    }

    /// Returns the next chunk for the client, or `None` at the end.
    pub async fn next(&mut self) -> Option<Vec<u8>> {
        let line = match self.until {
            None => self.lines.recv().await?,
            Some(until) if !self.is_following => self.lines.recv().await.filter(|line| line.at <= until)?,
            Some(until) => {
                // Existing lines are read first, even if `until` is long past.
                let line = match self.lines.try_recv() {
                    Ok(line) => line,
                    Err(_) => {
                        let remaining = until.duration_since(SystemTime::now()).unwrap_or(READ_TIMEOUT);
                        tokio::time::timeout(remaining.max(READ_TIMEOUT), self.lines.recv()).await.ok()??
                    }
                };
                Some(line).filter(|line| line.at <= until)?
            }
        };
        Some(self.format.format_line(&line))
    }
}

/// The time for reading existing lines from disk.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

impl LineFormat {
    fn format_line(&self, line: &LogLine) -> Vec<u8> {
        let mut text = String::new();
        if self.timestamps {
            let _ = write!(text, "{} ", Time::from(line.at).to_fixed_width());
        }
        if let Some(details) = &self.details {
            let _ = write!(text, "{details} ");
        }
        text += &line.line;
        if self.is_raw {
            return text.into_bytes();
        }
        let channel = match line.stream {
            LogStream::Stdout => Channel::Stdout,
            LogStream::Stderr => Channel::Stderr,
        };
        Frame { channel, payload: text.as_bytes() }.encode()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(stream: LogStream) -> LogLine {
        LogLine {
            stream,
            at: SystemTime::UNIX_EPOCH + Duration::new(1_700_000_000, 120_000_000),
            line: "hi\n".into(),
        }
    }

    fn formatted_line(is_raw: bool, timestamps: bool, details: Option<&str>) -> Vec<u8> {
        let details = details.map(str::to_owned);
        LineFormat { is_raw, timestamps, details }.format_line(&line(LogStream::Stderr))
    }

    #[test]
    fn log_line_format_matches_docker() {
        assert_eq!(formatted_line(true, false, None), b"hi\n");
        assert_eq!(formatted_line(false, false, None), b"\x02\0\0\0\0\0\0\x03hi\n");
        for (timestamps, details, expected) in [
            (true, None, "2023-11-14T22:13:20.120000000Z hi\n"),
            (false, Some("a=b"), "a=b hi\n"),
            (true, Some(""), "2023-11-14T22:13:20.120000000Z  hi\n"),
        ] {
            assert_eq!(String::from_utf8(formatted_line(true, timestamps, details)).unwrap(), expected);
        }
    }

    #[tokio::test]
    async fn lines_after_the_until_time_are_omitted() {
        let (sender, lines) = mpsc::channel(4);
        let line_format = LineFormat { is_raw: true, timestamps: false, details: None };
        let mut logs =
            Logs { lines, format: line_format, until: Some(line(LogStream::Stdout).at), is_following: true };
        sender.send(line(LogStream::Stdout)).await.unwrap();
        let late = line(LogStream::Stdout);
        sender.send(LogLine { at: late.at + Duration::from_nanos(1), ..late }).await.unwrap();

        assert_eq!(logs.next().await.as_deref(), Some(&b"hi\n"[..]));
        assert_eq!(logs.next().await, None);
    }
}
