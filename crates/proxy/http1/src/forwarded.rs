//! The fields that tell a backend about the client: `Forwarded` (RFC 7239) and its predecessors `X-Forwarded-*`.

use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use httparse::Header;

use crate::fields::{HeaderKind, HeaderKinds, write_field};

/// The client on whose behalf a request is forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientInfo {
    /// The remote address of the client's connection.
    pub client: SocketAddr,
    pub role: ProxyRole,
}

/// The place of the proxy between client and backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProxyRole {
    /// Other proxies may come before it, so that their fields are kept.
    Intermediate,
    /// It is the first proxy of a client without TLS. Fields of proxies are forged, and are removed.
    EdgeHttp,
    /// The same with TLS.
    EdgeHttps,
    /// The edge for a client whose TLS has ended at a load balancer, according to the PROXY protocol.
    EdgeOffloadedHttps,
    /// The peer is a trusted proxy. Fields of proxies stay as they are, for the caller to interpret and replace.
    BehindProxy,
}

impl ProxyRole {
    pub fn is_edge(self) -> bool {
        self == ProxyRole::EdgeHttp || self.is_https()
    }

    /// Returns `true` if the client uses TLS, wherever that ends.
    pub fn is_https(self) -> bool {
        matches!(self, ProxyRole::EdgeHttps | ProxyRole::EdgeOffloadedHttps)
    }

    /// Returns the port to which the client has connected, according to the valid host of its request.
    pub fn port(self, host: &[u8]) -> &[u8] {
        let digits = host.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
        match host.split_at(host.len() - digits) {
            ([.., b':'], port @ [_, ..]) => port,
            _ if self.is_https() => b"443",
            _ => b"80",
        }
    }

    /// Returns the scheme of the client's connection.
    pub fn scheme(self) -> &'static str {
        if self.is_https() { "https" } else { "http" }
    }
}

/// Returns `true` for the fields by which proxies describe a client. CGI and WSGI make no difference between `-` and `_`.
pub fn is_proxy_field(name: &str) -> bool {
    let starts_with = |prefix: &str| {
        let canonical = name.bytes().map(|byte| if byte == b'_' { b'-' } else { byte.to_ascii_lowercase() });
        canonical.take(prefix.len()).eq(prefix.bytes())
    };
    starts_with("x-forwarded-") || name.len() == 9 && (starts_with("x-real-ip") || starts_with("forwarded"))
}

/// Writes `Forwarded` and `X-Forwarded-*`.
///
/// An intermediate proxy appends the client's address to the lists of earlier ones. An existing protocol and host are kept: the
/// first proxy knows them, and a client that forges them could as well forge `Host`.
pub(crate) fn write_forwarded(
    caller: &ClientInfo,
    host: &[u8],
    headers: &[Header<'_>],
    kinds: &HeaderKinds,
    out: &mut Vec<u8>,
) {
    if caller.role == ProxyRole::BehindProxy {
        return;
    }
    let headers = if caller.role.is_edge() { &[] } else { headers };
    let forwarded_values = |wanted| kinds.forwarded(headers, wanted);
    if caller.role.is_edge() {
        write_field("X-Forwarded-Port", caller.role.port(host), out);
        out.extend_from_slice(b"X-Real-IP: ");
        caller.write_address(out);
        out.extend_from_slice(b"\r\n");
    }
    begin_list(b"X-Forwarded-For: ", forwarded_values(HeaderKind::ForwardedFor), out);
    caller.write_address(out);
    out.extend_from_slice(b"\r\n");
    if forwarded_values(HeaderKind::ForwardedProto).next().is_none() {
        write_field("X-Forwarded-Proto", caller.role.scheme().as_bytes(), out);
    }
    if !host.is_empty() && forwarded_values(HeaderKind::ForwardedHost).next().is_none() {
        write_field("X-Forwarded-Host", host, out);
    }
    begin_list(b"Forwarded: ", forwarded_values(HeaderKind::Forwarded), out);
    caller.write_element(host, out);
    out.extend_from_slice(b"\r\n");
}

impl ClientInfo {
    /// Writes the client's address in the form of `X-Forwarded-For`.
    pub fn write_address(&self, out: &mut Vec<u8>) {
        match self.client.ip().to_canonical() {
            IpAddr::V4(address) => write_ipv4(address, out),
            // Writing to memory cannot fail.
            IpAddr::V6(address) => drop(write!(Text(out), "{address}")),
        }
    }

    /// Writes an element of `Forwarded`.
    pub fn write_element(&self, host: &[u8], out: &mut Vec<u8>) {
        match self.client.ip().to_canonical() {
            IpAddr::V4(address) => {
                out.extend_from_slice(b"for=");
                write_ipv4(address, out);
                out.push(b';');
            }
            IpAddr::V6(address) => drop(write!(Text(out), "for=\"[{address}]\";")),
        }
        if !host.is_empty() {
            // Quoted, as a token may not contain the colon of a port. A valid host has neither quotes nor
            // backslashes.
            out.extend_from_slice(b"host=\"");
            out.extend_from_slice(host);
            out.extend_from_slice(b"\";");
        }
        out.extend_from_slice(b"proto=");
        out.extend_from_slice(self.role.scheme().as_bytes());
    }
}

/// Writes an IPv4 address. `Display` is slower, which shows in profiles.
fn write_ipv4(address: Ipv4Addr, out: &mut Vec<u8>) {
    for (index, number) in address.octets().into_iter().enumerate() {
        if index > 0 {
            out.push(b'.');
        }
        if number >= 100 {
            out.push(b'0' + number / 100);
        }
        if number >= 10 {
            out.push(b'0' + number / 10 % 10);
        }
        out.push(b'0' + number % 10);
    }
}

/// Writes the name of a list and its existing elements, ready for another one.
fn begin_list<'v>(name: &[u8], previous_values: impl Iterator<Item = &'v [u8]>, out: &mut Vec<u8>) {
    out.extend_from_slice(name);
    for value in previous_values.filter(|value| !value.is_empty()) {
        out.extend_from_slice(value);
        out.extend_from_slice(b", ");
    }
}

struct Text<'o>(&'o mut Vec<u8>);

impl Write for Text<'_> {
    fn write_str(&mut self, text: &str) -> std::fmt::Result {
        self.0.extend_from_slice(text.as_bytes());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv4_addresses_are_written_in_dotted_decimal() {
        for address in ["0.0.0.0", "1.20.255.100", "9.10.99.199", "105.50.5.0"] {
            let mut out = Vec::new();
            write_ipv4(address.parse().unwrap(), &mut out);
            assert_eq!(String::from_utf8(out).unwrap(), address);
        }
    }
}
