//! Parses both versions of the header.

use std::net::{IpAddr, SocketAddr};

use super::{SIGNATURE, TCP_OVER_IPV4, TCP_OVER_IPV6, VERSION_AND_COMMAND};

const TEXT_SIGNATURE: &[u8] = b"PROXY ";
/// The limit of the specification.
const TEXT_BYTES_MAX: usize = 107;
/// Enough for the extensions (TLVs) of cloud load balancers.
const BINARY_BYTES_MAX: usize = 4096;
/// Version 2 and the command LOCAL: a connection of the proxy itself.
const VERSION_AND_LOCAL: u8 = 0x20;
/// The type of the extension `PP2_TYPE_SSL`, and the flag `PP2_CLIENT_SSL` in its first byte.
const SSL_EXTENSION: u8 = 0x20;
const CLIENT_SSL: u8 = 0x01;

/// The meaning of the first bytes of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parsed {
    /// A header. That of a health check names no client.
    Header {
        size_bytes: usize,
        client: Option<SocketAddr>,
        /// The client has connected to the proxy with TLS.
        has_tls: bool,
    },
    /// They belong to another protocol.
    Absent,
    Incomplete,
    Invalid,
}

/// Parses the first bytes of a connection.
pub fn parse(bytes: &[u8]) -> Parsed {
    if let Some(rest) = bytes.strip_prefix(SIGNATURE) {
        parse_binary(rest).unwrap_or(Parsed::Invalid)
    } else if bytes.starts_with(TEXT_SIGNATURE) {
        parse_text(bytes).unwrap_or(Parsed::Invalid)
    } else if SIGNATURE.starts_with(bytes) || TEXT_SIGNATURE.starts_with(bytes) {
        Parsed::Incomplete
    } else {
        Parsed::Absent
    }
}

fn parse_text(bytes: &[u8]) -> Option<Parsed> {
    let Some(end) = bytes.iter().take(TEXT_BYTES_MAX).position(|byte| *byte == b'\n') else {
        return (bytes.len() < TEXT_BYTES_MAX).then_some(Parsed::Incomplete);
    };
    let words: Vec<&str> = str::from_utf8(&bytes[..end]).ok()?.strip_suffix('\r')?.split(' ').collect();
    let client = match words[..] {
        [_, "UNKNOWN", ..] => None,
        [_, "TCP4" | "TCP6", address, _, port, _] => {
            Some(SocketAddr::new(address.parse().ok()?, port.parse().ok()?))
        }
        _ => return None,
    };
    Some(Parsed::Header { size_bytes: end + 1, client, has_tls: false })
}

fn parse_binary(bytes: &[u8]) -> Option<Parsed> {
    let Some((&[command, family, high, low], rest)) = bytes.split_first_chunk() else {
        return Some(Parsed::Incomplete);
    };
    let length = usize::from(u16::from_be_bytes([high, low]));
    let size_bytes = Some(SIGNATURE.len() + 4 + length).filter(|size| *size <= BINARY_BYTES_MAX)?;
    let Some(addresses) = rest.get(..length) else { return Some(Parsed::Incomplete) };
    let (client, extensions) = match (command, family) {
        (VERSION_AND_COMMAND, TCP_OVER_IPV4) => Some(source::<4>(addresses)?),
        (VERSION_AND_COMMAND, TCP_OVER_IPV6) => Some(source::<16>(addresses)?),
        (VERSION_AND_COMMAND, 0) | (VERSION_AND_LOCAL, _) => None,
        _ => return None,
    }
    .unzip();
    Some(Parsed::Header { size_bytes, client, has_tls: extensions.is_some_and(states_tls) })
}

fn states_tls(mut extensions: &[u8]) -> bool {
    while let Some((&[kind, high, low], rest)) = extensions.split_first_chunk() {
        let Some((value, rest)) = rest.split_at_checked(u16::from_be_bytes([high, low]).into()) else {
            break;
        };
        if kind == SSL_EXTENSION {
            return value.first().is_some_and(|flags| flags & CLIENT_SSL != 0);
        }
        extensions = rest;
    }
    false
}

/// Returns the first of two addresses of `N` bytes, with the first of the two ports that follow them, and the extensions.
fn source<const N: usize>(bytes: &[u8]) -> Option<(SocketAddr, &[u8])>
where
    IpAddr: From<[u8; N]>,
{
    let (&[high, low, _, _], extensions) = bytes.get(2 * N..)?.split_first_chunk()?;
    let address = IpAddr::from(*bytes.first_chunk::<N>()?);
    Some((SocketAddr::new(address, u16::from_be_bytes([high, low])), extensions))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forwarded::proxy_protocol::{ProxyVersion, header};

    #[test]
    fn header_is_read_once_it_is_complete() {
        for version in [ProxyVersion::V1, ProxyVersion::V2] {
            for [client, local] in [["192.0.2.7:5", "10.0.0.1:80"], ["[fd00::1]:5", "[fd00::2]:80"]] {
                let header = header(version, client.parse().unwrap(), local.parse().unwrap());

                let parsed = parse(&[&header, b"GET /\r\n".as_slice()].concat());

                assert_eq!(
                    parsed,
                    Parsed::Header { size_bytes: header.len(), client: client.parse().ok(), has_tls: false }
                );
                assert!((0..header.len()).all(|end| parse(&header[..end]) == Parsed::Incomplete));
            }
        }
    }

    #[test]
    fn other_protocols_pass_and_invalid_or_long_headers_do_not() {
        let binary = |rest: &[u8]| [SIGNATURE, rest].concat();
        for (bytes, expected) in [
            (b"PROPFIND".to_vec(), Parsed::Absent),
            (b"\x16\x03".to_vec(), Parsed::Absent),
            (b"PROXY UNKNOWN\r\n".to_vec(), Parsed::Header { size_bytes: 15, client: None, has_tls: false }),
            (
                binary(b"\x20\0\0\x03\x04\0\0GET"),
                Parsed::Header { size_bytes: 19, client: None, has_tls: false },
            ),
            (b"PROXY / HTTP/1.1\r\n".to_vec(), Parsed::Invalid),
            (b"PROXY ".repeat(18), Parsed::Invalid),
            (binary(b"\x21\x11\0\x01a"), Parsed::Invalid),
            (binary(b"\x21\x11\x10\0"), Parsed::Invalid),
        ] {
            assert_eq!(parse(&bytes), expected, "{}", bytes.escape_ascii());
        }
    }
}
