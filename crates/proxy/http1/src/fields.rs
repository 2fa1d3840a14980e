//! Header fields: hop-by-hop fields, connection options, and the fields that determine the length of the body.

use httparse::Header;

use crate::FIELDS_MAX;
use crate::error::RequestError;

/// The role of a header field for a proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeaderKind {
    Connection,
    ContentLength,
    TransferEncoding,
    Host,
    Upgrade,
    /// Meant for the next recipient only (RFC 9110 §7.6.1).
    HopByHop,
    /// Hop-by-hop too, but it tells whether the client reads trailer fields.
    Te,
    Expect,
    Forwarded,
    ForwardedFor,
    ForwardedHost,
    ForwardedProto,
    /// Meant for the final recipient.
    EndToEnd,
}

/// The length of the longest name whose role is not [`HeaderKind::EndToEnd`].
pub(crate) const KNOWN_NAME_BYTES_MAX: usize = 17;

pub(crate) fn kind_of(name: &str) -> HeaderKind {
    // By length first, which rules out most fields without a comparison.
    let candidates: &[(&str, HeaderKind)] = match name.len() {
        2 => &[("te", HeaderKind::Te)],
        4 => &[("host", HeaderKind::Host)],
        6 => &[("expect", HeaderKind::Expect)],
        7 => &[("upgrade", HeaderKind::Upgrade)],
        9 => &[("forwarded", HeaderKind::Forwarded)],
        10 => &[("connection", HeaderKind::Connection), ("keep-alive", HeaderKind::HopByHop)],
        14 => &[("content-length", HeaderKind::ContentLength), ("http2-settings", HeaderKind::HopByHop)],
        15 => &[("x-forwarded-for", HeaderKind::ForwardedFor)],
        16 => &[("x-forwarded-host", HeaderKind::ForwardedHost), ("proxy-connection", HeaderKind::HopByHop)],
        17 => &[
            ("transfer-encoding", HeaderKind::TransferEncoding),
            ("x-forwarded-proto", HeaderKind::ForwardedProto),
        ],
        _ => &[],
    };
    let found = candidates.iter().find(|(candidate, _)| name.eq_ignore_ascii_case(candidate));
    found.map_or(HeaderKind::EndToEnd, |(_, kind)| *kind)
}

/// The roles of all fields of a head, determined once.
pub(crate) struct HeaderKinds {
    each: [HeaderKind; FIELDS_MAX],
    /// At least one of the `Forwarded` and `X-Forwarded-*` fields is present; most requests have none.
    has_forwarded: bool,
}

impl HeaderKinds {
    pub(crate) fn of(headers: &[Header<'_>]) -> HeaderKinds {
        let mut kinds = HeaderKinds { each: [HeaderKind::EndToEnd; FIELDS_MAX], has_forwarded: false };
        for (header, slot) in headers.iter().zip(&mut kinds.each) {
            *slot = kind_of(header.name);
            kinds.has_forwarded |= matches!(
                *slot,
                HeaderKind::Forwarded
                    | HeaderKind::ForwardedFor
                    | HeaderKind::ForwardedHost
                    | HeaderKind::ForwardedProto
            );
        }
        kinds
    }

    /// Returns the fields with their roles.
    pub(crate) fn with<'a, 'h>(
        &'a self,
        headers: &'a [Header<'h>],
    ) -> impl Iterator<Item = (HeaderKind, &'a Header<'h>)> {
        self.each.iter().copied().zip(headers)
    }

    /// Returns the values of the `Forwarded` or `X-Forwarded-*` fields of one kind.
    pub(crate) fn forwarded<'a>(
        &'a self,
        headers: &'a [Header<'_>],
        wanted: HeaderKind,
    ) -> impl Iterator<Item = &'a [u8]> {
        let headers = if self.has_forwarded { headers } else { &[] };
        self.with(headers).filter(move |(kind, _)| *kind == wanted).map(|(_, header)| header.value)
    }
}

/// The options of the `Connection` fields.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ConnectionOptions {
    pub(crate) close: bool,
    pub(crate) keep_alive: bool,
    pub(crate) upgrade: bool,
    /// Other options are present, which name hop-by-hop fields.
    pub(crate) names_fields: bool,
}

impl ConnectionOptions {
    pub(crate) fn add(&mut self, value: &[u8]) {
        for option in list_elements(value) {
            if option.eq_ignore_ascii_case(b"close") {
                self.close = true;
            } else if option.eq_ignore_ascii_case(b"keep-alive") {
                self.keep_alive = true;
            } else if option.eq_ignore_ascii_case(b"upgrade") {
                self.upgrade = true;
            } else {
                self.names_fields = true;
            }
        }
    }
}

/// Returns `true` if a `Connection` field names this field as hop-by-hop.
pub(crate) fn is_connection_option(name: &str, headers: &[Header<'_>]) -> bool {
    let connections = headers.iter().filter(|header| kind_of(header.name) == HeaderKind::Connection);
    connections
        .flat_map(|header| list_elements(header.value))
        .any(|item| item.eq_ignore_ascii_case(name.as_bytes()))
}

/// Returns `true` for a field with credentials that servers apply to all further requests of the connection.
#[inline]
pub fn authenticates_connection(name: &str, value: &[u8]) -> bool {
    // Prefixes, since servers differ in what they accept after the scheme. `Nego2` is a variant of `Negotiate`.
    const SCHEMES: [&[u8]; 3] = [b"ntlm", b"nego", b"kerberos"];
    let has_scheme = |scheme: &&[u8]| {
        value.trim_ascii_start().get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme))
    };
    (name.eq_ignore_ascii_case("authorization") || name.eq_ignore_ascii_case("proxy-authorization"))
        && SCHEMES.iter().any(has_scheme)
}

/// Returns the elements of a comma-separated list.
pub(crate) fn list_elements(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii).filter(|item| !item.is_empty())
}

/// The body length according to the fields of a head.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct BodyLength {
    pub(crate) bytes: Option<u64>,
    pub(crate) is_chunked: bool,
}

impl BodyLength {
    /// Parses a `Content-Length`. A second one is an error, even with the same value.
    pub(crate) fn add_content_length(&mut self, value: &[u8]) -> Result<(), RequestError> {
        if self.bytes.is_some() {
            return Err(RequestError::Malformed("more than one Content-Length"));
        }
        // Digits only: neither a sign nor a list.
        let is_number = !value.is_empty() && value.len() <= 18 && value.iter().all(u8::is_ascii_digit);
        if !is_number {
            return Err(RequestError::Malformed("invalid Content-Length"));
        }
        self.bytes = Some(value.iter().fold(0, |number, digit| number * 10 + u64::from(digit - b'0')));
        self.check()
    }

    /// Parses a `Transfer-Encoding`.
    pub(crate) fn add_transfer_encoding(&mut self, value: &[u8]) -> Result<(), RequestError> {
        if self.is_chunked {
            return Err(RequestError::Malformed("more than one Transfer-Encoding"));
        }
        if !value.eq_ignore_ascii_case(b"chunked") {
            return Err(RequestError::NotImplemented("unsupported Transfer-Encoding"));
        }
        self.is_chunked = true;
        self.check()
    }

    fn check(&self) -> Result<(), RequestError> {
        if self.is_chunked && self.bytes.is_some() {
            return Err(RequestError::Malformed("both Content-Length and Transfer-Encoding"));
        }
        Ok(())
    }
}

/// Returns `true` if a line ends with a bare LF, which some parsers accept as a line end and others do not (request
/// smuggling).
pub(crate) fn has_bare_lf(head: &[u8]) -> bool {
    let Some((first, rest)) = head.split_first() else { return false };
    // Without an early exit, the compiler vectorizes the loop.
    let pairs = head.iter().zip(rest);
    pairs.fold(*first == b'\n', |found, (before, byte)| found | (*byte == b'\n') & (*before != b'\r'))
}

/// Writes the line of a field. Its name and value must be valid.
#[inline]
pub fn write_field(name: &str, value: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b": ");
    out.extend_from_slice(value);
    out.extend_from_slice(b"\r\n");
}
