//! The driver `fluentd`: the message mode of the Forward protocol.
//!
//! It needs five types of MessagePack, which are written here instead of with a library.

use std::collections::BTreeMap;

use container_log::LogStream;

use crate::address::Address;
use crate::driver::{DeliveryOptions, Protocol};
use crate::message::{Message, Part};
use crate::{Driver, InvalidOption, Mode, Options, Source};

const DEFAULT_PORT: u16 = 24224;
/// The size of the buffer if only its number of messages is set.
const LIMITED_BUFFER_BYTES: usize = 64 << 20;

// The first bytes of values in MessagePack.
const ARRAY_OF_4: u8 = 0x94;
const UINT_32: u8 = 0xce;
const EXTENSION_OF_8: u8 = 0xd7;
const STRING_32: u8 = 0xdb;
const MAP_32: u8 = 0xdf;
/// The extension type of a time with nanoseconds.
const EVENT_TIME: u8 = 0;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fluentd {
    has_nanoseconds: bool,
    requests_acknowledgement: bool,
}

impl Fluentd {
    pub(crate) fn parse(options: &mut Options) -> Result<Driver, InvalidOption> {
        let parse_address = |text: &str| {
            let url = if text.contains("://") { text.to_owned() } else { format!("tcp://{text}") };
            Address::parse(&url, &["tcp", "tls", "unix"], DEFAULT_PORT)
        };
        let address =
            options.parse("fluentd-address", "HOST:PORT, tls://HOST:PORT or unix:///PATH", parse_address)?;
        let address = address.or_else(|| parse_address("")).expect("the default address is valid");
        // The second one is the name in earlier versions of Docker.
        let is_async = options.switch("fluentd-async")? | options.switch("fluentd-async-connect")?;
        let (default, buffer_messages) = (DeliveryOptions::default(), options.size("fluentd-buffer-limit")?);
        let delivery = DeliveryOptions {
            mode: if is_async { Mode::NonBlocking } else { default.mode },
            buffer_bytes: buffer_messages.map_or(default.buffer_bytes, |_| LIMITED_BUFFER_BYTES),
            buffer_messages: buffer_messages.unwrap_or(default.buffer_messages),
            requires_connection: !is_async,
            retry_wait: options.duration("fluentd-retry-wait")?.unwrap_or(default.retry_wait),
            retries_max: options.count("fluentd-max-retries")?.unwrap_or(default.retries_max),
            reconnect_interval: options
                .duration("fluentd-async-reconnect-interval")?
                .unwrap_or(default.reconnect_interval),
            write_timeout: options.duration("fluentd-write-timeout")?.unwrap_or(default.write_timeout),
            read_timeout: options.duration("fluentd-read-timeout")?.unwrap_or(default.read_timeout),
        };
        let fluentd = Fluentd {
            has_nanoseconds: options.switch("fluentd-sub-second-precision")?,
            requests_acknowledgement: options.switch("fluentd-request-ack")?,
        };
        Ok(Driver { protocol: Protocol::Fluentd(fluentd), address, delivery })
    }

    /// Encodes a message as `[tag, time, record, options]`.
    pub(crate) fn encode(&self, message: &Message, source: &Source) -> Vec<u8> {
        let mut out = vec![ARRAY_OF_4];
        write_string(&mut out, &source.tag);
        let time = message.unix_time();
        let seconds = u32::try_from(time.as_secs()).unwrap_or(u32::MAX).to_be_bytes();
        if self.has_nanoseconds {
            out.extend(
                [&[EXTENSION_OF_8, EVENT_TIME][..], &seconds, &time.subsec_nanos().to_be_bytes()].concat(),
            );
        } else {
            out.extend([&[UINT_32][..], &seconds].concat());
        }
        write_map(&mut out, &record(message, source));
        write_map(&mut out, &self.chunk_id(message).map(|id| ("chunk".to_owned(), id)).into_iter().collect());
        out
    }

    /// Returns the ID that the collector is to acknowledge.
    pub(crate) fn chunk_id(&self, message: &Message) -> Option<String> {
        self.requests_acknowledgement.then(|| format!("{:016x}", message.id))
    }
}

fn record(message: &Message, source: &Source) -> BTreeMap<String, String> {
    let mut record = source.attributes.clone();
    let mut set = |name: &str, value: &str| drop(record.insert(name.to_owned(), value.to_owned()));
    set("container_id", &source.id);
    set("container_name", &format!("/{}", source.name));
    set("source", if message.stream == LogStream::Stdout { "stdout" } else { "stderr" });
    set("log", &message.text);
    if let Some(Part { line_id, ordinal, is_last }) = message.part {
        set("partial_message", "true");
        set("partial_id", &format!("{line_id:016x}"));
        set("partial_ordinal", &ordinal.to_string());
        set("partial_last", &is_last.to_string());
    }
    record
}

fn write_map(out: &mut Vec<u8>, map: &BTreeMap<String, String>) {
    write_header(out, MAP_32, map.len());
    map.iter().flat_map(|(key, value)| [key, value]).for_each(|text| write_string(out, text));
}

fn write_string(out: &mut Vec<u8>, text: &str) {
    write_header(out, STRING_32, text.len());
    out.extend(text.as_bytes());
}

fn write_header(out: &mut Vec<u8>, kind: u8, length: usize) {
    out.push(kind);
    out.extend(
        u32::try_from(length).expect("messages and attributes are far smaller than 4 GiB").to_be_bytes(),
    );
}
