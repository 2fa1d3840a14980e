//! Message framing: where the body of a message ends, and which of its bytes are forwarded.

use crate::chunked::{ChunkError, ChunkPart, ChunkedDecoder};

/// Tracks the body of one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Body(Framing);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Framing {
    Length(u64),
    Chunked(ChunkedDecoder, Chunking),
    UntilClose,
}

/// The form in which a chunked body is forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Chunking {
    /// With the chunked transfer coding.
    Kept,
    /// Decoded, for a recipient that speaks HTTP/1.0.
    Decoded,
}

/// The result of [`Body::consume`]: how many of the bytes belong to the body, and how they are forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consumed {
    /// The caller forwards this many bytes unchanged.
    Unchanged(usize),
    /// The bytes to forward were written to `out` in place of this many.
    Rewritten(usize),
}

impl Body {
    /// Returns the empty body.
    pub fn empty() -> Body {
        Body(Framing::Length(0))
    }

    pub(crate) fn of_length(bytes: u64) -> Body {
        Body(Framing::Length(bytes))
    }

    pub(crate) fn chunked(chunking: Chunking) -> Body {
        Body(Framing::Chunked(ChunkedDecoder::new(), chunking))
    }

    pub(crate) fn until_close() -> Body {
        Body(Framing::UntilClose)
    }

    /// Returns the same body, to be forwarded without the chunked transfer coding.
    pub fn decoded(self) -> Body {
        match self.0 {
            Framing::Chunked(chunks, _) => Body(Framing::Chunked(chunks, Chunking::Decoded)),
            Framing::Length(_) | Framing::UntilClose => self,
        }
    }

    /// Returns `true` if the end of the body has been reached.
    pub fn is_done(&self) -> bool {
        match &self.0 {
            Framing::Length(left) => *left == 0,
            Framing::Chunked(chunks, _) => chunks.is_done(),
            Framing::UntilClose => false,
        }
    }

    /// Returns `true` if the body ends when its connection is closed (close-delimited, RFC 9112 §6.3).
    pub fn is_close_delimited(&self) -> bool {
        self.0 == Framing::UntilClose
    }

    /// Returns the number of further bytes that can be forwarded unchanged and unread, as with `splice(2)`.
    pub fn verbatim_bytes(&self) -> u64 {
        match &self.0 {
            Framing::Length(left) => *left,
            Framing::Chunked(..) => 0,
            Framing::UntilClose => u64::MAX,
        }
    }

    /// Advances the body by bytes that were forwarded unread; at most [`Body::verbatim_bytes`].
    pub fn advance(&mut self, bytes: u64) {
        if let Framing::Length(left) = &mut self.0 {
            *left = left.saturating_sub(bytes);
        }
    }

    /// Appends the content among `bytes` to `data`, and the last chunk with its fields to `trailer_section`, in the
    /// form of a [`Head`](crate::Head). Returns the number of bytes that belong to the body.
    pub fn decode(
        &mut self,
        bytes: &[u8],
        data: &mut Vec<u8>,
        trailer_section: &mut Vec<u8>,
    ) -> Result<usize, ChunkError> {
        let Framing::Chunked(chunks, _) = &mut self.0 else {
            let length = bytes.len().min(usize::try_from(self.verbatim_bytes()).unwrap_or(usize::MAX));
            self.advance(length as u64);
            data.extend_from_slice(&bytes[..length]);
            return Ok(length);
        };
        let progress = chunks.decode(bytes, |part| match part {
            ChunkPart::Data(bytes) => data.extend_from_slice(bytes),
            ChunkPart::Trailer(bytes) => trailer_section.extend_from_slice(bytes),
            ChunkPart::Begin(_) | ChunkPart::End => {}
        })?;
        Ok(progress.bytes)
    }

    /// Advances the body by bytes that were read. Those that cannot be forwarded unchanged are rewritten to `out`.
    pub fn consume(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Result<Consumed, ChunkError> {
        match &mut self.0 {
            Framing::Length(left) => {
                let length = bytes.len().min(usize::try_from(*left).unwrap_or(usize::MAX));
                *left -= length as u64;
                Ok(Consumed::Unchanged(length))
            }
            Framing::UntilClose => Ok(Consumed::Unchanged(bytes.len())),
            Framing::Chunked(chunks, chunking) => {
                let mut again = *chunks;
                let followed = chunks.decode(bytes, |_| {})?;
                if followed.is_verbatim && *chunking == Chunking::Kept {
                    return Ok(Consumed::Unchanged(followed.bytes));
                }
                again.decode(&bytes[..followed.bytes], |piece| write(piece, *chunking, out))?;
                Ok(Consumed::Rewritten(followed.bytes))
            }
        }
    }
}

fn write(piece: ChunkPart<'_>, chunking: Chunking, out: &mut Vec<u8>) {
    match (piece, chunking) {
        (ChunkPart::Data(data), _) => out.extend_from_slice(data),
        (_, Chunking::Decoded) => {}
        (ChunkPart::Begin(size), Chunking::Kept) => out.extend_from_slice(format!("{size:x}\r\n").as_bytes()),
        (ChunkPart::End, Chunking::Kept) => out.extend_from_slice(b"\r\n"),
        (ChunkPart::Trailer(bytes), Chunking::Kept) => out.extend_from_slice(bytes),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Reads a body in pieces of `step` bytes. Returns the forwarded bytes, and the length of the remaining input.
    fn pass(mut body: Body, input: &[u8], step: usize) -> Result<(Vec<u8>, usize), ChunkError> {
        let (mut out, mut offset) = (Vec::new(), 0);
        while offset < input.len() && !body.is_done() {
            let piece = &input[offset..input.len().min(offset + step)];
            match body.consume(piece, &mut out)? {
                Consumed::Unchanged(bytes) => {
                    out.extend_from_slice(&piece[..bytes]);
                    offset += bytes;
                }
                Consumed::Rewritten(bytes) => offset += bytes,
            }
        }
        Ok((out, input.len() - offset))
    }

    /// Checks a chunked body, split at every position: the forwarded bytes with chunks and without, and the remaining
    /// length.
    fn check(input: &str, output: &str, removed: &str, left: usize) {
        for step in 1..=input.len() {
            for (chunking, expected) in [(Chunking::Kept, output), (Chunking::Decoded, removed)] {
                let (out, rest) = pass(Body::chunked(chunking), input.as_bytes(), step).unwrap();
                assert_eq!(String::from_utf8(out).unwrap(), expected, "{input:?} in steps of {step}");
                assert_eq!(rest, left, "{input:?} in steps of {step}");
            }
        }
    }

    #[test]
    fn chunks_are_forwarded_without_extensions() {
        check("5\r\nhello\r\n0\r\n\r\n", "5\r\nhello\r\n0\r\n\r\n", "hello", 0);
        check("5\r\nhello\r\n1\r\n!\r\n0\r\n\r\nGET /", "5\r\nhello\r\n1\r\n!\r\n0\r\n\r\n", "hello!", 5);
        check("0\r\n\r\n", "0\r\n\r\n", "", 0);
        check("5;a=\"b\"\r\nhello\r\n0;c\r\n\r\n", "5\r\nhello\r\n0\r\n\r\n", "hello", 0);
        check("2\r\n\r\n\r\n0\r\n\r\n", "2\r\n\r\n\r\n0\r\n\r\n", "\r\n", 0);
    }

    #[test]
    fn trailer_fields_are_forwarded_unless_they_belong_in_the_header() {
        let body = "2\r\nhi\r\n0\r\nA: b\r\nX-Amz-Checksum-Crc32:c\r\nEmpty:\r\n\r\n";
        check(&format!("{body}x"), body, "hi", 1);
        check(
            "0\r\nTransfer-Encoding: chunked\r\nA: b\r\ncontent-length: 1\r\nX-Forwarded-For: c\r\n\r\n",
            "0\r\nA: b\r\n\r\n",
            "",
            0,
        );
    }

    #[test]
    fn any_number_of_chunks_may_have_extensions() {
        let input = format!("1;signature={}\r\nx\r\n", "0".repeat(64)).repeat(1000) + "0\r\n\r\n";

        let forwarded = pass(Body::chunked(Chunking::Decoded), input.as_bytes(), 4096);

        assert_eq!(forwarded, Ok((vec![b'x'; 1000], 0)));
    }

    #[test]
    fn malformed_chunks_are_refused() {
        for invalid in [
            "\r\n",
            "g\r\n",
            "0x5\r\n",
            "+5\r\n",
            "-1\r\n",
            " 5\r\n",
            "5 \r\n",
            "5\n",
            "5\rx",
            ";a\r\n",
            "5\r\nhelloX",
            "5\r\nhello\n",
            "5\r\nhello\rX",
            "5\r\nhello0\r\n",
            "1000000000000000\r\n",
            "5;a\nb\r\n",
            "5;\0\r\n",
            "0\r\n\n",
            "0\r\nA: b\n",
            "0\r\n A: b\r\n",
            "0\r\n\rX",
            "0\r\n: b\r\n",
            "0\r\nA\r\n",
            "0\r\nGET / HTTP/1.1\r\n",
            "0\r\nA-Name-Of-More-Than-17-Bytes : b\r\n",
        ] {
            for step in [1, 2, 100] {
                assert!(
                    pass(Body::chunked(Chunking::Kept), invalid.as_bytes(), step).is_err(),
                    "{invalid:?} by {step}"
                );
            }
        }
        let long = format!("5;{}", "a".repeat(20_000));
        assert!(pass(Body::chunked(Chunking::Kept), long.as_bytes(), 1000).is_err());
    }

    #[test]
    fn length_and_close_delimited_bodies_pass_unchanged() {
        assert_eq!(pass(Body::of_length(3), b"abcdef", 2), Ok((b"abc".to_vec(), 3)));
        assert_eq!(pass(Body::until_close(), b"abc", 2), Ok((b"abc".to_vec(), 0)));
        assert_eq!(pass(Body::empty(), b"abc", 2), Ok((vec![], 3)));
        let mut body = Body::of_length(5);
        body.advance(3);
        assert_eq!((body.verbatim_bytes(), body.is_done()), (2, false));
        body.advance(2);
        assert!(body.is_done());
        assert_eq!(Body::chunked(Chunking::Kept).verbatim_bytes(), 0);
    }

    /// Encodes data in chunks of these sizes, with the given extensions.
    fn chunked(data: &[u8], sizes: &[(usize, Option<String>)]) -> Vec<u8> {
        let (mut written, mut rest) = (Vec::new(), data);
        for (size, extension) in sizes {
            let (chunk, further) = rest.split_at(rest.len().min(*size));
            rest = further;
            if !chunk.is_empty() {
                let extension = extension.as_ref().map(|text| format!(";{text}")).unwrap_or_default();
                written.extend(format!("{:X}{extension}\r\n", chunk.len()).into_bytes());
                written.extend(chunk);
                written.extend(b"\r\n");
            }
        }
        if !rest.is_empty() {
            written.extend(format!("{:03x}\r\n", rest.len()).into_bytes());
            written.extend(rest);
            written.extend(b"\r\n");
        }
        written.extend(b"0\r\n\r\n");
        written
    }

    proptest! {
        #[test]
        fn body_is_decoded_across_any_split(
            data in proptest::collection::vec(any::<u8>(), 0..300),
            sizes in proptest::collection::vec((1..60usize, proptest::option::of("[a-z=]{0,5}")), 0..8),
            step in 1..100usize,
        ) {
            let written = chunked(&data, &sizes);
            let (bare, left) = pass(Body::chunked(Chunking::Decoded), &written, step).unwrap();
            prop_assert_eq!((&bare, left), (&data, 0));

            // A strict parser reads the same data from the forwarded chunks, and nothing else.
            let (output, left) = pass(Body::chunked(Chunking::Kept), &written, step).unwrap();
            prop_assert_eq!(left, 0);
            prop_assert!(!output.is_empty());
            let (again, left) = pass(Body::chunked(Chunking::Decoded), &output, output.len()).unwrap();
            prop_assert_eq!((&again, left), (&data, 0));
            let mut body = Body::chunked(Chunking::Kept);
            prop_assert_eq!(body.consume(&output, &mut Vec::new()), Ok(Consumed::Unchanged(output.len())));
            prop_assert!(body.is_done());
        }

        #[test]
        fn trailer_fields_arrive_however_they_are_cut(
            fields in "(Y[a-z-]{0,24}:[ -~]{0,10}\r\n){0,4}",
            step in 1..40usize,
        ) {
            let input = format!("1\r\nx\r\n0\r\n{fields}\r\n").into_bytes();
            prop_assert_eq!(pass(Body::chunked(Chunking::Kept), &input, step), Ok((input, 0)));
        }

        #[test]
        fn garbage_is_decoded_identically_across_any_split(
            input in "[0-9a-f;\r\nA: ]{0,40}",
            step in 1..10usize,
        ) {
            let body = Body::chunked(Chunking::Kept);
            let (at_once, in_steps) = (pass(body, input.as_bytes(), 100), pass(body, input.as_bytes(), step));
            match (at_once, in_steps) {
                (Ok(at_once), Ok(in_steps)) => {
                    prop_assert_eq!(at_once.1, in_steps.1);
                    // Chunk sizes that were split are rewritten without leading zeros, so that only the data has to
                    // be equal.
                    let read = |output: Vec<u8>| pass(Body::chunked(Chunking::Decoded), &output, 100).unwrap().0;
                    prop_assert_eq!(read(at_once.0), read(in_steps.0));
                }
                (at_once, in_steps) => prop_assert_eq!(at_once.is_err(), in_steps.is_err()),
            }
        }
    }
}
