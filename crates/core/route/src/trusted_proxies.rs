//! The load balancers in front of the nodes.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::AddressRange;

/// Each request is compared with all of them. The largest CDNs have a few hundred.
const RANGES_MAX: usize = 1000;

/// The peers that are trusted when they name the client of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustedProxies {
    pub ranges: Vec<AddressRange>,
    pub header: ProxyHeader,
}

/// The header that the proxies maintain. Only one is read, since they pass the other one on from clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProxyHeader {
    #[default]
    XForwardedFor,
    Forwarded,
}

impl TrustedProxies {
    /// Parses a list of addresses and ranges.
    pub fn parse(text: &str) -> Option<Self> {
        let ranges = AddressRange::parse_list(text).ok().filter(|ranges| ranges.len() <= RANGES_MAX)?;
        Some(Self { ranges, header: ProxyHeader::default() })
    }

    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.ranges.iter().any(|range| range.contains(address.to_canonical()))
    }
}

impl ProxyHeader {
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "x-forwarded-for" => Some(Self::XForwardedFor),
            "forwarded" => Some(Self::Forwarded),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_ranges_is_limited() {
        let parse = |count| TrustedProxies::parse(&vec!["10.0.0.0/8"; count].join(","));

        assert!(parse(RANGES_MAX).is_some() && parse(RANGES_MAX + 1).is_none());
    }
}
