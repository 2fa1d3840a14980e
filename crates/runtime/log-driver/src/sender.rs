//! Delivers the messages of a buffer: reconnects with backoff, and reports outages and dropped lines.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::time::{Duration, Instant, SystemTime};

use container_log::LogStream;
use timing::Backoff;

use crate::buffer::{Buffer, Next};
use crate::connection::Connection;
use crate::message::Message;
use crate::{Driver, Source};

const RETRY_WAIT_MAX: Duration = Duration::from_secs(15);
/// The least time between two reports of the same kind.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// The error of a datagram that is too long for its socket.
const EMSGSIZE: i32 = 90;

pub(crate) struct Sender {
    driver: Driver,
    source: Source,
    zone: jiff::tz::TimeZone,
    connection: Option<Connection>,
    outage_reported_at: Option<Instant>,
    drops_reported_at: Option<Instant>,
}

/// How the delivery of a message ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Delivered,
    Dropped,
    /// The container has exited, and the collector is unreachable.
    Abandoned,
}

/// A failure of the first connection to the collector.
#[derive(Debug, thiserror::Error)]
#[error("connect to {address}: {}", describe(.cause))]
pub(crate) struct ConnectError {
    address: String,
    cause: io::Error,
}

impl Sender {
    pub(crate) fn new(driver: Driver, source: Source) -> Sender {
        let zone = jiff::tz::TimeZone::try_system().unwrap_or(jiff::tz::TimeZone::UTC);
        Sender { driver, source, zone, connection: None, outage_reported_at: None, drops_reported_at: None }
    }

    /// Opens the first connection.
    pub(crate) fn connect(&mut self) -> Result<(), ConnectError> {
        let failed = |cause| ConnectError { address: self.driver.address.to_string(), cause };
        self.connection = Some(Connection::open(&self.driver).map_err(failed)?);
        Ok(())
    }

    /// Runs until the buffer is closed and empty, or the collector is unreachable after that.
    pub(crate) fn run(mut self, buffer: &Buffer) {
        loop {
            match buffer.pop(REPORT_INTERVAL) {
                Next::Message(message) => match self.deliver(&message, buffer) {
                    Outcome::Delivered => {}
                    Outcome::Dropped => buffer.add_dropped(),
                    Outcome::Abandoned => return,
                },
                Next::TimedOut => {}
                Next::Closed => break,
            }
            if is_due(self.drops_reported_at) {
                self.report_dropped(buffer);
            }
        }
        self.report_dropped(buffer);
        self.connection.into_iter().for_each(Connection::close);
    }

    fn deliver(&mut self, message: &Message, buffer: &Buffer) -> Outcome {
        let mut retries = 0;
        loop {
            let error = match self.send(message) {
                Ok(()) => {
                    buffer.set_collector_down(false);
                    return Outcome::Delivered;
                }
                Err(error) if error.raw_os_error() == Some(EMSGSIZE) => return Outcome::Dropped,
                Err(error) => error,
            };
            buffer.set_collector_down(true);
            if is_due(self.outage_reported_at) && retries == 0 {
                self.outage_reported_at = Some(Instant::now());
                notify(&format!(
                    "cannot send the log to {}: {}; retrying",
                    self.driver.address,
                    describe(&error)
                ));
            }
            if !buffer.wait_for_retry(backoff(self.driver.delivery.retry_wait, retries, random())) {
                return Outcome::Abandoned;
            }
            if retries == self.driver.delivery.retries_max {
                return Outcome::Dropped;
            }
            retries += 1;
        }
    }

    /// Sends a message once. The connection is discarded after an error.
    fn send(&mut self, message: &Message) -> io::Result<()> {
        let Driver { protocol, delivery, .. } = &self.driver;
        let packets = protocol
            .encode(message, &self.source, &self.zone)
            .ok_or(io::Error::from_raw_os_error(EMSGSIZE))?;
        let is_outdated = |connection: &mut Connection| {
            connection.opened_at.elapsed() >= delivery.reconnect_interval || connection.is_stale()
        };
        self.connection.take_if(is_outdated).into_iter().for_each(Connection::close);
        let mut connection = self.connection.take().map_or_else(|| Connection::open(&self.driver), Ok)?;
        packets.iter().try_for_each(|packet| connection.send(packet))?;
        protocol.acknowledgement(message).map_or(Ok(()), |ending| connection.wait_for(&ending))?;
        self.connection = Some(connection);
        Ok(())
    }

    /// Reports dropped lines to the collector and in the local log, once the former is reachable.
    fn report_dropped(&mut self, buffer: &Buffer) {
        let count = buffer.dropped();
        if count == 0 {
            return;
        }
        let notice = dropped_notice(count);
        let (text, at) = (format!("drover: {notice}"), SystemTime::now());
        if self.send(&Message { id: random(), stream: LogStream::Stderr, at, text, part: None }).is_ok() {
            notify(&notice);
            buffer.mark_reported(count);
            self.drops_reported_at = Some(Instant::now());
        }
    }
}

/// Returns the pause before a retry: doubled each time, and lengthened by up to a quarter, so that the containers of a
/// cluster do not reconnect together.
fn backoff(first: Duration, retries: u32, random: u64) -> Duration {
    let pause = Backoff { min: first, max: RETRY_WAIT_MAX.max(first) }.after(retries.saturating_add(1));
    pause + pause.mul_f64((random % 256) as f64 / 1024.0)
}

fn is_due(reported_at: Option<Instant>) -> bool {
    reported_at.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL)
}

fn describe(error: &io::Error) -> String {
    // The error of a socket whose timeout has expired.
    if error.kind() == io::ErrorKind::WouldBlock { "timed out".to_owned() } else { error.to_string() }
}

pub(crate) fn dropped_notice(count: usize) -> String {
    format!("{count} lines of this log were not delivered to the log collector")
}

pub(crate) fn random() -> u64 {
    RandomState::new().hash_one(())
}

/// Sends a line to the shim.
pub(crate) fn notify(line: &str) {
    // It fails only if the shim has exited.
    let _ = writeln!(io::stdout(), "{line}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_is_repeated_only_after_a_minute() {
        let ago = |seconds| Instant::now().checked_sub(Duration::from_secs(seconds));

        assert_eq!([None, ago(0), ago(60)].map(is_due), [true, false, true]);
    }

    #[test]
    fn pauses_double_up_to_a_limit() {
        for (first, retries, random, expected) in
            [(100, 0, 0, 100), (100, 3, 128, 900), (100, u32::MAX, 0, 15_000), (60_000, 2, 0, 60_000)]
        {
            assert_eq!(
                backoff(Duration::from_millis(first), retries, random),
                Duration::from_millis(expected)
            );
        }
    }
}
