//! Ranges of client addresses.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::{Reason, values};

const RANGES_MAX: usize = 1000;

/// An address, or a network in CIDR notation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct AddressRange(IpNet);

impl AddressRange {
    /// Parses one or more ranges separated by commas or spaces.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, Reason> {
        values::bounded_list(values::words(text), RANGES_MAX, str::parse)
    }

    /// Returns the numbers of different addresses of IPv4 and of IPv6 in some ranges, at most `u128::MAX`.
    pub fn count(ranges: &[Self]) -> [u128; 2] {
        let mut networks: Vec<IpNet> = ranges.iter().map(|it| it.0).collect();
        networks.sort_by_key(|it| (it.addr(), it.prefix_len()));
        networks.dedup_by(|next, kept| kept.contains(&next.addr()));
        let mut counts = [0_u128; 2];
        for network in networks {
            let size = 2_u128.saturating_pow(u32::from(network.max_prefix_len() - network.prefix_len()));
            let count = &mut counts[usize::from(network.addr().is_ipv6())];
            *count = count.saturating_add(size);
        }
        counts
    }

    /// Returns `true` if they have all addresses of IPv4 or of IPv6.
    pub fn covers_address_family(ranges: &[Self]) -> bool {
        let [v4, v6] = Self::count(ranges);
        v4 > u128::from(u32::MAX) || v6 == u128::MAX
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }
}

impl FromStr for AddressRange {
    type Err = Reason;

    fn from_str(text: &str) -> Result<Self, Reason> {
        // The standard library refuses leading zeros, which some programs read as octal. An IPv4-mapped range would
        // contain no client.
        let address = text.split('/').next().and_then(|address| address.parse::<IpAddr>().ok());
        let address = address.filter(|address| *address == address.to_canonical());
        let network = address
            .and_then(|address| if text.contains('/') { text.parse().ok() } else { Some(address.into()) });
        network.map(|network: IpNet| Self(network.trunc())).ok_or_else(|| {
            values::expected(text, "an address or a range such as 192.0.2.0/24 or 2001:db8::/32")
        })
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl TryFrom<String> for AddressRange {
    type Error = Reason;

    fn try_from(text: String) -> Result<Self, Reason> {
        text.parse()
    }
}

impl From<AddressRange> for String {
    fn from(range: AddressRange) -> Self {
        range.to_string()
    }
}
