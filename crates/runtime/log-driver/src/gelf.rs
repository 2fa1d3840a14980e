//! The driver `gelf`: the Graylog Extended Log Format 1.1.

use std::io::Read;
use std::time::Duration;

use flate2::Compression;
use flate2::bufread::{GzEncoder, ZlibEncoder};
use serde_json::{Value, json};

use crate::address::Address;
use crate::driver::{DeliveryOptions, Protocol};
use crate::message::Message;
use crate::{Driver, InvalidOption, Options, Source};

const DEFAULT_PORT: u16 = 12201;
/// The largest datagram, which fits into the MTU of most networks.
const DATAGRAM_BYTES: usize = 1420;
const CHUNK_MAGIC: [u8; 2] = [0x1e, 0x0f];
const CHUNK_HEADER_BYTES: usize = 12;
const CHUNKS_MAX: u8 = 128;

/// The encoding of the JSON of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gelf {
    /// With a terminating zero, for TCP.
    Stream,
    Plain,
    Gzip(Compression),
    Zlib(Compression),
}

impl Gelf {
    pub(crate) fn parse(options: &mut Options) -> Result<Driver, InvalidOption> {
        let address = options.parse("gelf-address", "udp://HOST:PORT or tcp://HOST:PORT", |text| {
            Address::parse(text, &["udp", "tcp"], DEFAULT_PORT)
        })?;
        let address = address.ok_or_else(|| InvalidOption("gelf-address is a required parameter".into()))?;
        let mut delivery = DeliveryOptions::default();
        let gelf = if matches!(address, Address::Udp(_)) {
            options.refuse("gelf-tcp-", "an address with tcp://")?;
            compression(options)?
        } else {
            options.refuse("gelf-compression-", "an address with udp://")?;
            let delay = options.count("gelf-tcp-reconnect-delay")?.filter(|seconds| *seconds > 0);
            delivery.retry_wait =
                delay.map_or(delivery.retry_wait, |seconds| Duration::from_secs(seconds.into()));
            delivery.retries_max = options.count("gelf-tcp-max-reconnect")?.unwrap_or(delivery.retries_max);
            Gelf::Stream
        };
        Ok(Driver { protocol: Protocol::Gelf(gelf), address, delivery })
    }

    /// Encodes a message; returns `None` if it needs more chunks than are allowed.
    pub(crate) fn encode(self, message: &Message, source: &Source) -> Option<Vec<Vec<u8>>> {
        let json = payload(message, source).to_string().into_bytes();
        let mut encoder: Box<dyn Read> = match self {
            Gelf::Stream => return Some(vec![[json, vec![0]].concat()]),
            Gelf::Plain => return chunks(json, message.id),
            Gelf::Gzip(level) => Box::new(GzEncoder::new(&json[..], level)),
            Gelf::Zlib(level) => Box::new(ZlibEncoder::new(&json[..], level)),
        };
        let mut compressed = Vec::new();
        encoder.read_to_end(&mut compressed).ok()?;
        chunks(compressed, message.id)
    }
}

fn compression(options: &mut Options) -> Result<Gelf, InvalidOption> {
    let level = options.parse("gelf-compression-level", "-1 to 9", |text| match text {
        "-1" => Some(Compression::default()),
        _ => text.parse().ok().filter(|level| *level <= 9).map(Compression::new),
    });
    let level = level?.unwrap_or(Compression::fast());
    let gelf = options.parse("gelf-compression-type", "gzip, zlib or none", |text| match text {
        "gzip" => Some(Gelf::Gzip(level)),
        "zlib" => Some(Gelf::Zlib(level)),
        "none" => Some(Gelf::Plain),
        _ => None,
    });
    Ok(gelf?.unwrap_or(Gelf::Gzip(level)))
}

fn payload(message: &Message, source: &Source) -> Value {
    let mut payload = json!({
        "version": "1.1", "host": source.hostname, "short_message": message.text, "level": message.severity(),
        "timestamp": message.unix_time().as_millis() as f64 / 1000.0,
        "_container_id": source.id, "_container_name": source.name,
        "_image_id": source.image_id, "_image_name": source.image_name,
        "_command": source.command.join(" "), "_created": source.created, "_tag": source.tag,
    });
    for (name, value) in &source.attributes {
        payload[format!("_{}", name.strip_prefix('_').unwrap_or(name))] = value.as_str().into();
    }
    payload
}

/// Splits a message that does not fit into one datagram.
fn chunks(bytes: Vec<u8>, id: u64) -> Option<Vec<Vec<u8>>> {
    if bytes.len() <= DATAGRAM_BYTES {
        return Some(vec![bytes]);
    }
    let chunks = bytes.chunks(DATAGRAM_BYTES - CHUNK_HEADER_BYTES);
    let count = u8::try_from(chunks.len()).ok().filter(|count| *count <= CHUNKS_MAX)?;
    let datagram = |(number, chunk): (u8, &[u8])| {
        [&CHUNK_MAGIC[..], &id.to_be_bytes(), &[number, count], chunk].concat()
    };
    Some((0..count).zip(chunks).map(datagram).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_messages_are_split_into_at_most_128_chunks() {
        let sizes = |length| {
            chunks(vec![b'x'; length], 7).map(|chunks| chunks.iter().map(Vec::len).collect::<Vec<_>>())
        };

        assert_eq!(sizes(1420), Some(vec![1420]));
        assert_eq!(sizes(1421), Some(vec![1420, 25]));
        assert_eq!(sizes(128 * 1408), Some(vec![1420; 128]));
        assert_eq!(sizes(128 * 1408 + 1), None);
    }
}
