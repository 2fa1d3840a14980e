//! The IPAM flags of `network create`, grouped by subnet.

use std::net::IpAddr;

use anyhow::{Result, anyhow, bail};
use engine_json::{Labels, NetworkIpamConfig};

/// The IPAM flags, each list in the order given.
pub(super) struct IpamFlags<'a> {
    pub subnets: &'a [String],
    pub ranges: &'a [String],
    pub gateways: &'a [String],
    pub auxiliary: &'a Labels,
}

/// Returns one IPAM configuration per subnet, with the range, the gateway and the auxiliary addresses inside it.
pub(super) fn ipam_configs(flags: &IpamFlags<'_>) -> Result<Vec<NetworkIpamConfig>> {
    let IpamFlags { subnets, ranges, gateways, auxiliary } = flags;
    if subnets.len() < ranges.len() || subnets.len() < gateways.len() {
        bail!("every ip-range or gateway must have a corresponding subnet");
    }
    let mut pools: Vec<NetworkIpamConfig> = Vec::new();
    for subnet in *subnets {
        let block = Subnet::parse(subnet)?;
        for other in &pools {
            let other = Subnet::parse(&other.subnet)?;
            if block.contains(other.address) || other.contains(block.address) {
                bail!("multiple overlapping subnet configuration is not supported");
            }
        }
        pools.push(NetworkIpamConfig { subnet: subnet.clone(), ..NetworkIpamConfig::default() });
    }
    for range in *ranges {
        let pool = pool_containing(&mut pools, Subnet::parse(range)?.address)?
            .ok_or_else(|| anyhow!("no matching subnet for range {range}"))?;
        if !pool.ip_range.is_empty() {
            let (first, subnet) = (&pool.ip_range, &pool.subnet);
            bail!("cannot configure multiple ranges ({range}, {first}) on the same subnet ({subnet})");
        }
        pool.ip_range.clone_from(range);
    }
    for gateway in *gateways {
        let pool = pool_containing(&mut pools, address(gateway)?)?
            .ok_or_else(|| anyhow!("no matching subnet for gateway {gateway}"))?;
        if !pool.gateway.is_empty() {
            let (first, subnet) = (&pool.gateway, &pool.subnet);
            bail!("cannot configure multiple gateways ({gateway}, {first}) for the same subnet ({subnet})");
        }
        pool.gateway.clone_from(gateway);
    }
    for (name, text) in *auxiliary {
        let pool = pool_containing(&mut pools, address(text)?)?
            .ok_or_else(|| anyhow!("no matching subnet for aux-address {text}"))?;
        pool.auxiliary_addresses.insert(name.clone(), text.clone());
    }
    Ok(pools)
}

/// Returns the pool whose subnet contains an address.
fn pool_containing(
    pools: &mut [NetworkIpamConfig],
    address: IpAddr,
) -> Result<Option<&mut NetworkIpamConfig>> {
    for pool in pools {
        if Subnet::parse(&pool.subnet)?.contains(address) {
            return Ok(Some(pool));
        }
    }
    Ok(None)
}

fn address(text: &str) -> Result<IpAddr> {
    text.parse().map_err(|_| anyhow!("invalid address: {text}"))
}

/// An IPv4 or IPv6 subnet.
struct Subnet {
    address: IpAddr,
    prefix: u32,
}

impl Subnet {
    fn parse(text: &str) -> Result<Self> {
        let refuse = || anyhow!("invalid CIDR address: {text}");
        let (start, prefix) = text.split_once('/').ok_or_else(refuse)?;
        let address: IpAddr = start.parse().map_err(|_| refuse())?;
        let prefix =
            prefix.parse().ok().filter(|prefix| *prefix <= address_bits(address).1).ok_or_else(refuse)?;
        Ok(Self { address, prefix })
    }

    fn contains(&self, other: IpAddr) -> bool {
        let ((own_bits, width), (other_bits, other_width)) =
            (address_bits(self.address), address_bits(other));
        let network_bits = |address: u128| address.checked_shr(width - self.prefix).unwrap_or(0);
        width == other_width && network_bits(own_bits) == network_bits(other_bits)
    }
}

/// Returns an address as an integer, and its width in bits.
fn address_bits(address: IpAddr) -> (u128, u32) {
    match address {
        IpAddr::V4(address) => (address.to_bits().into(), 32),
        IpAddr::V6(address) => (address.to_bits(), 128),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses flags in a notation such as `s=10.0.0.0/24 r=… g=… a=NAME:ADDRESS`.
    fn read(words: &str) -> Result<String, String> {
        let all = |key: &str| {
            let values = words.split_whitespace().filter_map(|word| word.strip_prefix(key));
            values.map(str::to_owned).collect::<Vec<String>>()
        };
        let auxiliary_texts = all("a=");
        let auxiliary_pairs = auxiliary_texts.iter().map(|text| text.split_once(':').unwrap());
        let auxiliary =
            auxiliary_pairs.map(|(name, address)| (name.to_owned(), address.to_owned())).collect();
        let (subnets, ranges, gateways) = (all("s="), all("r="), all("g="));
        let flags =
            IpamFlags { subnets: &subnets, ranges: &ranges, gateways: &gateways, auxiliary: &auxiliary };
        let pools = ipam_configs(&flags).map_err(|error| error.to_string())?;
        let to_text = |pool: &NetworkIpamConfig| {
            let names: Vec<&str> = pool.auxiliary_addresses.keys().map(String::as_str).collect();
            [pool.subnet.as_str(), &pool.ip_range, &pool.gateway, &names.join("+")]
                .join(" ")
                .trim()
                .to_owned()
        };
        Ok(pools.iter().map(to_text).collect::<Vec<_>>().join(" | "))
    }

    #[test]
    fn ipam_flags_are_grouped_by_subnet() {
        for (flags, expected) in [
            ("", ""),
            ("s=10.9.0.0/24", "10.9.0.0/24"),
            (
                "s=10.9.0.0/24 s=fd00::/64 g=fd00::1 g=10.9.0.1 r=10.9.0.128/25 a=x:10.9.0.7",
                "10.9.0.0/24 10.9.0.128/25 10.9.0.1 x | fd00::/64  fd00::1",
            ),
        ] {
            assert_eq!(read(flags).as_deref(), Ok(expected), "{flags}");
        }
    }

    #[test]
    fn invalid_or_unmatched_ipam_flags_are_refused() {
        for (flags, expected) in [
            ("g=10.9.0.1", "every ip-range or gateway must have a corresponding subnet"),
            ("s=10.9.0.0/24 s=10.9.0.0/16", "multiple overlapping subnet configuration is not supported"),
            ("s=10.9.0.0/24 r=10.8.0.0/25", "no matching subnet for range 10.8.0.0/25"),
            ("s=10.9.0.0/24 g=10.8.0.1", "no matching subnet for gateway 10.8.0.1"),
            ("s=10.9.0.0/24 a=x:10.8.0.1", "no matching subnet for aux-address 10.8.0.1"),
            (
                "s=10.9.0.0/24 s=10.8.0.0/24 g=10.9.0.1 g=10.9.0.2",
                "cannot configure multiple gateways (10.9.0.2, 10.9.0.1) for the same subnet (10.9.0.0/24)",
            ),
            (
                "s=10.9.0.0/24 s=10.8.0.0/24 r=10.9.0.0/25 r=10.9.0.128/25",
                "cannot configure multiple ranges (10.9.0.128/25, 10.9.0.0/25) on the same subnet (10.9.0.0/24)",
            ),
            ("s=10.9.0.0", "invalid CIDR address: 10.9.0.0"),
            ("s=10.9.0.0/33", "invalid CIDR address: 10.9.0.0/33"),
            ("s=10.9.0.0/24 g=x", "invalid address: x"),
        ] {
            assert_eq!(read(flags).unwrap_err(), expected, "{flags}");
        }
    }
}
