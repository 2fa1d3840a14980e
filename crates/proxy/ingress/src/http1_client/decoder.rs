//! Converts the bytes of a response to its head and frames. Pure.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};
use http1::{ForwardedFields, RESPONSE_HEAD_BYTES_MAX, ResponseContext, Version};
use hyper::body::Frame;

use crate::http1_client::Error;
use crate::http1_client::upload::UploadEnd;

const TOO_LONG: Error = Error::InvalidResponse("header too long");
const MALFORMED: Error = Error::InvalidResponse("malformed header");

/// The head of a final response, and the start of its body.
pub(crate) struct Head {
    pub(crate) status: StatusCode,
    pub(crate) fields: HeaderMap,
    pub(crate) body: BodyDecoder,
}

/// Finds the final response, and collects interim ones.
pub(crate) struct HeadDecoder {
    context: ResponseContext,
    /// The start of a head that is split between reads.
    partial: Vec<u8>,
    pub(crate) interim: Vec<Response<()>>,
}

impl HeadDecoder {
    pub(crate) fn new(method: &Method) -> HeadDecoder {
        // Like HTTP/1.0, HTTP/2 has no transfer codings.
        let context = ResponseContext {
            version: Version::Http10,
            is_head: method == Method::HEAD,
            offers_upgrade: false,
            keeps_alive: true,
        };
        HeadDecoder { context, partial: Vec::new(), interim: Vec::new() }
    }

    /// Takes the bytes of one read. Returns `None` if more are needed.
    pub(crate) fn decode(&mut self, bytes: &[u8]) -> Result<Option<Head>, Error> {
        if bytes.is_empty() {
            return Err(Error::Closed);
        }
        let mut joined = std::mem::take(&mut self.partial);
        let mut input = bytes;
        if !joined.is_empty() {
            joined.extend_from_slice(bytes);
            input = &joined;
        }
        while let Some((response, fields)) =
            http1::parse_response(input, &self.context, |response, _, fields| {
                convert(&input[..response.head_bytes], fields)
            })
            .map_err(|error| Error::InvalidResponse(error.0))?
        {
            let fields = fields?;
            input = &input[response.head_bytes..];
            let status = StatusCode::from_u16(response.status).map_err(|_| MALFORMED)?;
            if !response.is_interim() {
                return Ok(Some(Head { status, fields, body: BodyDecoder::new(&response, input) }));
            }
            let mut interim = Response::new(());
            (*interim.status_mut(), *interim.headers_mut()) = (status, fields);
            self.interim.push(interim);
        }
        if input.len() > RESPONSE_HEAD_BYTES_MAX {
            return Err(TOO_LONG);
        }
        self.partial = input.to_vec();
        Ok(None)
    }
}

/// Returns the fields of a head. Their values share one copy of it, without the body: the table of HPACK keeps them.
fn convert(head: &[u8], fields: ForwardedFields<'_>) -> Result<HeaderMap, Error> {
    if head.len() > RESPONSE_HEAD_BYTES_MAX {
        return Err(TOO_LONG);
    }
    let shared = Bytes::copy_from_slice(head);
    let mut map = HeaderMap::with_capacity(fields.count_max());
    for (name, value) in fields.iter() {
        let start = if value.is_empty() { 0 } else { value.as_ptr().addr() - head.as_ptr().addr() };
        let value = HeaderValue::from_maybe_shared(shared.slice(start..start + value.len()));
        map.append(
            HeaderName::from_bytes(name.as_bytes()).map_err(|_| MALFORMED)?,
            value.map_err(|_| MALFORMED)?,
        );
    }
    Ok(map)
}

/// Decodes a body, and holds what has not been taken yet.
pub(crate) struct BodyDecoder {
    framing: http1::Body,
    data: Vec<u8>,
    trailer_section: Vec<u8>,
    is_malformed: bool,
    /// The connection has failed, so that its end does not complete a close-delimited body (RFC 9112 §8).
    is_aborted: bool,
    keeps_alive: bool,
}

impl BodyDecoder {
    fn new(response: &http1::Response, bytes: &[u8]) -> BodyDecoder {
        let mut decoder = BodyDecoder {
            framing: response.body,
            data: Vec::new(),
            trailer_section: Vec::new(),
            is_malformed: false,
            is_aborted: false,
            keeps_alive: response.keeps_alive,
        };
        decoder.consume(bytes);
        decoder
    }

    /// Takes the bytes of one read; an empty slice means the end of the connection.
    pub(crate) fn decode(&mut self, bytes: &[u8]) -> Result<(), Error> {
        match bytes {
            [] if self.framing.is_close_delimited() && !self.is_aborted => {
                self.framing = http1::Body::empty()
            }
            [] => return Err(Error::Closed),
            bytes => self.consume(bytes),
        }
        Ok(())
    }

    pub(crate) fn record_upload(&mut self, end: UploadEnd) {
        self.keeps_alive &= end == UploadEnd::Complete;
        self.is_aborted = end == UploadEnd::Aborted;
    }

    fn consume(&mut self, bytes: &[u8]) {
        let consumed = self.framing.decode(bytes, &mut self.data, &mut self.trailer_section);
        self.is_malformed = consumed.is_err();
        // Further bytes would be taken for the response to another client's request.
        self.keeps_alive &= consumed == Ok(bytes.len());
        if self.trailer_section == b"0\r\n\r\n" {
            self.trailer_section.clear();
        }
    }

    /// Returns the next frame among the bytes that were read.
    pub(crate) fn next_frame(&mut self) -> Result<Option<Frame<Bytes>>, Error> {
        if self.is_malformed {
            return Err(Error::InvalidResponse("malformed chunked body"));
        }
        if !self.data.is_empty() {
            return Ok(Some(Frame::data(std::mem::take(&mut self.data).into())));
        }
        if !self.is_received() || self.trailer_section.is_empty() {
            return Ok(None);
        }
        let mut section = std::mem::take(&mut self.trailer_section);
        let mut trailers = HeaderMap::new();
        for (name, value) in http1::Head::new(&mut section, 0).fields() {
            if trailers.len() == http1::FIELDS_MAX {
                return Err(Error::InvalidResponse("too many trailer fields"));
            }
            let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| MALFORMED)?;
            trailers.append(name, HeaderValue::from_bytes(value).map_err(|_| MALFORMED)?);
        }
        Ok(Some(Frame::trailers(trailers)))
    }

    /// Returns `true` if the last byte has been read.
    pub(crate) fn is_received(&self) -> bool {
        self.framing.is_done()
    }

    /// Returns `true` if the connection can carry another response.
    pub(crate) fn is_reusable(&self) -> bool {
        self.is_received() && self.keeps_alive
    }

    /// Returns `true` if the last frame has been taken.
    pub(crate) fn is_finished(&self) -> bool {
        self.is_received() && self.data.is_empty() && self.trailer_section.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::Index;

    use super::*;

    #[derive(Debug, Clone, Default, PartialEq)]
    struct Message {
        status: StatusCode,
        fields: HeaderMap,
        data: Vec<u8>,
        trailers: HeaderMap,
    }

    /// Decodes all that a server sends before it closes. Also returns whether the connection counts as reusable.
    fn decode(input: &[u8], piece_bytes: usize) -> Result<(Message, bool), Error> {
        let (mut pieces, mut decoder) = (input.chunks(piece_bytes), HeadDecoder::new(&Method::GET));
        let Head { status, fields, mut body } = loop {
            if let Some(head) = decoder.decode(pieces.next().unwrap_or_default())? {
                break head;
            }
        };
        let mut message = Message { status, fields, ..Message::default() };
        while !body.is_finished() {
            match body.next_frame()?.map(Frame::into_data) {
                Some(Ok(data)) => message.data.extend(data),
                Some(Err(frame)) => message.trailers = frame.into_trailers().unwrap(),
                None => body.decode(pieces.next().unwrap_or_default())?,
            }
        }
        Ok((message, body.is_reusable()))
    }

    fn fields() -> impl Strategy<Value = HeaderMap> {
        vec(("x-[ab]{1,30}", "[!-~]{0,9}"), 0..4).prop_map(|fields| {
            fields.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
        })
    }

    fn write_section(fields: &HeaderMap, out: &mut Vec<u8>) {
        fields.iter().for_each(|(name, value)| http1::write_field(name.as_str(), value.as_bytes(), out));
        out.extend(b"\r\n");
    }

    prop_compose! {
        /// A valid response and its meaning. It is chunked if it has a trailer section.
        fn response()(
            interim_count in 0..3_usize,
            mut fields in fields(),
            chunks in vec("[0a\r\n]{1,40}", 0..4),
            trailers in proptest::option::of(fields()),
        ) -> (Vec<u8>, Message) {
            let data = chunks.concat().into_bytes();
            let mut out = b"HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n".repeat(interim_count);
            out.extend(b"HTTP/1.1 200 OK\r\n");
            if let Some(trailers) = &trailers {
                out.extend(b"Transfer-Encoding: chunked\r\n");
                write_section(&fields, &mut out);
                for chunk in chunks {
                    out.extend(format!("{:x}\r\n{chunk}\r\n", chunk.len()).bytes());
                }
                out.extend(b"0\r\n");
                write_section(trailers, &mut out);
            } else {
                fields.insert("content-length", data.len().into());
                write_section(&fields, &mut out);
                out.extend(&data);
            }
            (out, Message { status: StatusCode::OK, fields, data, trailers: trailers.unwrap_or_default() })
        }
    }

    proptest! {
        #[test]
        fn valid_response_is_decoded_in_any_pieces((input, message) in response(), piece_bytes in 1..200_usize) {
            prop_assert_eq!(decode(&input, piece_bytes), Ok((message, true)));
        }

        #[test]
        fn response_that_is_cut_off_anywhere_is_an_error((input, _) in response(), piece_bytes in 50..500_usize) {
            for length in 0..input.len() {
                prop_assert_eq!(decode(&input[..length], piece_bytes), Err(Error::Closed));
            }
        }

        #[test]
        fn byte_after_the_response_prevents_reuse((mut input, message) in response(), byte in any::<u8>()) {
            input.push(byte);

            prop_assert_eq!(decode(&input, usize::MAX), Ok((message, false)));
        }

        #[test]
        fn damaged_response_has_the_same_meaning_in_any_pieces(
            (mut input, _) in response(),
            changes in vec(any::<(Index, u8)>(), 1..3),
            piece_bytes in 1..50_usize,
        ) {
            for (index, byte) in changes {
                *index.get_mut(&mut input) = byte;
            }

            let [whole, split] = [usize::MAX, piece_bytes].map(|bytes| decode(&input, bytes).ok().map(|it| it.0));

            prop_assert_eq!(whole, split);
        }
    }
}
