//! The address of a collector.

use std::fmt;
use std::path::PathBuf;

/// Where a collector listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Address {
    Udp(HostPort),
    Tcp(HostPort),
    Tls(HostPort, TlsFiles),
    /// A socket of either type.
    Unix(PathBuf),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HostPort {
    pub host: String,
    pub port: u16,
}

/// The certificates of a TLS connection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TlsFiles {
    /// Authorities that are trusted beside those of the system.
    pub ca: Option<PathBuf>,
    /// The certificate of the client, and its key.
    pub client: Option<(PathBuf, PathBuf)>,
    pub skips_verification: bool,
}

impl Address {
    /// Parses `SCHEME://HOST[:PORT]` or `SCHEME:///PATH`, with one of the given schemes.
    pub(crate) fn parse(text: &str, schemes: &[&str], default_port: u16) -> Option<Address> {
        let (scheme, rest) = text.split_once("://")?;
        let scheme = scheme.to_ascii_lowercase();
        let host_port = || HostPort::parse(rest.strip_suffix('/').unwrap_or(rest), default_port);
        match schemes.contains(&scheme.as_str()).then_some(scheme.as_str())? {
            "udp" => host_port().map(Address::Udp),
            "tcp" => host_port().map(Address::Tcp),
            "tls" | "tcp+tls" => Some(Address::Tls(host_port()?, TlsFiles::default())),
            _ => rest.starts_with('/').then(|| Address::Unix(rest.into())),
        }
    }
}

impl HostPort {
    fn parse(text: &str, default_port: u16) -> Option<HostPort> {
        let (host, port) = http_client::split_port(text);
        let port = port.map_or(Some(default_port), |port| port.parse().ok()).filter(|port| *port != 0)?;
        let is_host = host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:%".contains(c));
        is_host.then(|| HostPort { host: if host.is_empty() { "127.0.0.1" } else { host }.to_owned(), port })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scheme, HostPort { host, port }) = match self {
            Address::Udp(target) => ("udp", target),
            Address::Tcp(target) => ("tcp", target),
            Address::Tls(target, _) => ("tls", target),
            Address::Unix(path) => return write!(f, "unix://{}", path.display()),
        };
        if host.contains(':') {
            write!(f, "{scheme}://[{host}]:{port}")
        } else {
            write!(f, "{scheme}://{host}:{port}")
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const SCHEMES: &[&str] = &["udp", "tcp", "tls", "unix"];

    #[test]
    fn addresses_are_read_as_people_write_them() {
        for (text, expected) in [
            ("udp://logs.example", Some("udp://logs.example:514")),
            ("TCP://10.0.0.1:601/", Some("tcp://10.0.0.1:601")),
            ("tls://[::1]", Some("tls://[::1]:514")),
            ("tcp://:24224", Some("tcp://127.0.0.1:24224")),
            ("unix:///dev/log", Some("unix:///dev/log")),
            ("unix://dev/log", None),
            ("tcp://host:70000", None),
            ("tcp://host/path", None),
            ("http://host", None),
            ("host:514", None),
        ] {
            assert_eq!(
                Address::parse(text, SCHEMES, 514).map(|address| address.to_string()).as_deref(),
                expected,
                "{text}"
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn printed_addresses_are_read_as_themselves(text in r"(udp|tcp|tls|unix)://[\[\]a:/.019é]{0,8}") {
            let address = Address::parse(&text, SCHEMES, 514);

            let again = address.as_ref().and_then(|address| Address::parse(&address.to_string(), SCHEMES, 1));

            prop_assert_eq!(again, address);
        }
    }
}
