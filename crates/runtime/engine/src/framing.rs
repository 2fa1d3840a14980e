//! Conversion of output between raw bytes and the frames that multiplex standard output and standard error.

use std::borrow::Cow;
use std::io;

use engine_json::{Channel, Frame};

/// Converts the output of a process to the format that a client expects.
pub(crate) enum Converter {
    Unchanged,
    /// A terminal has a single stream, which becomes standard output.
    AddFrames,
    RemoveFrames {
        /// The beginning of a frame whose rest is still to come.
        incomplete: Vec<u8>,
    },
}

/// The format of output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Framing {
    /// The bytes of all streams, as from a terminal.
    Raw,
    /// Frames that name their stream.
    Multiplexed,
}

impl Framing {
    /// Returns the format that the field `Tty` of a request stands for.
    pub(crate) fn of_tty(tty: bool) -> Self {
        if tty { Self::Raw } else { Self::Multiplexed }
    }
}

impl Converter {
    pub fn new(from: Framing, to: Framing) -> Self {
        match (from, to) {
            (Framing::Raw, Framing::Raw) | (Framing::Multiplexed, Framing::Multiplexed) => Self::Unchanged,
            (Framing::Raw, Framing::Multiplexed) => Self::AddFrames,
            (Framing::Multiplexed, Framing::Raw) => Self::RemoveFrames { incomplete: Vec::new() },
        }
    }

    /// Converts the next chunk, which may end anywhere.
    pub fn convert<'a>(&mut self, chunk: &'a [u8]) -> io::Result<Cow<'a, [u8]>> {
        match self {
            Self::Unchanged => Ok(chunk.into()),
            Self::AddFrames if chunk.is_empty() => Ok(chunk.into()),
            Self::AddFrames => Ok(Frame { channel: Channel::Stdout, payload: chunk }.encode().into()),
            Self::RemoveFrames { incomplete } => {
                incomplete.extend_from_slice(chunk);
                let (mut payloads, mut start) = (Vec::new(), 0);
                while let Some((frame, length)) =
                    Frame::decode(&incomplete[start..]).map_err(io::Error::other)?
                {
                    payloads.extend_from_slice(frame.payload);
                    start += length;
                }
                incomplete.drain(..start);
                Ok(payloads.into())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_removed_wherever_the_chunks_end() {
        let frames = [(Channel::Stdout, "out "), (Channel::Stdout, ""), (Channel::Stderr, "err")];
        let bytes =
            frames.map(|(channel, text)| Frame { channel, payload: text.as_bytes() }.encode()).concat();

        for size in 1..=bytes.len() {
            let mut converter = Converter::new(Framing::Multiplexed, Framing::Raw);
            let output: Vec<_> = bytes.chunks(size).map(|chunk| converter.convert(chunk).unwrap()).collect();

            assert_eq!(output.concat(), b"out err", "{size}");
        }
    }

    #[test]
    fn output_of_a_terminal_becomes_standard_output() {
        let mut converter = Converter::new(Framing::Raw, Framing::Multiplexed);

        assert_eq!(*converter.convert(b"a").unwrap(), [1, 0, 0, 0, 0, 0, 0, 1, b'a']);
        assert!(converter.convert(b"").unwrap().is_empty());
    }
}
