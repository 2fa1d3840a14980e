//! Parses the head of a request, and rewrites it for a backend.

use std::mem::MaybeUninit;

use httparse::{Header, Status};

use crate::body::{Body, Chunking};
use crate::fields::{
    BodyLength, ConnectionOptions, HeaderKind, HeaderKinds, authenticates_connection, has_bare_lf,
    is_connection_option, list_elements, write_field,
};
use crate::forwarded::{ClientInfo, ProxyRole, is_proxy_field, write_forwarded};
use crate::{FIELDS_MAX, RequestError};

/// The properties of a request that matter to a proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request {
    /// The length of the head.
    pub head_bytes: usize,
    pub body: Body,
    pub version: Version,
    /// The client's connection may carry more requests.
    pub keeps_alive: bool,
    /// The backend's connection may carry more requests.
    pub keeps_backend: bool,
    /// The client offers to switch to another protocol.
    pub offers_upgrade: bool,
    /// The method is HEAD: the response has no body, whatever its head says.
    pub is_head: bool,
    /// The method is idempotent (RFC 9110 §9.2.2), so that the request may be retried.
    pub is_idempotent: bool,
    /// It has credentials of NTLM or Negotiate.
    pub authenticates_connection: bool,
    /// It has `X-Forwarded-Proto: https`, whether or not its sender is trusted.
    pub claims_https: bool,
}

/// The minor version of HTTP/1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    Http10,
    Http11,
}

/// Parses the head of a request, and writes the head for the backend to `out`. Returns `None` if the head is
/// incomplete.
pub fn read_request(
    input: &[u8],
    caller: &ClientInfo,
    out: &mut Vec<u8>,
) -> Result<Option<Request>, RequestError> {
    let mut headers = [const { MaybeUninit::uninit() }; FIELDS_MAX];
    let mut parsed = httparse::Request::new(&mut []);
    let head_bytes = match parsed.parse_with_uninit_headers(input, &mut headers) {
        Ok(Status::Complete(bytes)) => bytes,
        Ok(Status::Partial) if has_bare_lf(input) => return Err(BARE_LF),
        Ok(Status::Partial) => return Ok(None),
        Err(error) => return Err(request_error(error)),
    };
    if has_bare_lf(&input[..head_bytes]) {
        return Err(BARE_LF);
    }
    let (Some(method), Some(target), Some(minor)) = (parsed.method, parsed.path, parsed.version) else {
        return Ok(None);
    };
    let version = if minor == 0 { Version::Http10 } else { Version::Http11 };
    let headers = &*parsed.headers;
    let kinds = HeaderKinds::of(headers);
    let info = HeaderInfo::of(headers, &kinds, version)?;
    // Some load balancers omit the host in their checks, which no backend receives.
    if info.host.is_none()
        && version == Version::Http11
        && !(caller.role.is_edge() && is_health_check(target.as_bytes()))
    {
        return Err(RequestError::Malformed("missing Host"));
    }
    let target = RequestTarget::of(method, target)?;
    let host = target.host.map(str::as_bytes).or(info.host);
    if !host.is_none_or(is_valid_host) {
        return Err(RequestError::Malformed("invalid Host"));
    }
    let offers_upgrade = info.options.upgrade && info.has_upgrade && version == Version::Http11;

    // HTTP/1.1 requires a host, and servers such as nginx reject an empty one.
    let forwarded_version = if host.is_some() { Version::Http11 } else { Version::Http10 };
    target.write(method, forwarded_version, out);
    if let Some(host) = host {
        write_field("Host", host, out);
    }
    write_fields(headers, &kinds, &info, version, caller.role, out);
    write_forwarded(caller, host.unwrap_or_default(), headers, &kinds, out);
    if offers_upgrade {
        write_upgrade(headers, &kinds, out);
    } else if info.accepts_trailers && version == Version::Http11 {
        out.extend_from_slice(b"Connection: te\r\nTE: trailers\r\n");
    }
    out.extend_from_slice(b"\r\n");

    let BodyLength { bytes, is_chunked } = info.length;
    let body = if is_chunked { Body::chunked(Chunking::Kept) } else { Body::of_length(bytes.unwrap_or(0)) };
    let keeps_alive = match version {
        Version::Http10 => info.options.keep_alive && !info.options.close,
        Version::Http11 => !info.options.close,
    };
    Ok(Some(Request {
        head_bytes,
        body,
        version,
        keeps_alive,
        keeps_backend: forwarded_version == Version::Http11,
        offers_upgrade,
        is_head: method == "HEAD",
        is_idempotent: is_idempotent(method),
        authenticates_connection: headers.iter().any(|it| authenticates_connection(it.name, it.value)),
        claims_https: info.claims_https,
    }))
}

/// Returns `true` if a request with this method has the same effect when it is repeated.
pub fn is_idempotent(method: &str) -> bool {
    matches!(method, "GET" | "HEAD" | "OPTIONS" | "TRACE" | "QUERY" | "PUT" | "DELETE")
}

const BARE_LF: RequestError = RequestError::Malformed("bare LF in the header");

fn request_error(error: httparse::Error) -> RequestError {
    match error {
        httparse::Error::HeaderName => RequestError::Malformed("invalid name of a header field"),
        httparse::Error::HeaderValue => RequestError::Malformed("invalid value of a header field"),
        httparse::Error::NewLine => RequestError::Malformed("invalid line ending in the header"),
        httparse::Error::Status | httparse::Error::Token => RequestError::Malformed("invalid HTTP request"),
        httparse::Error::TooManyHeaders => RequestError::HeaderTooLong,
        httparse::Error::Version => RequestError::UnsupportedVersion,
    }
}

/// The relevant header fields of a request.
struct HeaderInfo<'h> {
    length: BodyLength,
    options: ConnectionOptions,
    host: Option<&'h [u8]>,
    /// An `Upgrade` field can be forwarded.
    has_upgrade: bool,
    accepts_trailers: bool,
    claims_https: bool,
}

impl<'h> HeaderInfo<'h> {
    fn of(
        headers: &[Header<'h>],
        kinds: &HeaderKinds,
        version: Version,
    ) -> Result<HeaderInfo<'h>, RequestError> {
        let mut info = HeaderInfo {
            length: BodyLength::default(),
            options: ConnectionOptions::default(),
            host: None,
            has_upgrade: false,
            accepts_trailers: false,
            claims_https: false,
        };
        for (kind, header) in kinds.with(headers) {
            match kind {
                HeaderKind::ContentLength => info.length.add_content_length(header.value)?,
                HeaderKind::TransferEncoding if version == Version::Http10 => {
                    return Err(RequestError::Malformed("Transfer-Encoding in an HTTP/1.0 request"));
                }
                HeaderKind::TransferEncoding => info.length.add_transfer_encoding(header.value)?,
                HeaderKind::Connection => info.options.add(header.value),
                HeaderKind::Host if info.host.is_some() => {
                    return Err(RequestError::Malformed("more than one Host"));
                }
                HeaderKind::Host => info.host = Some(header.value),
                HeaderKind::Upgrade => info.has_upgrade |= can_forward_upgrade(header.value),
                HeaderKind::Te => {
                    info.accepts_trailers |=
                        list_elements(header.value).any(|item| item.eq_ignore_ascii_case(b"trailers"));
                }
                HeaderKind::ForwardedProto => info.claims_https = header.value.eq_ignore_ascii_case(b"https"),
                HeaderKind::HopByHop
                | HeaderKind::Expect
                | HeaderKind::Forwarded
                | HeaderKind::ForwardedFor
                | HeaderKind::ForwardedHost
                | HeaderKind::EndToEnd => {}
            }
        }
        Ok(info)
    }
}

/// The request target: a path, and a host if the target is in absolute form.
struct RequestTarget<'t> {
    host: Option<&'t str>,
    /// The slash that an absolute form without a path lacks.
    slash: &'static str,
    path: &'t str,
}

impl<'t> RequestTarget<'t> {
    fn of(method: &str, target: &'t str) -> Result<RequestTarget<'t>, RequestError> {
        if method == "CONNECT" {
            return Err(RequestError::NotImplemented("CONNECT is not supported"));
        }
        // Some backends cut a fragment off, and others take it for a part of the path.
        if target.contains('#') {
            return Err(RequestError::Malformed("fragment in the request target"));
        }
        if target.starts_with('/') || (target == "*" && method == "OPTIONS") {
            return Ok(RequestTarget { host: None, slash: "", path: target });
        }
        let absolute = target.split_once("://").filter(|(scheme, _)| {
            scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https")
        });
        let Some((_, rest)) = absolute else { return Err(RequestError::Malformed("invalid request target")) };
        let end = rest.find(['/', '?']).unwrap_or(rest.len());
        let (host, path) = rest.split_at(end);
        if host.is_empty() {
            return Err(RequestError::Malformed("request target without a host"));
        }
        let slash = if path.starts_with('/') { "" } else { "/" };
        Ok(RequestTarget { host: Some(host), slash, path })
    }

    fn write(&self, method: &str, version: Version, out: &mut Vec<u8>) {
        let end = match version {
            Version::Http10 => " HTTP/1.0\r\n",
            Version::Http11 => " HTTP/1.1\r\n",
        };
        for part in [method, " ", self.slash, self.path, end] {
            out.extend_from_slice(part.as_bytes());
        }
    }
}

/// Returns `true` for the request target that the edge proxy answers with the health of its node.
pub fn is_health_check(target: &[u8]) -> bool {
    matches!(target.strip_prefix(b"/.well-known/drover/health"), Some([] | [b'?', ..]))
}

/// Returns `true` for a name or an address in brackets with an optional port (RFC 3986 §3.2), so that all parsers agree
/// on its end.
pub fn is_valid_host(host: &[u8]) -> bool {
    let is_name_byte = |byte: &u8| byte.is_ascii_alphanumeric() || b"-._~%!$&'()*+;=".contains(byte);
    let after_name = match host.strip_prefix(b"[") {
        Some(rest) => {
            let length = rest.iter().take_while(|byte| is_name_byte(byte) || **byte == b':').count();
            rest[length..].strip_prefix(b"]")
        }
        None => Some(&host[host.iter().take_while(|byte| is_name_byte(byte)).count()..]),
    };
    match after_name {
        Some([]) => true,
        Some([b':', port @ ..]) => port.iter().all(u8::is_ascii_digit),
        Some(_) | None => false,
    }
}

/// Returns `true` unless the protocols include HTTP/2: a backend that accepted it would receive requests past all
/// checks.
fn can_forward_upgrade(protocols: &[u8]) -> bool {
    !list_elements(protocols).any(|item| item.to_ascii_lowercase().starts_with(b"h2"))
}

fn write_upgrade(headers: &[Header<'_>], kinds: &HeaderKinds, out: &mut Vec<u8>) {
    out.extend_from_slice(b"Connection: upgrade\r\n");
    for (kind, header) in kinds.with(headers) {
        if kind == HeaderKind::Upgrade && can_forward_upgrade(header.value) {
            write_field("Upgrade", header.value, out);
        }
    }
}

fn write_fields(
    headers: &[Header<'_>],
    kinds: &HeaderKinds,
    info: &HeaderInfo<'_>,
    version: Version,
    role: ProxyRole,
    out: &mut Vec<u8>,
) {
    for (kind, header) in kinds.with(headers) {
        let is_forwarded = match kind {
            _ if role != ProxyRole::Intermediate && is_proxy_field(header.name) => {
                role == ProxyRole::BehindProxy
            }
            // Hop-by-hop, or written elsewhere.
            HeaderKind::Connection
            | HeaderKind::Host
            | HeaderKind::Upgrade
            | HeaderKind::HopByHop
            | HeaderKind::Te
            | HeaderKind::Forwarded
            | HeaderKind::ForwardedFor => false,
            // Required for the message, even if the client lists them in `Connection`.
            HeaderKind::ContentLength
            | HeaderKind::TransferEncoding
            | HeaderKind::ForwardedHost
            | HeaderKind::ForwardedProto => true,
            // A client of HTTP/1.0 does not wait for `100 Continue`.
            HeaderKind::Expect => version == Version::Http11,
            HeaderKind::EndToEnd => {
                !(info.options.names_fields && is_connection_option(header.name, headers))
            }
        };
        if is_forwarded {
            write_field(header.name, header.value, out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALLER: ClientInfo = ClientInfo {
        role: crate::ProxyRole::Intermediate,
        client: std::net::SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 9),
    };

    fn read(input: &str) -> Result<Option<(Request, String)>, RequestError> {
        let mut out = Vec::new();
        let read = read_request(input.as_bytes(), &CALLER, &mut out)?;
        Ok(read.map(|request| (request, String::from_utf8(out).unwrap())))
    }

    /// Checks a request, with its lines separated by `|`, and the forwarded lines without the fields that are added
    /// to each request.
    fn check(lines: &str, expected: &str) -> Request {
        let input = format!("{}\r\n\r\n", lines.replace('|', "\r\n"));
        let (request, out) = read(&input).unwrap().unwrap();
        assert_eq!(request.head_bytes, input.len());
        let headers = [
            "X-Forwarded-For: 127.0.0.1",
            "X-Forwarded-Proto: http",
            "X-Forwarded-Host: h",
            "Forwarded: for=127.0.0.1;host=\"h\";proto=http",
        ];
        let lines = out.strip_suffix("\r\n\r\n").unwrap().split("\r\n");
        let lines: Vec<&str> = lines.filter(|line| !headers.contains(line)).collect();
        assert_eq!(lines.join("|"), expected, "{input}");
        request
    }

    fn check_refused(cases: &[&str], status: u16) {
        for case in cases {
            let input = format!("{case}\r\n\r\n");
            assert_eq!(read(&input).unwrap_err().status(), status, "{input:?}");
        }
    }

    #[test]
    fn plain_request_gets_forwarded_headers() {
        let (request, out) =
            read("GET /a?b HTTP/1.1\r\nHost: h:80\r\nAccept: */*\r\n\r\nrest").unwrap().unwrap();
        assert_eq!(
            out,
            "GET /a?b HTTP/1.1\r\nHost: h:80\r\nAccept: */*\r\nX-Forwarded-For: 127.0.0.1\r\n\
             X-Forwarded-Proto: http\r\nX-Forwarded-Host: h:80\r\n\
             Forwarded: for=127.0.0.1;host=\"h:80\";proto=http\r\n\r\n"
        );
        assert!(request.body.is_done() && request.keeps_alive && request.is_idempotent);
        assert!(!request.offers_upgrade && !request.is_head);
    }

    #[test]
    fn hop_by_hop_request_headers_are_removed() {
        check(
            "GET / HTTP/1.1|Host: h|Connection: close, X-Secret,|X-Secret: 1|X-Other: 2|Keep-Alive: timeout=5|TE: gzip",
            "GET / HTTP/1.1|Host: h|X-Other: 2",
        );
        check(
            "GET / HTTP/1.1|hOST:h|proxy-connection: keep-alive|Trailer: a|x: \t y \t",
            "GET / HTTP/1.1|Host: h|Trailer: a|x: y",
        );
        // A client cannot remove the fields that the message needs.
        check(
            "POST / HTTP/1.1|Host: h|Connection: content-length, host|Content-Length: 3",
            "POST / HTTP/1.1|Host: h|Content-Length: 3",
        );
    }

    #[test]
    fn forwarded_lists_are_appended_and_original_host_and_proto_kept() {
        let input = "GET / HTTP/1.1\r\nHost: h\r\nX-Forwarded-For: 1.1.1.1\r\nx-forwarded-for: 2.2.2.2, 3.3.3.3\r\n\
                     X-Forwarded-Proto: https\r\nX-Forwarded-Host: shop\r\nForwarded: for=1.1.1.1\r\n\r\n";
        let (_, out) = read(input).unwrap().unwrap();
        let mut lines: Vec<&str> = out.lines().skip(2).collect();
        lines.sort_unstable();
        assert_eq!(
            lines,
            [
                "",
                "Forwarded: for=1.1.1.1, for=127.0.0.1;host=\"h\";proto=http",
                "X-Forwarded-For: 1.1.1.1, 2.2.2.2, 3.3.3.3, 127.0.0.1",
                "X-Forwarded-Host: shop",
                "X-Forwarded-Proto: https",
            ]
        );
    }

    #[test]
    fn client_address_is_formatted_for_its_family() {
        for (client, plain, forwarded) in [
            ("[::ffff:1.2.3.4]:5", "1.2.3.4", "for=1.2.3.4;"),
            ("[fd00::1]:5", "fd00::1", "for=\"[fd00::1]\";"),
        ] {
            let mut out = Vec::new();
            let caller = ClientInfo { client: client.parse().unwrap(), role: ProxyRole::Intermediate };
            read_request(b"GET / HTTP/1.0\r\n\r\n", &caller, &mut out).unwrap().unwrap();
            let out = String::from_utf8(out).unwrap();
            assert!(out.contains(&format!("\r\nX-Forwarded-For: {plain}\r\n")), "{out}");
            assert!(out.contains(&format!("\r\nForwarded: {forwarded}proto=http\r\n")), "{out}");
        }
    }

    #[test]
    fn host_in_an_absolute_target_takes_precedence() {
        check("GET http://h/p?q HTTP/1.1|Host: other", "GET /p?q HTTP/1.1|Host: h");
        check("GET HTTP://h HTTP/1.1|Host: other", "GET / HTTP/1.1|Host: h");
        check("GET http://h?q HTTP/1.1|Host: other", "GET /?q HTTP/1.1|Host: h");
        check("OPTIONS * HTTP/1.1|Host: h", "OPTIONS * HTTP/1.1|Host: h");
    }

    #[test]
    fn upgrade_is_forwarded_unless_it_is_to_http2() {
        let offered = check(
            "GET / HTTP/1.1|Host: h|Connection: keep-alive, Upgrade|Upgrade: websocket|Sec-WebSocket-Key: k",
            "GET / HTTP/1.1|Host: h|Sec-WebSocket-Key: k|Connection: upgrade|Upgrade: websocket",
        );
        assert!(offered.offers_upgrade);
        for incomplete_upgrade in [
            "Connection: upgrade, HTTP2-Settings|Upgrade: h2c|HTTP2-Settings: AAMAAABkAAQAAP__",
            "Connection: upgrade|Upgrade: websocket, H2C",
            "Upgrade: websocket",
            "Connection: upgrade",
        ] {
            let request =
                check(&format!("GET / HTTP/1.1|Host: h|{incomplete_upgrade}"), "GET / HTTP/1.1|Host: h");
            assert!(!request.offers_upgrade);
        }
    }

    #[test]
    fn upgrade_may_have_a_body_and_several_fields() {
        for length in ["Content-Length: 0", "Content-Length: 2", "Transfer-Encoding: chunked"] {
            let request = check(
                &format!(
                    "POST / HTTP/1.1|Host: h|Connection: Upgrade|Upgrade: a|Upgrade: h2c|Upgrade: b|{length}"
                ),
                &format!("POST / HTTP/1.1|Host: h|{length}|Connection: upgrade|Upgrade: a|Upgrade: b"),
            );
            assert!(request.offers_upgrade);
        }
    }

    #[test]
    fn backend_learns_that_the_client_accepts_trailers() {
        check(
            "GET / HTTP/1.1|Host: h|Connection: TE|TE: gzip, Trailers",
            "GET / HTTP/1.1|Host: h|Connection: te|TE: trailers",
        );
        check("GET / HTTP/1.0|Host: h|TE: trailers", "GET / HTTP/1.1|Host: h");
    }

    #[test]
    fn request_without_a_host_stays_http_1_0() {
        let (request, out) = read("OPTIONS / HTTP/1.0\r\n\r\n").unwrap().unwrap();

        assert!(out.starts_with("OPTIONS / HTTP/1.0\r\n") && !out.contains("Host"), "{out}");
        assert!(!request.keeps_backend);
    }

    #[test]
    fn version_and_connection_options_determine_keep_alive() {
        let keeps = |lines: &str| check(lines, "GET / HTTP/1.1|Host: h").keeps_alive;
        assert!(keeps("GET / HTTP/1.1|Host: h"));
        assert!(!keeps("GET / HTTP/1.1|Host: h|Connection: Close"));
        assert!(!keeps("GET / HTTP/1.0|Host: h"));
        assert!(keeps("GET / HTTP/1.0|Host: h|Connection: keep-alive"));
        assert!(!keeps("GET / HTTP/1.0|Host: h|Connection: keep-alive|Connection: close"));
    }

    #[test]
    fn head_is_parsed_incrementally() {
        let input = "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: Chunked\r\n\r\n";
        for end in 0..input.len() {
            assert_eq!(read(&input[..end]), Ok(None), "{end}");
        }
        assert!(!read(input).unwrap().unwrap().0.body.is_done());
    }

    #[test]
    fn ambiguous_requests_are_refused() {
        check_refused(
            &[
                // Several lengths.
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nContent-Length: 2",
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\ncontent-length: 1",
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1, 1",
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nTransfer-Encoding: chunked",
                "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nContent-Length: 1",
                "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked",
                "POST / HTTP/1.0\r\nHost: h\r\nTransfer-Encoding: chunked",
                // Invalid lengths.
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: +1",
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: -1",
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 0x1",
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1 1",
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length:",
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 9999999999999999999",
                // Invalid line endings, and folded lines.
                "POST / HTTP/1.1\nHost: h",
                "POST / HTTP/1.1\r\nHost: h\nContent-Length: 1",
                "POST / HTTP/1.1\r\nHost: h\r\nA: b\r\n folded: 1",
                "POST / HTTP/1.1\r\nHost: h\r\nA: b\rContent-Length: 1",
                "POST / HTTP/1.1\r\nHost: h\r\nA: \0",
                "\nGET / HTTP/1.1\r\nHost: h",
                // Names that some parsers trim.
                "POST / HTTP/1.1\r\nHost: h\r\nContent-Length : 1",
                "POST / HTTP/1.1\r\nHost: h\r\n Content-Length: 1",
                "POST / HTTP/1.1\r\nHost: h\r\n: 1",
                "POST / HTTP/1.1\r\nHost: h\r\nno colon",
                "GET / HTTP/1.1",
                "GET / HTTP/1.1\r\nHost: a\r\nHost: a",
                "GET / HTTP/1.1\r\nHost: a b",
                "GET / HTTP/1.1\r\nHost: a,b",
                "GET / HTTP/1.1\r\nHost: a/b",
                "GET / HTTP/1.1\r\nHost: a\"b",
                "GET http://u@h/ HTTP/1.1\r\nHost: h",
                "GET http:///p HTTP/1.1\r\nHost: h",
                // Invalid targets and request lines.
                "GET p HTTP/1.1\r\nHost: h",
                "GET * HTTP/1.1\r\nHost: h",
                "GET ftp://h/ HTTP/1.1\r\nHost: h",
                "GET  / HTTP/1.1\r\nHost: h",
                "GE(T / HTTP/1.1\r\nHost: h",
                "\x16\x03\x01",
                "GET /",
            ],
            400,
        );
    }

    #[test]
    fn fragments_and_ports_that_are_no_numbers_are_refused() {
        for target in ["/admin#", "/a?b#c", "http://h#/a", "http://h:x/"] {
            check_refused(&[&format!("GET {target} HTTP/1.1\r\nHost: h")], 400);
        }
        for host in ["h:x", "h:+80", "h:80:80", "h:80.", "::1", "[::1", "[::1]x", "h[::1]", "h]"] {
            check_refused(&[&format!("GET / HTTP/1.1\r\nHost: {host}")], 400);
        }
        for host in ["", "h", "h.:", "h:80", "192.0.2.1:8080", "[::1]", "[fe80::1%25a]:80"] {
            assert!(is_valid_host(host.as_bytes()), "{host}");
        }
    }

    #[test]
    fn unsupported_requests_get_specific_status_codes() {
        check_refused(&["CONNECT h:443 HTTP/1.1\r\nHost: h:443"], 501);
        for coding in ["gzip, chunked", "identity", "chunked, chunked", "xchunked", "chunked;a=1", ""] {
            check_refused(&[&format!("POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: {coding}")], 501);
        }
        check_refused(
            &["GET / HTTP/2.0\r\nHost: h", "GET / HTTP/1.2\r\nHost: h", "GET /a b HTTP/1.1\r\nHost: h"],
            505,
        );
        let many = "A: b\r\n".repeat(FIELDS_MAX);
        check_refused(&[&format!("GET / HTTP/1.1\r\nHost: h\r\n{many}")], 431);
    }
}
