//! Settings for the networks of this host.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use anyhow::{Context, bail, ensure};
use network::{Ipv4Net, Ipv6Net, Ipv6Subnet, Ipv6SubnetPool, Settings, SubnetPool};
use serde::Deserialize;

use super::ConfigFile;

/// From what every IPv4 link must support (RFC 791) to the largest IP packet.
const MTU_RANGE: RangeInclusive<u32> = 68..=65_535;
/// The routes of the host with shorter prefixes count as default routes, and are not avoided.
const PREFIX_MIN: u8 = 8;

/// Flags for the networks of this host.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct NetworkArgs {
    /// Address of this host on the default bridge, such as 172.26.0.1/16
    #[arg(long, value_name = "ADDRESS/PREFIX")]
    bip: Option<String>,
    /// Pool for the subnets of bridges, such as base=10.200.0.0/16,size=24
    #[arg(long, value_name = "POOL", value_parser = Pool::from_flag)]
    default_address_pool: Vec<Pool>,
    /// Give containers on the default bridge IPv6 addresses
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    ipv6: Option<bool>,
    /// IPv6 subnet of the default bridge, such as fd00:1::/64 [default: unique local addresses]
    #[arg(long, value_name = "SUBNET")]
    fixed_cidr_v6: Option<String>,
    /// MTU of bridges [default: that of the default route's link]
    #[arg(long)]
    mtu: Option<u32>,
    /// Address at which ports of containers on the default bridge are published [default: 0.0.0.0]
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<String>,
    /// Let containers on the default bridge reach each other [default: true]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    icc: Option<bool>,
    /// Forward packets between all links of this host, even if IP forwarding was disabled before
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    ip_forward_no_drop: Option<bool>,
    /// Also accept VXLAN packets from this address or subnet, such as a NAT gateway between nodes
    #[arg(long, value_name = "ADDRESS[/PREFIX]")]
    data_path_source: Vec<String>,
}

/// Settings for the networks of this host.
#[derive(Debug, Clone, PartialEq)]
pub struct NetworkConfig {
    pub settings: Settings,
}

/// An item of `default-address-pools`. Docker reads its keys in any case, and `docker info` prints them capitalized.
#[derive(Debug, Clone, Deserialize)]
#[serde(expecting = r#"a pool such as {"base": "10.200.0.0/16", "size": 24}"#)]
struct Pool {
    #[serde(alias = "Base")]
    base: String,
    #[serde(alias = "Size")]
    size: u8,
}

enum ParsedPool {
    Ipv4(SubnetPool),
    Ipv6(Ipv6SubnetPool),
}

impl NetworkConfig {
    pub fn read(args: NetworkArgs, file: &mut ConfigFile) -> anyhow::Result<Self> {
        const POOLS: &str = "default-address-pools";
        let pools = file.parse_list(POOLS, args.default_address_pool, |pool| pool.parse())?;
        let (mut address_pools, mut ipv6_pools) = (Vec::new(), Vec::new());
        for pool in pools {
            match pool {
                ParsedPool::Ipv4(pool) => address_pools.push(pool),
                ParsedPool::Ipv6(pool) => ipv6_pools.push(pool),
            }
        }
        let defaults = Settings::default();
        let settings = Settings {
            bip: file.parse("bip", args.bip, |text| parse_bip(&text))?.flatten(),
            address_pools,
            ipv6_pools,
            ipv6: file.value("ipv6", args.ipv6)?.unwrap_or_default(),
            fixed_cidr_v6: file
                .parse("fixed-cidr-v6", args.fixed_cidr_v6, |text| {
                    (!text.is_empty()).then(|| parse_ipv6_net(&text)).transpose()
                })?
                .flatten(),
            mtu: file.parse("mtu", args.mtu, check_mtu)?.flatten(),
            icc: file.value("icc", args.icc)?.unwrap_or(defaults.icc),
            host_ip: file.parse("ip", args.ip, |text| parse_host_ip(&text))?.unwrap_or(defaults.host_ip),
            ip_forward_no_drop: file
                .value("ip-forward-no-drop", args.ip_forward_no_drop)?
                .unwrap_or_default(),
            data_path_sources: file
                .parse_list("data-path-sources", args.data_path_source, |text| parse_source(&text))?,
        };
        if settings.fixed_cidr_v6.is_some() && !settings.ipv6 {
            file.warn("fixed-cidr-v6", "without effect unless \"ipv6\" is true");
        }
        let least = Ipv6Subnet::MTU_MIN;
        let has_room = !settings.ipv6 || settings.mtu.is_none_or(|mtu| mtu >= least);
        ensure!(has_room, "\"ipv6\" needs an \"mtu\" of at least {least}");
        Ok(Self { settings })
    }
}

impl Pool {
    fn from_flag(text: &str) -> Result<Pool, String> {
        let fields: Vec<_> = text.split(',').map(|field| field.trim().split_once('=')).collect();
        let value =
            |key: &str| Some(fields.iter().flatten().find(|(name, _)| name.eq_ignore_ascii_case(key))?.1);
        match (value("base"), value("size").and_then(|size| size.parse().ok()), fields.len()) {
            (Some(base), Some(size), 2) => Ok(Pool { base: base.to_owned(), size }),
            _ => Err("expected a pool such as base=10.200.0.0/16,size=24".to_owned()),
        }
    }

    fn parse(&self) -> anyhow::Result<ParsedPool> {
        let size = self.size;
        let (pool, least, most) = if self.base.contains(':') {
            let (base, most) = (parse_ipv6_net(&self.base)?, Ipv6Subnet::PREFIX_MAX);
            let pool = (base.prefix_len()..=most).contains(&size).then_some(Ipv6SubnetPool { base, size });
            (pool.map(ParsedPool::Ipv6), base.prefix_len(), most)
        } else {
            let base = parse_net(&self.base, "10.200.0.0/16")?;
            (SubnetPool::new(base, size).map(ParsedPool::Ipv4), base.prefix(), SubnetPool::SIZE_MAX)
        };
        pool.with_context(|| {
            let base = &self.base;
            format!("the size {size} of {base} is the prefix length of its subnets, and must be from {least} to {most}")
        })
    }
}

fn parse_ipv6_net(text: &str) -> anyhow::Result<Ipv6Net> {
    match local_network::parse_ipv6_subnet(text) {
        Ok(subnet) => Ok(subnet.trunc()),
        Err(reason) => bail!("invalid subnet {text:?}: {reason}"),
    }
}

fn parse_net(text: &str, example: &str) -> anyhow::Result<Ipv4Net> {
    let Ok(net) = text.trim().parse::<Ipv4Net>() else {
        bail!("{text:?} is no IPv4 address with a prefix length, such as {example}");
    };
    let most = SubnetPool::SIZE_MAX;
    ensure!(
        (PREFIX_MIN..=most).contains(&net.prefix()),
        "the prefix length of {net} must be from {PREFIX_MIN} to {most}"
    );
    ensure!(
        local_network::is_assignable(net.address()),
        "{net} is for loopback, multicast or reserved: use a private range, such as {example}"
    );
    Ok(net)
}

/// Parses a subnet, or a single address.
fn parse_source(text: &str) -> anyhow::Result<Ipv4Net> {
    let single = || Ipv4Net::new(text.parse().ok()?, 32);
    let net = text.parse().ok().or_else(single);
    net.with_context(|| format!("{text:?} is no IPv4 address or subnet, such as 192.0.2.1 or 192.0.2.0/24"))
}

/// Parses the address of the default bridge. A subnet stands for its first address.
fn parse_bip(text: &str) -> anyhow::Result<Option<Ipv4Net>> {
    if text.is_empty() {
        return Ok(None);
    }
    let net = parse_net(text, "172.26.0.1/16")?;
    let (address, first) = (net.address().to_bits(), net.network().address().to_bits() + 1);
    ensure!(
        address | net.mask() != u32::MAX,
        "{net} is a broadcast address: use {}",
        Ipv4Addr::from_bits(first)
    );
    Ok(Ipv4Net::new(Ipv4Addr::from_bits(address.max(first)), net.prefix()))
}

/// Checks an MTU; 0 selects the default.
fn check_mtu(mtu: u32) -> anyhow::Result<Option<u32>> {
    ensure!(
        mtu == 0 || MTU_RANGE.contains(&mtu),
        "{mtu} must be from {} to {}",
        MTU_RANGE.start(),
        MTU_RANGE.end()
    );
    Ok(Some(mtu).filter(|mtu| *mtu != 0))
}

fn parse_host_ip(text: &str) -> anyhow::Result<Ipv4Addr> {
    match text.trim().parse() {
        Ok(IpAddr::V4(address)) => Ok(address),
        Ok(IpAddr::V6(address)) if address.is_unspecified() => Ok(Ipv4Addr::UNSPECIFIED),
        Err(_) if text.is_empty() => Ok(Ipv4Addr::UNSPECIFIED),
        Ok(IpAddr::V6(_)) | Err(_) => bail!("{text:?} is no IPv4 address, such as 127.0.0.1"),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        args: NetworkArgs,
    }

    /// Returns the settings and the warnings, or the error.
    fn read(flags: &str, json: &str) -> Result<(Settings, Vec<String>), String> {
        let command = Command::try_parse_from(["daemon"].into_iter().chain(flags.split_whitespace()));
        let mut file = ConfigFile::from_json(json);
        let config = NetworkConfig::read(command.map_err(|error| error.to_string())?.args, &mut file);
        Ok((config.map_err(|error| format!("{error:#}"))?.settings, file.finish().unwrap()))
    }

    #[test]
    fn keys_and_flags_of_docker_give_the_same_settings() {
        let expected = Settings {
            bip: "172.26.0.1/16".parse().ok(),
            address_pools: SubnetPool::new("10.200.0.0/16".parse().unwrap(), 24).into_iter().collect(),
            mtu: Some(1400),
            icc: false,
            host_ip: Ipv4Addr::LOCALHOST,
            ip_forward_no_drop: true,
            ..Settings::default()
        };
        let json = r#"{"bip": "172.26.0.1/16", "default-address-pools": [{"Base": "10.200.0.0/16", "Size": 24}],
            "mtu": 1400, "icc": false, "ip": "127.0.0.1", "ip-forward-no-drop": true}"#;
        let flags = "--bip 172.26.0.0/16 --default-address-pool size=24,base=10.200.0.0/16 --mtu 1400 --icc=false \
                     --ip 127.0.0.1 --ip-forward-no-drop";

        assert_eq!(read("", json), Ok((expected.clone(), Vec::new())));
        assert_eq!(read(flags, r#"{"mtu": 9000, "icc": true}"#), Ok((expected, Vec::new())));
    }

    #[test]
    fn data_path_sources_are_addresses_or_subnets() {
        let sources = |flags, json| read(flags, json).unwrap().0.data_path_sources;
        let expected: [Ipv4Net; 2] = ["192.0.2.1/32", "10.0.0.0/8"].map(|net| net.parse().unwrap());

        assert_eq!(sources("", r#"{"data-path-sources": ["192.0.2.1", "10.0.0.0/8"]}"#), expected);
        assert_eq!(sources("--data-path-source 192.0.2.1 --data-path-source 10.0.0.0/8", "{}"), expected);
    }

    #[test]
    fn empty_values_set_nothing() {
        let json = r#"{"bip": "", "mtu": 0, "ip": "", "fixed-cidr-v6": ""}"#;

        assert_eq!(read("", json), Ok((Settings::default(), Vec::new())));
    }

    #[test]
    fn keys_for_ipv6_are_read() {
        let json = r#"{"ipv6": true, "ip6tables": true, "fixed-cidr-v6": "fd00:1::/64",
            "default-address-pools": [{"base": "fd00:2::/48", "size": 64}]}"#;
        let expected = Settings {
            ipv6: true,
            fixed_cidr_v6: "fd00:1::/64".parse().ok(),
            ipv6_pools: vec![Ipv6SubnetPool { base: "fd00:2::/48".parse().unwrap(), size: 64 }],
            ..Settings::default()
        };

        assert_eq!(read("", json), Ok((expected, Vec::new())));
        assert!(read("--ipv6=false", json).unwrap().1[0].contains("without effect unless"));
        assert!(read("--mtu 1200", json).unwrap_err().contains("at least 1280"));
    }

    #[test]
    fn invalid_values_are_refused_with_key_and_remedy() {
        for (key, value, expected) in [
            ("bip", r#""172.26.0.1""#, "with a prefix length, such as 172.26.0.1/16"),
            ("bip", r#""172.26.0.255/24""#, "broadcast address: use 172.26.0.1"),
            ("bip", r#""255.255.255.255/32""#, "must be from 8 to 30"),
            ("bip", r#""127.0.0.1/16""#, "use a private range"),
            ("fixed-cidr-v6", r#""10.0.0.0/8""#, "such as fd00:1::/64"),
            ("data-path-sources", r#"["gateway"]"#, "such as 192.0.2.1 or 192.0.2.0/24"),
            ("mtu", "20", "must be from 68 to 65535"),
            ("ip", r#""::1""#, "such as 127.0.0.1"),
            ("default-address-pools", r#"["10.0.0.0/8"]"#, r#"a pool such as {"base""#),
            ("default-address-pools", r#"[{"base": "10.0.0.0/16", "size": 8}]"#, "must be from 16 to 30"),
        ] {
            let error = read("", &format!(r#"{{"{key}": {value}}}"#)).unwrap_err();

            assert!(
                error.starts_with(&format!("daemon.json: {key:?}: ")) && error.contains(expected),
                "{error}"
            );
        }
        for pool in ["10.0.0.0/8", "base=10.0.0.0/8", "base=10.0.0.0/8,size=x", "base=10.0.0.0/8,size=24,a=b"]
        {
            let error = read(&format!("--default-address-pool {pool}"), "{}").unwrap_err();

            assert!(error.contains("such as base=10.200.0.0/16,size=24"), "{error}");
        }
    }
}
