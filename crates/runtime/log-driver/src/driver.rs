//! A log driver with its options: the protocol, the collector, and the behaviour when that is slow or unreachable.

use std::time::Duration;

use crate::address::Address;
use crate::fluentd::Fluentd;
use crate::gelf::Gelf;
use crate::message::Message;
use crate::syslog::Syslog;
use crate::{InvalidOption, Options, Source, journald};

/// The names of the drivers.
pub const DRIVERS: [&str; 4] = ["fluentd", "gelf", "journald", "syslog"];

/// A driver that sends the log to a collector.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Driver {
    pub(crate) protocol: Protocol,
    pub(crate) address: Address,
    pub(crate) delivery: DeliveryOptions,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Protocol {
    Syslog(Syslog),
    Journald,
    Fluentd(Fluentd),
    Gelf(Gelf),
}

/// What happens when the buffer is full because the collector is slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// The container waits.
    Blocking,
    /// The oldest lines are dropped.
    NonBlocking,
}

/// The buffering of messages, and the reaction to errors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeliveryOptions {
    pub mode: Mode,
    pub buffer_bytes: usize,
    pub buffer_messages: usize,
    /// The container does not start without a connection.
    pub requires_connection: bool,
    /// The first pause after an error, which then doubles.
    pub retry_wait: Duration,
    /// The number of retries after which a message is dropped.
    pub retries_max: u32,
    /// The age at which a connection is replaced.
    pub reconnect_interval: Duration,
    pub write_timeout: Duration,
    pub read_timeout: Duration,
}

impl Default for DeliveryOptions {
    fn default() -> DeliveryOptions {
        DeliveryOptions {
            mode: Mode::Blocking,
            buffer_bytes: 1 << 20,
            buffer_messages: usize::MAX,
            requires_connection: true,
            retry_wait: Duration::from_millis(100),
            retries_max: u32::MAX,
            reconnect_interval: Duration::MAX,
            write_timeout: Duration::from_secs(10),
            read_timeout: Duration::from_secs(10),
        }
    }
}

impl Mode {
    /// Takes the option `mode`.
    pub fn parse(options: &mut Options) -> Result<Option<Mode>, InvalidOption> {
        options.parse("mode", "blocking or non-blocking", |text| match text {
            "blocking" => Some(Mode::Blocking),
            "non-blocking" => Some(Mode::NonBlocking),
            _ => None,
        })
    }
}

impl Driver {
    /// Takes the options of one of [`DRIVERS`].
    pub fn parse(name: &str, options: &mut Options) -> Result<Driver, InvalidOption> {
        let mut driver = match name {
            "syslog" => Syslog::parse(options)?,
            "journald" => journald::driver(),
            "fluentd" => Fluentd::parse(options)?,
            "gelf" => Gelf::parse(options)?,
            _ => return Err(InvalidOption(format!("logger: no log driver named '{name}' is registered"))),
        };
        let delivery = &mut driver.delivery;
        delivery.mode = Mode::parse(options)?.unwrap_or(delivery.mode);
        delivery.buffer_bytes = options.size("max-buffer-size")?.unwrap_or(delivery.buffer_bytes);
        Ok(driver)
    }
}

impl Protocol {
    /// Encodes a message as datagrams, or as bytes of a stream. Returns `None` if it is too long for the protocol.
    pub(crate) fn encode(
        &self,
        message: &Message,
        source: &Source,
        zone: &jiff::tz::TimeZone,
    ) -> Option<Vec<Vec<u8>>> {
        match self {
            // As in Docker; the collectors of GELF refuse them.
            Protocol::Syslog(_) | Protocol::Gelf(_) if message.text.is_empty() => Some(Vec::new()),
            Protocol::Syslog(syslog) => Some(vec![syslog.encode(message, source, zone, std::process::id())]),
            Protocol::Journald => Some(vec![journald::encode(message, source)]),
            Protocol::Fluentd(fluentd) => Some(vec![fluentd.encode(message, source)]),
            Protocol::Gelf(gelf) => gelf.encode(message, source),
        }
    }

    /// Returns the text with which the collector's acknowledgement ends, if it sends one.
    pub(crate) fn acknowledgement(&self, message: &Message) -> Option<String> {
        match self {
            Protocol::Fluentd(fluentd) => fluentd.chunk_id(message),
            Protocol::Syslog(_) | Protocol::Journald | Protocol::Gelf(_) => None,
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Parses `DRIVER KEY=VALUE…`.
    pub(crate) fn parse(text: &str) -> Result<Driver, InvalidOption> {
        let mut words = text.split(' ');
        let name = words.next().unwrap();
        let pairs = words.map(|word| word.split_once('=').unwrap());
        let mut options = Options::new(&pairs.map(|(key, value)| (key.into(), value.into())).collect());
        let driver = Driver::parse(name, &mut options)?;
        options.finish(name).map(|()| driver)
    }

    #[test]
    fn options_without_an_effect_and_invalid_values_are_named() {
        for (text, expected) in [
            ("journald max-size=1m", "unknown log opt 'max-size' for journald log driver"),
            ("journald mode=fast", "'mode': fast: expected blocking or non-blocking"),
            ("journald max-buffer-size=0", "'max-buffer-size': 0: expected a size"),
            ("syslog syslog-address=host:514", "'syslog-address': host:514: expected udp://"),
            ("syslog syslog-facility=24", "'syslog-facility': 24"),
            ("syslog syslog-tls-skip-verify=true", "'syslog-tls-skip-verify' needs an address with tcp+tls"),
            ("syslog syslog-address=tcp+tls://a syslog-tls-key=/k", "syslog-tls-cert and syslog-tls-key"),
            ("fluentd fluentd-retry-wait=1", "'fluentd-retry-wait': 1: expected a duration"),
            ("gelf", "gelf-address is a required parameter"),
            ("gelf gelf-address=tcp://a gelf-compression-type=gzip", "needs an address with udp"),
            ("gelf gelf-address=udp://a gelf-tcp-max-reconnect=1", "needs an address with tcp"),
        ] {
            let error = parse(text).unwrap_err().0;

            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn asynchronous_fluentd_neither_blocks_nor_needs_its_collector() {
        let Driver { address, delivery, .. } =
            parse("fluentd fluentd-address=logs fluentd-async=true").unwrap();

        assert_eq!(address.to_string(), "tcp://logs:24224");
        assert_eq!((delivery.mode, delivery.requires_connection), (Mode::NonBlocking, false));
    }
}
