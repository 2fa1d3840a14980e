//! The choice of a network's IPv6 subnet, and its form in the Engine API. Pure.

use std::net::Ipv6Addr;

use engine_json::NetworkIpamConfig;
use network::{Ipv6Net, Ipv6Subnet, Ipv6SubnetPool};

use crate::subnet::OVERLAP_MESSAGE;
use crate::{Error, ErrorKind};

/// The loopback and IPv4-mapped, link-local and multicast addresses.
const UNUSABLE: [Ipv6Net; 3] = [
    Ipv6Net::new_assert(Ipv6Addr::UNSPECIFIED, 64),
    Ipv6Net::new_assert(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0), 10),
    Ipv6Net::new_assert(Ipv6Addr::new(0xff00, 0, 0, 0, 0, 0, 0, 0), 8),
];

/// What decides the IPv6 subnet of a new network.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Ipv6SubnetSources<'a> {
    pub pools: &'a [Ipv6SubnetPool],
    /// The subnets of this host's other networks.
    pub in_use: &'a [Ipv6Net],
    /// Random bytes for a subnet of unique local addresses.
    pub global_id: [u8; 5],
}

pub(crate) fn is_ipv6(config: &NetworkIpamConfig) -> bool {
    config.subnet.contains(':')
}

/// Returns the requested pool with its gateway, or a free subnet without a request.
pub(crate) fn choose(
    requested: Option<NetworkIpamConfig>,
    choice: Ipv6SubnetSources<'_>,
) -> Result<NetworkIpamConfig, Error> {
    let is_free = |subnet: &Ipv6Net| !choice.in_use.iter().any(|other| overlaps(*other, *subnet));
    let config = match requested {
        Some(config) => config,
        None if choice.pools.is_empty() => with_subnet(Ipv6Subnet::unique_local(choice.global_id)),
        None => {
            let free = choice.pools.iter().find_map(|pool| first_free(*pool, choice.in_use));
            let none =
                || Error::invalid("all IPv6 pools of \"default-address-pools\" are in use: give a --subnet");
            with_subnet(free.ok_or_else(none)?)
        }
    };
    let Ipv6Subnet { subnet, gateway, .. } = parse(&config)?;
    if !is_free(&subnet) {
        return Err(Error::new(ErrorKind::Forbidden, OVERLAP_MESSAGE));
    }
    Ok(NetworkIpamConfig { subnet: subnet.to_string(), gateway: gateway.to_string(), ..config })
}

fn with_subnet(subnet: Ipv6Net) -> NetworkIpamConfig {
    NetworkIpamConfig { subnet: subnet.to_string(), ..NetworkIpamConfig::default() }
}

fn overlaps(one: Ipv6Net, other: Ipv6Net) -> bool {
    one.contains(&other) || other.contains(&one)
}

/// Returns the first free subnet of a pool. It skips subnets in use as a whole, as one may contain 2^64 of the pool's.
fn first_free(pool: Ipv6SubnetPool, in_use: &[Ipv6Net]) -> Option<Ipv6Net> {
    let mut start = pool.base.network();
    loop {
        let candidate =
            Ipv6Net::new(start, pool.size).ok().filter(|candidate| pool.base.contains(candidate))?;
        let Some(other) = in_use.iter().find(|other| overlaps(**other, candidate)) else {
            return Some(candidate);
        };
        start = Ipv6Addr::from_bits(other.broadcast().max(candidate.broadcast()).to_bits().checked_add(1)?);
    }
}

/// The reason for which containers cannot have addresses in a subnet.
#[derive(Debug, thiserror::Error)]
pub enum Ipv6SubnetError {
    #[error("expected an IPv6 subnet such as fd00:1::/64")]
    Syntax,
    #[error("its prefix must have at most {} bits", Ipv6Subnet::PREFIX_MAX)]
    TooSmall,
    #[error("{0} is reserved: use a subnet such as fd00:1::/64")]
    Reserved(Ipv6Net),
}

/// Parses a subnet in which containers can have addresses.
pub fn parse_ipv6_subnet(text: &str) -> Result<Ipv6Net, Ipv6SubnetError> {
    let subnet: Ipv6Net = text.trim().parse().map_err(|_| Ipv6SubnetError::Syntax)?;
    if subnet.prefix_len() > Ipv6Subnet::PREFIX_MAX {
        return Err(Ipv6SubnetError::TooSmall);
    }
    match UNUSABLE.iter().find(|unusable| overlaps(**unusable, subnet)) {
        Some(unusable) => Err(Ipv6SubnetError::Reserved(*unusable)),
        None => Ok(subnet),
    }
}

/// Parses an IPv6 pool of the Engine API.
pub(crate) fn parse(config: &NetworkIpamConfig) -> Result<Ipv6Subnet, Error> {
    let NetworkIpamConfig { subnet: text, ip_range, gateway, auxiliary_addresses } = config;
    let refuse = |reason: String| Error::invalid(format!("invalid network config:\n{reason}"));
    let subnet =
        parse_ipv6_subnet(text).map_err(|reason| refuse(format!("invalid subnet {text}: {reason}")))?;
    if subnet != subnet.trunc() {
        return Err(refuse(format!("invalid subnet {text}: it should be {}", subnet.trunc())));
    }
    let address = |label: &str, text: &str| {
        let address =
            text.parse().ok().filter(|address| subnet.contains(address) && *address != subnet.network());
        let address: Option<Ipv6Addr> = address;
        address.ok_or_else(|| {
            refuse(format!("invalid {label} {text}: it is no host address of the subnet {subnet}"))
        })
    };
    let mut parsed = Ipv6Subnet::new(subnet);
    if !ip_range.is_empty() {
        let range = ip_range.parse::<Ipv6Net>().ok().filter(|range| subnet.contains(range));
        let outside = || refuse(format!("invalid ip-range {ip_range}: it is no part of the subnet {subnet}"));
        parsed.range = range.ok_or_else(outside)?.trunc();
    }
    if !gateway.is_empty() {
        parsed.gateway = address("gateway", gateway)?;
    }
    for text in auxiliary_addresses.values() {
        parsed.reserved.push(address("auxiliary address", text)?);
    }
    Ok(parsed)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a request in the notation `s=` subnet, `r=` range, `g=` gateway, `p=` pool of `/64`, `u=` subnet in use.
    fn check(request: &str, expected: &str) {
        let values = |key: &'static str| request.split(' ').filter_map(move |word| word.strip_prefix(key));
        let text = |key| values(key).collect::<String>();
        let config = NetworkIpamConfig {
            subnet: text("s="),
            ip_range: text("r="),
            gateway: text("g="),
            ..NetworkIpamConfig::default()
        };
        let pools: Vec<_> =
            values("p=").map(|base| Ipv6SubnetPool { base: base.parse().unwrap(), size: 64 }).collect();
        let in_use: Vec<_> = values("u=").map(|subnet| subnet.parse().unwrap()).collect();
        let choice = Ipv6SubnetSources { pools: &pools, in_use: &in_use, global_id: [1, 2, 3, 4, 5] };

        let chosen = choose(Some(config).filter(is_ipv6), choice);

        let output = chosen
            .map_or_else(|error| error.to_string(), |config| format!("{} {}", config.subnet, config.gateway));
        assert!(output.contains(expected), "{request}: {output}");
    }

    #[test]
    fn free_subnet_is_unique_local_or_from_the_pools() {
        check("", "fd01:203:405::/64 fd01:203:405::1");
        check("p=fd00::/16 u=fd00::/32 u=fd00:1::100/120", "fd00:1:0:1::/64");
        check("p=fd00::/64 p=fd01::/48 u=fd00::/64", "fd01::/64");
        check("p=fd00::/64 u=fd00::/48", "give a --subnet");
    }

    #[test]
    fn requested_subnet_is_taken_or_refused_with_the_reason() {
        check("s=FD00:0:0::/64 g=fd00::fe r=fd00::100/120", "fd00::/64 fd00::fe");
        check("s=fd00::/64 u=fd00::/48", "Pool overlaps");
        check("s=fd00::7/64", "it should be fd00::/64");
        check("s=fd00::", "such as fd00:1::/64");
        check("s=fd00::/127", "at most 126 bits");
        check("s=fe80::/64", "fe80::/10 is reserved");
        check("s=::/0", "is reserved");
        check("s=fd00::/64 g=fd01::1", "invalid gateway fd01::1");
        check("s=fd00::/64 r=fd00::/48", "invalid ip-range");
    }
}
