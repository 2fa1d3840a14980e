//! Parses the head of a response, and rewrites it for the client.

use std::mem::MaybeUninit;

use httparse::{Header, Status};

use crate::body::{Body, Chunking};
use crate::error::ResponseError;
use crate::fields::{
    BodyLength, ConnectionOptions, HeaderKind, HeaderKinds, has_bare_lf, is_connection_option, write_field,
};
use crate::request::Version;
use crate::{FIELDS_MAX, RequestError};

/// The properties of the request that determine how its response is forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResponseContext {
    /// The client's version.
    pub version: Version,
    /// The method was HEAD.
    pub is_head: bool,
    /// The client offered to switch to another protocol.
    pub offers_upgrade: bool,
    /// The client's connection may carry more requests.
    pub keeps_alive: bool,
}

/// The properties of a response that matter to a proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Response {
    /// The length of the head.
    pub head_bytes: usize,
    pub status: u16,
    pub body: Body,
    /// The backend's connection may carry more requests.
    pub keeps_alive: bool,
    /// The client's connection may carry more requests, as the forwarded head says.
    pub keeps_client: bool,
}

impl Response {
    /// Returns `true` for an interim response (1xx), which another one follows.
    pub fn is_interim(&self) -> bool {
        self.status < 200 && !self.is_upgrade()
    }

    /// Returns `true` if the connection switches to another protocol.
    pub fn is_upgrade(&self) -> bool {
        self.status == 101
    }
}

/// Parses the head of a response, and writes the head for the client to `out`. Returns `None` if the head is
/// incomplete.
pub fn read_response(
    input: &[u8],
    reply: &ResponseContext,
    out: &mut Vec<u8>,
) -> Result<Option<Response>, ResponseError> {
    let parsed =
        parse_response(input, reply, |response, reason, fields| write_head(response, reason, fields, out))?;
    Ok(parsed.map(|(response, ())| response))
}

/// Parses the head of a response, and passes it to `convert` with its reason phrase and fields. Returns `None` if the
/// head is incomplete.
pub fn parse_response<T>(
    input: &[u8],
    reply: &ResponseContext,
    convert: impl FnOnce(&Response, &str, ForwardedFields<'_>) -> T,
) -> Result<Option<(Response, T)>, ResponseError> {
    let mut headers = [const { MaybeUninit::uninit() }; FIELDS_MAX];
    let mut parsed = httparse::Response::new(&mut []);
    let mut parse = httparse::ParserConfig::default();
    // A proxy must remove these spaces from responses (RFC 9112, section 5.1).
    parse.allow_spaces_after_header_name_in_responses(true);
    let parsing = parse.parse_response_with_uninit_headers(&mut parsed, input, &mut headers);
    let head_bytes = match parsing {
        Ok(Status::Complete(bytes)) => bytes,
        Ok(Status::Partial) => return Ok(None),
        Err(httparse::Error::TooManyHeaders) => return Err(ResponseError("too many header fields")),
        Err(_) => return Err(ResponseError("malformed header")),
    };
    let (Some(status), Some(minor)) = (parsed.code, parsed.version) else { return Ok(None) };
    // CGI scripts end lines with a bare LF (RFC 9112, section 2.2). It could also be part of a value that a client has
    // chosen, so nothing after such a response is read as another one.
    let is_last = has_bare_lf(&input[..head_bytes]);
    if is_last && status < 200 {
        return Err(ResponseError("bare LF in the header"));
    }
    let headers = &*parsed.headers;
    let kinds = HeaderKinds::of(headers);
    let info = HeaderInfo::of(headers, &kinds)?;
    check_status(status, reply)?;
    let body = info.body(status, reply);
    let keeps_client =
        reply.keeps_alive && !body.is_close_delimited() && !info.needs_close_delimiter(reply, body);
    let options = info.options;
    let keeps_alive = if minor == 0 { options.keep_alive } else { !options.close };
    let keeps_alive = keeps_alive && !is_last && !body.is_close_delimited();
    let response = Response { head_bytes, status, body, keeps_alive, keeps_client };
    let fields = ForwardedFields { headers, kinds: &kinds, options, status, version: reply.version };
    Ok(Some((response, convert(&response, parsed.reason.unwrap_or_default(), fields))))
}

fn write_head(response: &Response, reason: &str, fields: ForwardedFields<'_>, out: &mut Vec<u8>) {
    let (status, is_final) = (response.status, response.status >= 200);
    out.extend_from_slice(b"HTTP/1.1 ");
    out.extend_from_slice(&[
        48 + (status / 100) as u8,
        48 + (status / 10 % 10) as u8,
        48 + (status % 10) as u8,
    ]);
    out.push(b' ');
    out.extend_from_slice(reason.as_bytes());
    out.extend_from_slice(b"\r\n");
    fields.iter().for_each(|(name, value)| write_field(name, value, out));
    if fields.names_protocols() {
        out.extend_from_slice(b"Connection: upgrade\r\n");
    }
    if is_final && !response.keeps_client {
        out.extend_from_slice(b"Connection: close\r\n");
    } else if is_final && fields.version == Version::Http10 {
        out.extend_from_slice(b"Connection: keep-alive\r\n");
    }
    out.extend_from_slice(b"\r\n");
}

/// The fields of a response that its client gets.
#[derive(Clone, Copy)]
pub struct ForwardedFields<'h> {
    headers: &'h [Header<'h>],
    kinds: &'h HeaderKinds,
    options: ConnectionOptions,
    status: u16,
    /// The client's version.
    version: Version,
}

impl ForwardedFields<'_> {
    /// Returns the names and values, which are slices of the input.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let forwarded = self.kinds.with(self.headers).filter(|(kind, header)| self.includes(*kind, header));
        forwarded.map(|(_, header)| (header.name, header.value))
    }

    /// Returns an upper bound of their number.
    pub fn count_max(&self) -> usize {
        self.headers.len()
    }

    /// Returns `true` for "Switching Protocols" and "Upgrade Required" (RFC 9110 §7.8).
    fn names_protocols(&self) -> bool {
        self.status == 101 || self.status == 426
    }

    fn includes(&self, kind: HeaderKind, header: &Header<'_>) -> bool {
        // Interim responses and those without content have no length (RFC 9110 §8.6, RFC 9112 §6.1).
        let has_end = self.status >= 200 && self.status != 204;
        match kind {
            HeaderKind::Connection | HeaderKind::HopByHop | HeaderKind::Te => false,
            HeaderKind::Upgrade => self.names_protocols(),
            HeaderKind::TransferEncoding => has_end && self.version == Version::Http11,
            HeaderKind::ContentLength => has_end,
            HeaderKind::Host
            | HeaderKind::Expect
            | HeaderKind::Forwarded
            | HeaderKind::ForwardedFor
            | HeaderKind::ForwardedHost
            | HeaderKind::ForwardedProto
            | HeaderKind::EndToEnd => {
                !(self.options.names_fields && is_connection_option(header.name, self.headers))
            }
        }
    }
}

fn check_status(status: u16, reply: &ResponseContext) -> Result<(), ResponseError> {
    match status {
        101 if !reply.offers_upgrade => Err(ResponseError("unexpected switch of the protocol")),
        100..=999 => Ok(()),
        _ => Err(ResponseError("invalid status code")),
    }
}

/// The relevant header fields of a response.
struct HeaderInfo {
    length: BodyLength,
    options: ConnectionOptions,
}

impl HeaderInfo {
    fn of(headers: &[Header<'_>], kinds: &HeaderKinds) -> Result<HeaderInfo, ResponseError> {
        let mut info = HeaderInfo { length: BodyLength::default(), options: ConnectionOptions::default() };
        for (kind, header) in kinds.with(headers) {
            let result = match kind {
                HeaderKind::ContentLength => info.length.add_content_length(header.value),
                HeaderKind::TransferEncoding => info.length.add_transfer_encoding(header.value),
                HeaderKind::Connection => {
                    info.options.add(header.value);
                    Ok(())
                }
                HeaderKind::Host
                | HeaderKind::Upgrade
                | HeaderKind::HopByHop
                | HeaderKind::Te
                | HeaderKind::Expect
                | HeaderKind::Forwarded
                | HeaderKind::ForwardedFor
                | HeaderKind::ForwardedHost
                | HeaderKind::ForwardedProto
                | HeaderKind::EndToEnd => Ok(()),
            };
            result.map_err(|refusal| match refusal {
                RequestError::Malformed(reason) | RequestError::NotImplemented(reason) => {
                    ResponseError(reason)
                }
                RequestError::HeaderTooLong | RequestError::UnsupportedVersion => {
                    ResponseError("malformed header")
                }
            })?;
        }
        Ok(info)
    }

    /// Returns the framing of the body (RFC 9112 §6.3).
    fn body(&self, status: u16, reply: &ResponseContext) -> Body {
        let chunking = match reply.version {
            Version::Http10 => Chunking::Decoded,
            Version::Http11 => Chunking::Kept,
        };
        match self.length {
            _ if reply.is_head || status < 200 || status == 204 || status == 304 => Body::empty(),
            BodyLength { is_chunked: true, .. } => Body::chunked(chunking),
            BodyLength { bytes: Some(bytes), .. } => Body::of_length(bytes),
            BodyLength { bytes: None, .. } => Body::until_close(),
        }
    }

    /// Returns `true` if the body has to be close-delimited for the client, as HTTP/1.0 has no chunks.
    fn needs_close_delimiter(&self, reply: &ResponseContext, body: Body) -> bool {
        self.length.is_chunked && reply.version == Version::Http10 && !body.is_done()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: ResponseContext = ResponseContext {
        version: Version::Http11,
        is_head: false,
        offers_upgrade: false,
        keeps_alive: true,
    };
    const OLD: ResponseContext = ResponseContext { version: Version::Http10, ..PLAIN };
    const HEAD: ResponseContext = ResponseContext { is_head: true, ..PLAIN };
    const LAST: ResponseContext = ResponseContext { keeps_alive: false, ..PLAIN };
    const UPGRADE: ResponseContext = ResponseContext { offers_upgrade: true, ..PLAIN };

    fn read(lines: &str, reply: &ResponseContext) -> Result<(Response, String), ResponseError> {
        let input = format!("{}\r\n\r\n", lines.replace('|', "\r\n"));
        let mut out = Vec::new();
        let response = read_response(input.as_bytes(), reply, &mut out)?.unwrap();
        assert_eq!(response.head_bytes, input.len());
        let out = String::from_utf8(out).unwrap();
        Ok((response, out.strip_suffix("\r\n\r\n").unwrap().replace("\r\n", "|")))
    }

    /// Checks the forwarded head, and then: the length of the body (`c` if chunked, `-` if close-delimited), and
    /// whether the backend's and the client's connection stay open.
    fn check(lines: &str, reply: &ResponseContext, expected: &str, expected_summary: &str) {
        let (response, out) = read(lines, reply).unwrap();
        assert_eq!(out, expected, "{lines}");
        let body = match response.body {
            body if body.is_close_delimited() => "-".to_owned(),
            body if body.verbatim_bytes() == 0 && !body.is_done() => "c".to_owned(),
            body => body.verbatim_bytes().to_string(),
        };
        let describe = |keeps_alive: bool| if keeps_alive { "stays" } else { "ends" };
        let seen = format!("{body} {} {}", describe(response.keeps_alive), describe(response.keeps_client));
        assert_eq!(seen, expected_summary, "{lines}");
    }

    #[test]
    fn hop_by_hop_response_headers_are_removed() {
        check(
            "HTTP/1.1 200 OK|Server: a|Connection: keep-alive, x-hop|X-Hop: 1|Keep-Alive: timeout=5|Content-Length: 5",
            &PLAIN,
            "HTTP/1.1 200 OK|Server: a|Content-Length: 5",
            "5 stays stays",
        );
        check(
            "HTTP/1.1 404 |A: b|Content-Length: 0",
            &PLAIN,
            "HTTP/1.1 404 |A: b|Content-Length: 0",
            "0 stays stays",
        );
        check(
            "HTTP/1.1 200 OK|Upgrade: h2c|Transfer-Encoding: chunked",
            &PLAIN,
            "HTTP/1.1 200 OK|Transfer-Encoding: chunked",
            "c stays stays",
        );
    }

    #[test]
    fn body_framing_determines_keep_alive_of_both_connections() {
        let none = "HTTP/1.1 200 OK";
        check(none, &PLAIN, "HTTP/1.1 200 OK|Connection: close", "- ends ends");
        check(
            "HTTP/1.1 200 OK|Connection: close|Content-Length: 1",
            &PLAIN,
            "HTTP/1.1 200 OK|Content-Length: 1",
            "1 ends stays",
        );
        check(
            "HTTP/1.1 200 OK|Content-Length: 1",
            &LAST,
            "HTTP/1.1 200 OK|Content-Length: 1|Connection: close",
            "1 stays ends",
        );
        check(
            "HTTP/1.0 200 OK|Content-Length: 1",
            &PLAIN,
            "HTTP/1.1 200 OK|Content-Length: 1",
            "1 ends stays",
        );
        check(
            "HTTP/1.0 200 OK|Connection: Keep-Alive|Content-Length: 1",
            &PLAIN,
            "HTTP/1.1 200 OK|Content-Length: 1",
            "1 stays stays",
        );
    }

    #[test]
    fn http_1_0_client_gets_no_chunked_encoding() {
        check(
            "HTTP/1.1 200 OK|Transfer-Encoding: chunked",
            &OLD,
            "HTTP/1.1 200 OK|Connection: close",
            "c stays ends",
        );
        check(
            "HTTP/1.1 200 OK|Content-Length: 2",
            &OLD,
            "HTTP/1.1 200 OK|Content-Length: 2|Connection: keep-alive",
            "2 stays stays",
        );
    }

    #[test]
    fn bodiless_responses_ignore_framing_headers() {
        let length = "Content-Length: 7";
        check(
            &format!("HTTP/1.1 200 OK|{length}"),
            &HEAD,
            &format!("HTTP/1.1 200 OK|{length}"),
            "0 stays stays",
        );
        check(
            &format!("HTTP/1.1 304 N|{length}"),
            &PLAIN,
            &format!("HTTP/1.1 304 N|{length}"),
            "0 stays stays",
        );
        check(&format!("HTTP/1.1 204 N|{length}"), &PLAIN, "HTTP/1.1 204 N", "0 stays stays");
        check("HTTP/1.1 204 N|Transfer-Encoding: chunked", &PLAIN, "HTTP/1.1 204 N", "0 stays stays");
        check("HTTP/1.1 100 Continue", &PLAIN, "HTTP/1.1 100 Continue", "0 stays stays");
        check("HTTP/1.1 103 Early|Link: a", &LAST, "HTTP/1.1 103 Early|Link: a", "0 stays ends");
    }

    #[test]
    fn protocol_switch_requires_an_offered_upgrade() {
        let (response, out) =
            read("HTTP/1.1 101 S|Upgrade: websocket|Connection: Upgrade|Sec-A: b", &UPGRADE).unwrap();
        assert_eq!(out, "HTTP/1.1 101 S|Upgrade: websocket|Sec-A: b|Connection: upgrade");
        assert!(response.is_upgrade() && !response.is_interim());
        assert!(read("HTTP/1.1 101 S|Upgrade: websocket|Connection: Upgrade", &PLAIN).is_err());
    }

    #[test]
    fn required_upgrade_and_announced_trailers_are_forwarded() {
        check(
            "HTTP/1.1 426 U|Upgrade: websocket|Connection: Upgrade|Trailer: a|Transfer-Encoding: chunked",
            &PLAIN,
            "HTTP/1.1 426 U|Upgrade: websocket|Trailer: a|Transfer-Encoding: chunked|Connection: upgrade",
            "c stays stays",
        );
    }

    #[test]
    fn response_may_have_many_fields() {
        let lines = format!("HTTP/1.1 204 N{}", "|Set-Cookie: a=b".repeat(200));
        check(&lines, &PLAIN, &lines, "0 stays stays");
    }

    #[test]
    fn ambiguous_responses_are_refused() {
        for invalid in [
            "HTTP/1.1 200 OK|Content-Length: 1|Content-Length: 1",
            "HTTP/1.1 200 OK|Content-Length: 1|Transfer-Encoding: chunked",
            "HTTP/1.1 200 OK|Content-Length: 1, 1",
            "HTTP/1.1 200 OK|Transfer-Encoding: gzip, chunked",
            "HTTP/1.1 200 OK|A: b| c",
            "HTTP/1.1 200 OK|A: b\nContent-Length: 1|Content-Length: 2",
            "HTTP/1.1 200 OK|A: b\rC: d",
            "HTTP/1.1 103 Early\nA: b",
            "HTTP/1.1 2000 OK",
            "HTTP/1.1 099 OK",
            "HTTP/2.0 200 OK",
            "SSH-2.0-OpenSSH",
        ] {
            assert!(read(invalid, &PLAIN).is_err(), "{invalid}");
        }
    }

    #[test]
    fn bare_lf_is_forwarded_as_crlf_and_ends_the_backend_connection() {
        let (input, mut out) = (b"HTTP/1.1 200 OK\r\nA: b\nContent-Length: 1\n\nx", Vec::new());

        let response = read_response(input, &PLAIN, &mut out).unwrap().unwrap();

        assert_eq!(out, b"HTTP/1.1 200 OK\r\nA: b\r\nContent-Length: 1\r\n\r\n");
        assert_eq!(response.head_bytes, input.len() - 1);
        assert!(response.keeps_client && !response.keeps_alive);
    }

    #[test]
    fn spaces_before_a_colon_are_removed() {
        check(
            "HTTP/1.1 200 OK|X-Odd : yes|Content-Length \t: 5",
            &PLAIN,
            "HTTP/1.1 200 OK|X-Odd: yes|Content-Length: 5",
            "5 stays stays",
        );
        assert!(read("HTTP/1.1 200 OK|Content-Length : 5|Content-Length: 6", &PLAIN).is_err());
    }
}
