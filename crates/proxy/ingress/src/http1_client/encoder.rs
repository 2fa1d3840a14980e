//! Serializes a request. Pure.
//!
//! The types of `http` admit no line ends, and no spaces in methods, targets and names. The fields that delimit the
//! body are never copied: they are written from the [`Framing`] that the body is held to.

use http::header::{self, CONTENT_LENGTH, COOKIE, HOST, TE, TRAILER, TRANSFER_ENCODING};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderMap, HeaderName};
use http1::write_field;

use crate::http1_client::Error;

/// The fields that are not forwarded as trailer fields (RFC 9110 §6.5.1).
static HEADER_ONLY: [HeaderName; 12] = [
    header::AUTHORIZATION,
    header::CACHE_CONTROL,
    header::CONTENT_ENCODING,
    CONTENT_LENGTH,
    header::CONTENT_RANGE,
    header::CONTENT_TYPE,
    HOST,
    header::MAX_FORWARDS,
    header::SET_COOKIE,
    TE,
    TRAILER,
    TRANSFER_ENCODING,
];

/// The way in which the body of a request is delimited.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// The number of bytes that are left.
    Length(u64),
    /// The names are those of the trailer fields to forward.
    Chunked(Vec<HeaderName>),
}

impl Framing {
    /// Returns the framing of a request with a body.
    pub(crate) fn of(fields: &HeaderMap) -> Framing {
        if let Some(bytes) = fields.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok()) {
            return Framing::Length(bytes);
        }
        let declared =
            fields.get_all(TRAILER).iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
        let names = declared.filter_map(|name| HeaderName::from_bytes(name.trim_ascii()).ok());
        let allowed =
            names.filter(|name| !HEADER_ONLY.contains(name) && !http1::is_proxy_field(name.as_str()));
        Framing::Chunked(allowed.take(http1::FIELDS_MAX).collect())
    }

    pub(crate) fn write_data(&mut self, data: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
        match self {
            Framing::Length(left) => {
                *left = left.checked_sub(data.len() as u64).ok_or(Error::RequestBody)?;
                out.extend_from_slice(data);
            }
            // An empty chunk would end the body.
            Framing::Chunked(_) if data.is_empty() => {}
            Framing::Chunked(_) => {
                out.extend_from_slice(format!("{:x}\r\n", data.len()).as_bytes());
                out.reserve(data.len() + 2);
                out.extend_from_slice(data);
                out.extend_from_slice(b"\r\n");
            }
        }
        Ok(())
    }

    pub(crate) fn write_end(&self, trailers: &HeaderMap, out: &mut Vec<u8>) -> Result<(), Error> {
        let names = match self {
            Framing::Length(0) => return Ok(()),
            Framing::Length(_) => return Err(Error::RequestBody),
            Framing::Chunked(names) => names,
        };
        out.extend_from_slice(b"0\r\n");
        for (name, value) in trailers.iter().filter(|(name, _)| names.contains(name)) {
            write_field(name.as_str(), value.as_bytes(), out);
        }
        out.extend_from_slice(b"\r\n");
        Ok(())
    }
}

pub(crate) fn write_head(parts: &Parts, host: &Authority, framing: &Framing, out: &mut Vec<u8>) {
    write_request_line(parts, out);
    write_field("host", host.as_str().as_bytes(), out);
    let (mut has_length, mut has_cookie, mut has_te) = (false, false, false);
    for (name, value) in &parts.headers {
        match *name {
            HOST | TRANSFER_ENCODING => {}
            CONTENT_LENGTH => has_length = true,
            // HTTP/2 may split this field, and HTTP/1 may not (RFC 9113 §8.2.3). The values of a name are adjacent.
            COOKIE if has_cookie => {
                out.truncate(out.len() - 2);
                out.extend_from_slice(b"; ");
                out.extend_from_slice(value.as_bytes());
                out.extend_from_slice(b"\r\n");
            }
            _ => {
                has_cookie |= name == COOKIE;
                has_te |= name == TE;
                write_field(name.as_str(), value.as_bytes(), out);
            }
        }
    }
    if has_te {
        write_field("connection", b"te", out);
    }
    match framing {
        Framing::Length(bytes) if has_length => {
            write_field("content-length", bytes.to_string().as_bytes(), out)
        }
        Framing::Length(_) => {}
        Framing::Chunked(_) => write_field("transfer-encoding", b"chunked", out),
    }
    out.extend_from_slice(b"\r\n");
}

fn write_request_line(parts: &Parts, out: &mut Vec<u8>) {
    let path = parts.uri.path();
    out.extend_from_slice(parts.method.as_str().as_bytes());
    out.push(b' ');
    out.extend_from_slice(if path.is_empty() { b"/" } else { path.as_bytes() });
    if let Some(query) = parts.uri.query() {
        out.push(b'?');
        out.extend_from_slice(query.as_bytes());
    }
    out.extend_from_slice(b" HTTP/1.1\r\n");
}

#[cfg(test)]
mod tests {
    use http1::{ClientInfo, ProxyRole};
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn encode(fields: &[(String, String)], frames: &[String], out: &mut Vec<u8>) -> Result<(), Error> {
        let request =
            fields.iter().fold(http::Request::post("/"), |it, (name, value)| it.header(name, value));
        let (parts, ()) = request.body(()).unwrap().into_parts();
        let mut framing = Framing::of(&parts.headers);
        write_head(&parts, &Authority::from_static("h"), &framing, out);
        frames.iter().try_for_each(|data| framing.write_data(data.as_bytes(), out))?;
        framing.write_end(&parts.headers, out)
    }

    proptest! {
        #[test]
        fn server_reads_one_request_whatever_its_fields_declare(
            fields in vec(("content-length|transfer-encoding|host|cookie|trailer|sum", "[+-]?[0-6]|chunked|sum"), 0..6),
            frames in vec("[0a\r\n]{0,3}|a{17}", 0..4),
        ) {
            let (mut out, mut data) = (Vec::new(), Vec::new());
            let client = ClientInfo { client: ([192, 0, 2, 1], 1).into(), role: ProxyRole::Intermediate };

            let encoded = encode(&fields, &frames, &mut out);

            let mut request = http1::read_request(&out, &client, &mut Vec::new()).unwrap().unwrap();
            let rest = &out[request.head_bytes..];
            prop_assert_eq!(request.body.decode(rest, &mut data, &mut Vec::new()), Ok(rest.len()));
            prop_assert_eq!(encoded.is_ok(), request.body.is_done() && data == frames.concat().as_bytes());
        }
    }
}
