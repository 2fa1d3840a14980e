//! Insecure registries: those that may have any certificate, or use plain HTTP.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use http_client::split_port;
use ipnet::IpNet;

/// An entry of the list of insecure registries.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum InsecureRegistry {
    /// `HOST:PORT`, or `HOST` for all its ports; in lower case.
    #[display("{_0}")]
    Host(String),
    /// The registries with an address in a network.
    #[display("{_0}")]
    Network(IpNet),
}

/// An error of parsing an insecure registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected HOST, HOST:PORT or a network such as 10.0.0.0/8")]
pub struct ParseError;

/// Whether a registry is in the list of insecure registries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Listing {
    NotListed,
    Listed,
    /// Its name has these addresses in listed networks. Only they may be contacted: a second DNS query could return
    /// others.
    ListedAt(Vec<SocketAddr>),
}

impl Listing {
    /// Looks `host[:port]` up in the list. Its name is resolved only if the list has networks.
    pub(crate) async fn of(registry: &str, list: &[InsecureRegistry]) -> Self {
        if list.iter().any(|entry| entry.matches(registry)) {
            return Self::Listed;
        }
        if !list.iter().any(|entry| matches!(entry, InsecureRegistry::Network(_))) {
            return Self::NotListed;
        }
        // Behind a proxy, names may not resolve here.
        let resolved = tokio::net::lookup_host((split_port(registry).0, 0)).await.into_iter().flatten();
        let is_listed = |address: &SocketAddr| list.iter().any(|entry| entry.contains(address.ip()));
        let addresses: Vec<SocketAddr> = resolved.filter(is_listed).collect();
        if addresses.is_empty() { Self::NotListed } else { Self::ListedAt(addresses) }
    }
}

impl InsecureRegistry {
    fn matches(&self, registry: &str) -> bool {
        let (host, port) = split_port(registry);
        match self {
            Self::Host(listed) => {
                let (listed_host, listed_port) = split_port(listed);
                listed_host.eq_ignore_ascii_case(host) && (listed_port.is_none() || listed_port == port)
            }
            Self::Network(_) => host.parse().is_ok_and(|address| self.contains(address)),
        }
    }

    fn contains(&self, address: IpAddr) -> bool {
        matches!(self, Self::Network(network) if network.contains(&address.to_canonical()))
    }
}

impl FromStr for InsecureRegistry {
    type Err = ParseError;

    /// As in Docker, a scheme is ignored.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        let text = text.trim().to_ascii_lowercase();
        if let Ok(network) = text.parse::<IpNet>() {
            return Ok(Self::Network(network.trunc()));
        }
        let bare = text.strip_prefix("http://").or(text.strip_prefix("https://")).unwrap_or(&text);
        let bare = bare.trim_end_matches('/');
        let (host, port) = split_port(bare);
        let is_name = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        let is_host = !host.is_empty() && (is_name || host.parse::<IpAddr>().is_ok());
        if is_host && port.is_none_or(|port| port.parse::<u16>().is_ok()) {
            Ok(Self::Host(bare.to_owned()))
        } else {
            Err(ParseError)
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn entries_match_hosts_ports_and_networks() {
        for (entry, inside, outside) in [
            ("registry.lan:5000", "registry.lan:5000", "registry.lan registry.lan:5001"),
            ("http://Registry.lan/", "registry.lan registry.lan:80", "my.registry.lan"),
            ("10.0.0.7", "10.0.0.7 10.0.0.7:80", "10.0.0.70"),
            ("10.1.2.3/8", "10.9.9.9:5000", "11.0.0.1 10.example"),
            ("[fd00::1]:5000", "[fd00::1]:5000", "[fd00::1]"),
            ("fd00::/8", "[fd12::1]:5000", "[fe00::1] 10.0.0.1"),
        ] {
            let entry: InsecureRegistry = entry.parse().unwrap();

            assert!(inside.split(' ').all(|registry| entry.matches(registry)), "{entry}");
            assert!(!outside.split(' ').any(|registry| entry.matches(registry)), "{entry}");
        }
    }

    #[test]
    fn entries_that_could_never_match_are_refused() {
        for text in ["", "10.0.0.0/33", "*.lan", "a:b", "a:70000", "a/path", "ftp://a", "a, b"] {
            assert_eq!(text.parse::<InsecureRegistry>(), Err(ParseError), "{text}");
        }
    }

    #[tokio::test]
    async fn name_is_insecure_only_at_its_addresses_in_listed_networks() {
        let list = |network: &str| [network.parse::<InsecureRegistry>().unwrap()];

        let inside = Listing::of("localhost:5000", &list("127.0.0.0/8")).await;
        let outside = Listing::of("localhost:5000", &list("10.0.0.0/8")).await;

        assert!(matches!(&inside, Listing::ListedAt(found) if found.iter().all(SocketAddr::is_ipv4)));
        assert_eq!(outside, Listing::NotListed);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn entry_parses_as_it_prints(text in "(http://)?[]aFé0-2.:/ \\[]{0,12}") {
            if let Ok(entry) = text.parse::<InsecureRegistry>() {
                prop_assert_eq!(entry.to_string().parse(), Ok(entry));
            }
        }
    }
}
