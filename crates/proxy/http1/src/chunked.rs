//! An incremental, strict decoder of the chunked transfer coding (RFC 9112 §7.1).

use crate::fields::{HeaderKind, KNOWN_NAME_BYTES_MAX, kind_of};

/// The limit of digits in a chunk size: 16 overflow the signed integers of some parsers.
const DIGITS_MAX: u8 = 15;
/// The limit for the extensions of one chunk, and for the trailer section.
const METADATA_BYTES_MAX: u32 = 16 * 1024;

/// The error of a malformed chunked body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("malformed chunked body: {0}")]
pub struct ChunkError(pub(crate) &'static str);

/// The state of the decoder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ChunkedDecoder {
    state: State,
    /// The bytes of extensions and trailer fields since the last chunk began.
    metadata_bytes: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Size {
        digits: u8,
        size: u64,
    },
    Extension {
        size: u64,
    },
    SizeLf {
        size: u64,
    },
    Data {
        left: u64,
    },
    DataCr,
    DataLf,
    TrailerStart,
    /// The name is held back until it is known whether the field is forwarded.
    TrailerName {
        name: [u8; KNOWN_NAME_BYTES_MAX],
        length: u8,
    },
    LongTrailerName,
    TrailerValue {
        is_forwarded: bool,
    },
    TrailerLf {
        is_forwarded: bool,
    },
    EndLf,
    Done,
}

/// A part of the body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChunkPart<'b> {
    /// The start of a chunk of this size.
    Begin(u64),
    Data(&'b [u8]),
    /// The end of a chunk.
    End,
    /// A part of the last chunk or of the trailer section, as it is forwarded.
    Trailer(&'b [u8]),
}

/// The result of [`ChunkedDecoder::decode`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DecodeProgress {
    pub(crate) bytes: usize,
    /// The bytes are complete lines and data without extensions or trailer fields, so that they can be forwarded
    /// unchanged.
    pub(crate) is_verbatim: bool,
}

impl ChunkedDecoder {
    pub(crate) fn new() -> ChunkedDecoder {
        ChunkedDecoder { state: State::Size { digits: 0, size: 0 }, metadata_bytes: 0 }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.state == State::Done
    }

    /// Decodes as many of `bytes` as belong to the body, and passes its parts to `each`.
    pub(crate) fn decode(
        &mut self,
        bytes: &[u8],
        mut each: impl FnMut(ChunkPart<'_>),
    ) -> Result<DecodeProgress, ChunkError> {
        let (mut offset, mut has_metadata) = (0, false);
        let before = *self;
        while offset < bytes.len() && self.state != State::Done {
            if let State::Data { left } = self.state {
                let length = (bytes.len() - offset).min(usize::try_from(left).unwrap_or(usize::MAX));
                each(ChunkPart::Data(&bytes[offset..offset + length]));
                offset += length;
                let left = left - length as u64;
                self.state = if left == 0 { State::DataCr } else { State::Data { left } };
            } else {
                self.state = self.step(bytes[offset], &mut each)?;
                has_metadata |= self.metadata_bytes > 0;
                offset += 1;
            }
        }
        // A line that is split between two reads is rewritten once it is complete: the first half must not be
        // forwarded unchecked.
        let is_whole = before.is_between_lines() && self.is_between_lines();
        Ok(DecodeProgress { bytes: offset, is_verbatim: is_whole && !has_metadata })
    }

    fn is_between_lines(&self) -> bool {
        match self.state {
            State::Size { digits, .. } => digits == 0,
            State::Data { .. } | State::DataCr | State::Done => true,
            State::Extension { .. }
            | State::SizeLf { .. }
            | State::DataLf
            | State::TrailerStart
            | State::TrailerName { .. }
            | State::LongTrailerName
            | State::TrailerValue { .. }
            | State::TrailerLf { .. }
            | State::EndLf => false,
        }
    }

    /// Handles one byte that is not data.
    fn step(&mut self, byte: u8, each: &mut impl FnMut(ChunkPart<'_>)) -> Result<State, ChunkError> {
        Ok(match (self.state, byte) {
            (State::Size { digits, size }, b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F') => {
                if digits == DIGITS_MAX {
                    return Err(ChunkError("chunk size too large"));
                }
                let digit = (byte as char).to_digit(16).unwrap_or_default();
                State::Size { digits: digits + 1, size: size << 4 | u64::from(digit) }
            }
            (State::Size { digits: 1.., size }, b'\r') => State::SizeLf { size },
            (State::Size { digits: 1.., size }, b';') => self.count_metadata(State::Extension { size })?,
            (State::Size { .. }, _) => return Err(ChunkError("invalid chunk size")),
            (State::Extension { size }, b'\r') => State::SizeLf { size },
            (State::Extension { size }, b'\t' | b' '..=b'~' | 0x80..) => {
                self.count_metadata(State::Extension { size })?
            }
            (State::Extension { .. }, _) => return Err(ChunkError("control character in a chunk extension")),
            (State::SizeLf { size: 0 }, b'\n') => {
                each(ChunkPart::Trailer(b"0\r\n"));
                State::TrailerStart
            }
            (State::SizeLf { size }, b'\n') => {
                self.metadata_bytes = 0;
                each(ChunkPart::Begin(size));
                State::Data { left: size }
            }
            (State::DataCr, b'\r') => State::DataLf,
            (State::DataLf, b'\n') => {
                each(ChunkPart::End);
                State::Size { digits: 0, size: 0 }
            }
            (State::DataCr | State::DataLf, _) => {
                return Err(ChunkError("chunk longer than its size"));
            }
            (State::TrailerStart, b'\r') => State::EndLf,
            (State::TrailerStart, _) => {
                self.count_metadata(trailer_name([0; KNOWN_NAME_BYTES_MAX], 0, byte, each)?)?
            }
            (State::TrailerName { name, length }, _) => {
                self.count_metadata(trailer_name(name, length, byte, each)?)?
            }
            (State::LongTrailerName, _) if byte == b':' || is_token(byte) => {
                each(ChunkPart::Trailer(&[byte]));
                let next = if byte == b':' { State::TrailerValue { is_forwarded: true } } else { self.state };
                self.count_metadata(next)?
            }
            (State::TrailerValue { is_forwarded }, b'\r') => State::TrailerLf { is_forwarded },
            (State::TrailerValue { is_forwarded }, b'\t' | b' '..=b'~' | 0x80..) => {
                if is_forwarded {
                    each(ChunkPart::Trailer(&[byte]));
                }
                self.count_metadata(self.state)?
            }
            (State::LongTrailerName | State::TrailerValue { .. }, _) => return Err(INVALID_TRAILER),
            (State::TrailerLf { is_forwarded: false }, b'\n') => State::TrailerStart,
            (State::TrailerLf { is_forwarded: true } | State::EndLf, b'\n') => {
                each(ChunkPart::Trailer(b"\r\n"));
                if self.state == State::EndLf { State::Done } else { State::TrailerStart }
            }
            (State::SizeLf { .. } | State::TrailerLf { .. } | State::EndLf, _) => {
                return Err(ChunkError("CR without LF"));
            }
            (State::Data { .. } | State::Done, _) => self.state,
        })
    }

    /// Counts a byte of an extension or of a trailer field.
    fn count_metadata(&mut self, next: State) -> Result<State, ChunkError> {
        self.metadata_bytes += 1;
        if self.metadata_bytes > METADATA_BYTES_MAX {
            return Err(ChunkError("chunk extensions or trailer fields too long"));
        }
        Ok(next)
    }
}

const INVALID_TRAILER: ChunkError = ChunkError("invalid trailer field");

/// Handles the byte after the first `length` bytes of a trailer field's name. Fields that concern framing, routing or
/// the client's address are discarded, as some recipients merge trailer fields into the header (RFC 9110 §6.5.1).
fn trailer_name(
    mut name: [u8; KNOWN_NAME_BYTES_MAX],
    length: u8,
    byte: u8,
    each: &mut impl FnMut(ChunkPart<'_>),
) -> Result<State, ChunkError> {
    let held = &name[..usize::from(length)];
    let next = match byte {
        b':' if length > 0 => {
            if !str::from_utf8(held).is_ok_and(|name| kind_of(name) == HeaderKind::EndToEnd) {
                return Ok(State::TrailerValue { is_forwarded: false });
            }
            State::TrailerValue { is_forwarded: true }
        }
        _ if !is_token(byte) => return Err(INVALID_TRAILER),
        _ if held.len() == KNOWN_NAME_BYTES_MAX => State::LongTrailerName,
        _ => {
            name[usize::from(length)] = byte;
            return Ok(State::TrailerName { name, length: length + 1 });
        }
    };
    each(ChunkPart::Trailer(held));
    each(ChunkPart::Trailer(&[byte]));
    Ok(next)
}

/// Returns `true` if a byte is valid in the name of a field (RFC 9110 §5.6.2).
fn is_token(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte)
}
