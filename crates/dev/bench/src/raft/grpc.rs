//! A minimal, blocking gRPC client (HTTP/2, RFC 9113) with one call at a time, and the protobuf fields that it needs.
//!
//! It is the counterpart of `http.rs`: one system call sends a request, and one usually reads the response. A gRPC library
//! would need an asynchronous runtime, and take much more CPU time from etcd than that client takes from Drover.

use std::io::{BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const TIMEOUT: Duration = Duration::from_secs(120);
/// The flow-control window for responses, which is larger than all that a connection receives.
const WINDOW_BYTES: u32 = 1 << 30;
/// The size of the compression flag and the length before a gRPC message.
const MESSAGE_PREFIX_BYTES: usize = 5;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// `:method: POST` and `:scheme: http` in the static table of HPACK (RFC 7541).
const STATIC_HEADERS: [u8; 2] = [0x83, 0x86];
/// The headers of all calls but the first, which has added the last four to the dynamic table.
const INDEXED_HEADERS: [u8; 6] = [0x83, 0x86, 0x80 + 65, 0x80 + 64, 0x80 + 63, 0x80 + 62];

/// A connection for unary calls of one method.
pub struct Channel {
    socket: BufReader<UnixStream>,
    method: &'static str,
    stream_id: u32,
    /// Frames that are sent with the next call.
    output: Vec<u8>,
}

impl Channel {
    /// Connects to a Unix socket. `method` is a path such as `/package.Service/Method`.
    pub fn connect(path: &Path, method: &'static str) -> Result<Self> {
        let socket = UnixStream::connect(path).with_context(|| format!("connect to {}", path.display()))?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        let mut channel =
            Self { socket: BufReader::new(socket), method, stream_id: 1, output: PREFACE.to_vec() };
        let initial_window_size = [&[0, 4][..], &WINDOW_BYTES.to_be_bytes()].concat();
        channel.add_frame(SETTINGS, 0, 0, &initial_window_size);
        channel.add_frame(WINDOW_UPDATE, 0, 0, &WINDOW_BYTES.to_be_bytes());
        channel.flush()?;
        Ok(channel)
    }

    /// Sends a request of less than 16 KiB, and returns the response.
    pub fn call(&mut self, request: &[u8]) -> Result<Vec<u8>> {
        let stream_id = self.stream_id;
        self.stream_id += 2;
        match stream_id {
            1 => self.add_frame(HEADERS, END_HEADERS, stream_id, &first_headers(self.method)),
            _ => self.add_frame(HEADERS, END_HEADERS, stream_id, &INDEXED_HEADERS),
        }
        let message = [&[0][..], &(request.len() as u32).to_be_bytes(), request].concat();
        self.add_frame(DATA, END_STREAM, stream_id, &message);
        self.flush()?;
        self.read_response()
    }

    fn read_response(&mut self) -> Result<Vec<u8>> {
        let mut response = Vec::new();
        loop {
            let mut header = [0; 9];
            self.socket.read_exact(&mut header)?;
            let [a, b, c, kind, flags, ..] = header;
            let mut payload = vec![0; u32::from_be_bytes([0, a, b, c]) as usize];
            self.socket.read_exact(&mut payload)?;
            match kind {
                DATA => response.extend_from_slice(&payload),
                HEADERS if flags & END_STREAM != 0 => break,
                SETTINGS if flags & ACK == 0 => self.add_frame(SETTINGS, ACK, 0, &[]),
                PING if flags & ACK == 0 => self.add_frame(PING, ACK, 0, &payload),
                RST_STREAM | GOAWAY => bail!("the server has aborted {}", self.method),
                _ => {}
            }
        }
        // A unary call has a message only if its status is OK, so that the trailers need no decoding.
        ensure!(response.len() >= MESSAGE_PREFIX_BYTES, "{} has failed", self.method);
        Ok(response.split_off(MESSAGE_PREFIX_BYTES))
    }

    fn add_frame(&mut self, kind: u8, flags: u8, stream_id: u32, payload: &[u8]) {
        let [_, a, b, c] = (payload.len() as u32).to_be_bytes();
        self.output.extend_from_slice(&[a, b, c, kind, flags]);
        self.output.extend_from_slice(&stream_id.to_be_bytes());
        self.output.extend_from_slice(payload);
    }

    fn flush(&mut self) -> Result<()> {
        self.socket.get_mut().write_all(&self.output)?;
        self.output.clear();
        Ok(())
    }
}

/// Returns the headers of a call as literals that are added to the dynamic table.
fn first_headers(method: &str) -> Vec<u8> {
    let mut block = STATIC_HEADERS.to_vec();
    let headers = [
        (":path", method),
        (":authority", "localhost"),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ];
    for (name, value) in headers {
        block.extend(
            [&[0x40, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat(),
        );
    }
    block
}

/// The value of a protobuf field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field<'a> {
    Varint(u64),
    Bytes(&'a [u8]),
}

/// Encodes a message whose fields are byte strings, numbered from 1.
pub fn encode(fields: &[&[u8]]) -> Vec<u8> {
    let mut message = Vec::with_capacity(512);
    for (number, bytes) in (1..).zip(fields) {
        message.push(number << 3 | 2);
        let mut length = bytes.len();
        while length >= 0x80 {
            message.push(length as u8 | 0x80);
            length >>= 7;
        }
        message.push(length as u8);
        message.extend_from_slice(bytes);
    }
    message
}

/// Returns the values of a field of a message. Decoding ends at malformed input, and at fields of a fixed size.
pub fn values(mut message: &[u8], number: u64) -> impl Iterator<Item = Field<'_>> {
    let fields = std::iter::from_fn(move || {
        let (tag, value) = (read_varint(&mut message)?, read_varint(&mut message)?);
        match tag & 7 {
            0 => Some((tag >> 3, Field::Varint(value))),
            2 => Some((tag >> 3, Field::Bytes(message.split_off(..usize::try_from(value).ok()?)?))),
            _ => None,
        }
    });
    fields.filter(move |(found, _)| *found == number).map(|(_, value)| value)
}

fn read_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_of_any_length_survive_encoding_and_no_truncated_one_is_returned() {
        for length in [0, 1, 127, 128, 256, 16_383, 16_384] {
            let value = vec![7; length];

            let message = encode(&[b"key", &value]);

            assert_eq!(values(&message, 1).collect::<Vec<_>>(), [Field::Bytes(b"key")]);
            assert_eq!(values(&message, 2).collect::<Vec<_>>(), [Field::Bytes(&value)]);
            assert!((0..message.len()).all(|end| values(&message[..end], 2).next().is_none()));
        }
    }

    #[test]
    fn repeated_numbers_are_decoded() {
        let message = [0x08, 0x96, 0x01, 0x12, 0x00, 0x08, 0x01];

        assert_eq!(values(&message, 1).collect::<Vec<_>>(), [Field::Varint(150), Field::Varint(1)]);
    }
}
