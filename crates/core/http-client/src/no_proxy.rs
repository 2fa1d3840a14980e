//! The list of hosts that are reached without a proxy, `NO_PROXY`.
//!
//! The parser of reqwest is not used: it knows no ports, and gives `.example.com` another meaning than Go.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::host::split_port;

/// The hosts that are reached without a proxy.
#[derive(Debug, Clone, Default, PartialEq, Eq, derive_more::Display)]
#[display("{text}")]
pub struct NoProxy {
    text: String,
    rules: Vec<Rule>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Rule {
    hosts: Hosts,
    /// `None` stands for all ports.
    port: Option<u16>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Hosts {
    All,
    Network(IpNet),
    /// A name, and the names below it.
    Domain(String),
    /// Only the names below a name.
    Subdomains(String),
}

impl NoProxy {
    /// Parses a list that is separated by commas or spaces. As in Go, invalid entries match nothing.
    pub fn parse(text: &str) -> Self {
        let lowercase = text.to_ascii_lowercase();
        let entries = lowercase.split(|letter: char| letter == ',' || letter.is_whitespace());
        Self { text: text.to_owned(), rules: entries.filter_map(Rule::parse).collect() }
    }

    /// Returns `true` if the list has a host, which is in lower case. Names are not resolved.
    pub(crate) fn contains(&self, host: &str, port: u16) -> bool {
        self.rules.iter().any(|rule| rule.port.is_none_or(|only| only == port) && rule.hosts.contains(host))
    }
}

impl Rule {
    fn parse(entry: &str) -> Option<Self> {
        if let Ok(network) = entry.parse() {
            return Some(Self { hosts: Hosts::Network(network), port: None });
        }
        let (host, port) = split_port(entry);
        let port = port.map(str::parse).transpose().ok()?;
        let hosts = match (host, host.parse::<IpAddr>()) {
            ("", _) => return None,
            ("*", _) => Hosts::All,
            (_, Ok(address)) => Hosts::Network(address.into()),
            (name, Err(_)) => match name.strip_prefix("*.").or(name.strip_prefix('.')) {
                Some(domain) => Hosts::Subdomains(domain.to_owned()),
                None => Hosts::Domain(name.to_owned()),
            },
        };
        Some(Self { hosts, port })
    }
}

impl Hosts {
    fn contains(&self, host: &str) -> bool {
        let is_below = |domain: &str| host.strip_suffix(domain).is_some_and(|rest| rest.ends_with('.'));
        match (self, host.parse::<IpAddr>()) {
            (Self::All, _) => true,
            (Self::Network(network), Ok(address)) => network.contains(&address.to_canonical()),
            (Self::Domain(domain), Err(_)) => host == domain || is_below(domain),
            (Self::Subdomains(domain), Err(_)) => is_below(domain),
            (Self::Network(_), Err(_)) | (Self::Domain(_) | Self::Subdomains(_), Ok(_)) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn entries_match_as_in_go() {
        for (list, inside, outside) in [
            ("*", "a.example:1 10.0.0.1:1", ""),
            ("example.com", "example.com:1 a.b.example.com:2", "myexample.com:1 example.com.org:1"),
            (".example.com", "a.example.com:1", "example.com:1"),
            ("*.Example.COM", "a.example.com:1", "example.com:1"),
            ("registry.lan:5000", "registry.lan:5000", "registry.lan:443"),
            ("10.0.0.0/8 , fd00::/8", "10.9.9.9:1 [fd00::1]:1", "11.0.0.1:1 ten.example:1"),
            ("10.0.0.1,10.0.0.2:80", "10.0.0.1:7 10.0.0.2:80", "10.0.0.2:81 10.0.0.11:7"),
            ("fd00::1,[fd00::2]:80", "[fd00::1]:7 [fd00::2]:80", "[fd00::2]:81"),
            ("0.1", "", "10.0.0.1:1"),
            (",,:80, a:b ,10.0.0.0/99", "", "a:80 10.0.0.0:80"),
        ] {
            let contains = |address: &str| {
                let (host, port) = split_port(address);
                NoProxy::parse(list).contains(host, port.unwrap().parse().unwrap())
            };

            assert!(inside.split_whitespace().all(contains), "{list} with {inside}");
            assert!(!outside.split_whitespace().any(contains), "{list} with {outside}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn listed_name_matches_whatever_the_other_entries_are(
            before in "[]a-cé0-9.:*/, \\[]{0,20}",
            name in "[a-z]{1,8}(\\.[a-z]{1,8}){0,2}",
            port: u16,
        ) {
            let list = NoProxy::parse(&format!("{before},{name}"));

            prop_assert!(list.contains(&name, port));
            prop_assert!(list.contains(&["sub.", &name].concat(), port));
            prop_assert!(!NoProxy::parse(&name).contains(&["x", &name].concat(), port));
        }
    }
}
