//! The client and the scheme of a request, according to the fields of trusted proxies.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::Fields;
use http1::{ClientInfo, ProxyRole};
use route::{ProxyHeader, TrustedProxies};

const FOR: &str = "X-Forwarded-For";
const PROTO: &str = "X-Forwarded-Proto";
const HOST: &str = "X-Forwarded-Host";
const PORT: &str = "X-Forwarded-Port";
const FORWARDED: &str = "Forwarded";
const REAL_IP: &str = "X-Real-IP";
/// The limit of addresses that are read from a request.
const HOPS_MAX: usize = 16;
/// Stands for a client that a proxy names by something else than an address. The address of the proxy would be wrong:
/// address lists often allow its network.
const UNKNOWN: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// What trusted proxies say about a request.
#[derive(Default)]
struct Origin<'f> {
    /// The addresses from the peer back to the client.
    hops: Vec<IpAddr>,
    proto: Option<&'f [u8]>,
    host: Option<&'f [u8]>,
    port: Option<&'f [u8]>,
}

/// Returns the client of a request that `peer` has sent for `host`, and replaces the fields of proxies by what is
/// trusted.
pub(crate) fn resolve(
    fields: &mut impl Fields,
    peer: ClientInfo,
    host: &[u8],
    trusted: &TrustedProxies,
) -> ClientInfo {
    let header = trusted.contains(peer.client.ip()).then_some(trusted.header);
    let mut origin = Origin { hops: vec![peer.client.ip().to_canonical()], ..Origin::default() };
    match header {
        Some(ProxyHeader::XForwardedFor) => origin.read_x_forwarded(fields, trusted),
        Some(ProxyHeader::Forwarded) => origin.read_forwarded(fields, trusted),
        None => {}
    }
    let role = match origin.proto.map(<[u8]>::to_ascii_lowercase).as_deref() {
        Some(b"https" | b"wss") => ProxyRole::EdgeHttps,
        Some(b"http" | b"ws") => ProxyRole::EdgeHttp,
        Some(_) | None => peer.role,
    };
    let client = ClientInfo { client: (origin.client(), 0).into(), role };
    let written = origin.into_fields(client, host);
    let is_passed_on = |name: &str| {
        header == Some(ProxyHeader::XForwardedFor)
            && !name.contains('_')
            && !written.iter().any(|(own, _)| own.eq_ignore_ascii_case(name))
    };
    fields.retain(|name| !http1::is_proxy_field(name) || is_passed_on(name));
    for (name, value) in written.iter().filter(|(_, value)| !value.is_empty()) {
        fields.append(name, value);
    }
    client
}

impl<'f> Origin<'f> {
    fn client(&self) -> IpAddr {
        self.hops.last().copied().unwrap_or(UNKNOWN)
    }

    /// Adds the node before the known ones. Returns `true` if what that node says is trusted too.
    fn add_hop(&mut self, node: &[u8], trusted: &TrustedProxies) -> bool {
        let address = address(node).filter(|_| self.hops.len() <= HOPS_MAX);
        self.hops.push(address.unwrap_or(UNKNOWN));
        address.is_some_and(|address| trusted.contains(address))
    }

    fn read_x_forwarded(&mut self, fields: &'f impl Fields, trusted: &TrustedProxies) {
        [self.proto, self.host, self.port] =
            [PROTO, HOST, PORT].map(|name| elements_from_end(fields, name).next());
        for node in elements_from_end(fields, FOR) {
            if !self.add_hop(node, trusted) {
                break;
            }
        }
    }

    fn read_forwarded(&mut self, fields: &'f impl Fields, trusted: &TrustedProxies) {
        for element in elements_from_end(fields, FORWARDED) {
            self.proto = parameter(element, b"proto=").or(self.proto);
            self.host = parameter(element, b"host=").or(self.host);
            if !self.add_hop(parameter(element, b"for=").unwrap_or_default(), trusted) {
                break;
            }
        }
    }

    fn into_fields(self, client: ClientInfo, host: &[u8]) -> [(&'static str, Vec<u8>); 6] {
        let host = self.host.filter(|host| http1::is_valid_host(host)).unwrap_or(host);
        let port = self.port.filter(|port| port.iter().all(u8::is_ascii_digit));
        let hops: Vec<String> = self.hops.iter().rev().map(IpAddr::to_string).collect();
        let mut element = Vec::new();
        client.write_element(host, &mut element);
        [
            (REAL_IP, self.client().to_string().into()),
            (FOR, hops.join(", ").into()),
            (PROTO, client.role.scheme().into()),
            (HOST, host.into()),
            (PORT, port.unwrap_or(client.role.port(host)).into()),
            (FORWARDED, element),
        ]
    }
}

/// Returns the elements of a list, the last one first. Proxies append to it, so that its start may be forged.
fn elements_from_end<'f>(fields: &'f impl Fields, name: &'static str) -> impl Iterator<Item = &'f [u8]> {
    let values: Vec<&[u8]> = fields.values(name).collect();
    values.into_iter().rev().flat_map(|value| split_from_end(value, b','))
}

/// Splits at the separators outside of quotes. From the start, a quote of the client could hide what a proxy has added.
fn split_from_end(text: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    let mut is_quoted = false;
    let parts = text.rsplit(move |byte| {
        is_quoted ^= *byte == b'"';
        *byte == separator && !is_quoted
    });
    parts.map(<[u8]>::trim_ascii).filter(|part| !part.is_empty())
}

/// Returns the value of a parameter in an element of `Forwarded`, unless it is ambiguous.
fn parameter<'e>(element: &'e [u8], prefix: &[u8]) -> Option<&'e [u8]> {
    let mut values = split_from_end(element, b';').filter_map(|pair| {
        let (name, value) = pair.split_at_checked(prefix.len())?;
        name.eq_ignore_ascii_case(prefix).then_some(value)
    });
    // No address, scheme or host needs an escape.
    let value = values.next().filter(|_| values.next().is_none() && !element.contains(&b'\\'))?;
    Some(value.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\"")).unwrap_or(value))
}

/// Parses an address, which may have brackets and a port.
fn address(node: &[u8]) -> Option<IpAddr> {
    let node = str::from_utf8(node).ok()?;
    let with_port = node.parse().map(|address: SocketAddr| address.ip());
    Some(with_port.or_else(|_| node.trim_matches(['[', ']']).parse()).ok()?.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the resulting scheme and client, and the head for the backend.
    fn run(header: ProxyHeader, peer: &str, fields: &str) -> (String, String) {
        let trusted = TrustedProxies { header, ..TrustedProxies::parse("10.0.0.0/8").unwrap() };
        let peer =
            ClientInfo { client: SocketAddr::new(peer.parse().unwrap(), 1), role: ProxyRole::EdgeHttp };
        let mut head = format!("GET / HTTP/1.1\n{fields}\n\n").replace('\n', "\r\n").into_bytes();
        let found = resolve(&mut http1::Head::new(&mut head, 0), peer, b"a.test", &trusted);
        (format!("{} {}", found.role.scheme(), found.client.ip()), String::from_utf8(head).unwrap())
    }

    #[test]
    fn client_is_the_last_address_that_is_not_trusted() {
        for (fields, expected) in [
            ("X-Forwarded-For: 192.0.2.7\nX-Forwarded-Proto: HTTPS", "https 192.0.2.7"),
            ("X-Forwarded-For: 10.6.6.6, 192.0.2.7:55, 10.0.0.2", "http 192.0.2.7"),
            ("X-Forwarded-For: 10.6.6.6\nX-Forwarded-For: \", 2001:db8::1", "http 2001:db8::1"),
            ("X-Forwarded-For: 10.0.0.3, 10.0.0.2", "http 10.0.0.3"),
            ("X-Forwarded-For: 10.6.6.6, unknown", "http 0.0.0.0"),
            (&format!("X-Forwarded-For: {}", "10.0.0.2,".repeat(HOPS_MAX + 1)), "http 0.0.0.0"),
            ("Forwarded: for=192.0.2.7;proto=https\nX-Real-IP: 192.0.2.7", "http 10.0.0.1"),
        ] {
            assert_eq!(run(ProxyHeader::XForwardedFor, "::ffff:10.0.0.1", fields).0, expected, "{fields}");
        }
    }

    #[test]
    fn forwarded_is_read_from_its_end() {
        for (fields, expected) in [
            ("Forwarded: For=\"[2001:db8::1]\";proto=https, for=10.0.0.2;proto=http", "https 2001:db8::1"),
            ("Forwarded: for=10.6.6.6;proto=https;a=\", for=192.0.2.7", "http 192.0.2.7"),
            ("Forwarded: for=192.0.2.7;host=\"a,for=10.6.6.6;\"", "http 192.0.2.7"),
            ("Forwarded: for=192.0.2.7;host=a;for=10.6.6.6", "http 0.0.0.0"),
            ("X-Forwarded-For: 192.0.2.7\nX-Forwarded-Proto: https", "http 10.0.0.1"),
        ] {
            assert_eq!(run(ProxyHeader::Forwarded, "10.0.0.1", fields).0, expected, "{fields}");
        }
    }

    #[test]
    fn backend_gets_only_what_is_believed() {
        let fields = "X-Forwarded-For: forged, 192.0.2.7\nX_Forwarded_For: forged\nForwarded: forged\n\
                      X-Real-IP: forged\nX-Forwarded-Host: b.test:8443\nX-Forwarded-Server: b.test";

        let [trusted, other] =
            ["10.0.0.1", "192.0.2.9"].map(|peer| run(ProxyHeader::XForwardedFor, peer, fields).1);

        for field in ["For: 192.0.2.7, 10.0.0.1\r", "IP: 192.0.2.7\r", "Port: 8443\r", "Server: b.test\r"] {
            assert!(trusted.contains(field) && !trusted.contains("forged"), "{trusted}");
        }
        assert!(["forged", "b.test", "192.0.2.7"].iter().all(|text| !other.contains(text)), "{other}");
    }
}
