//! Requests to create a network.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use model::{Invalid, Ipam, IpamPool, Subnet};
use serde::{Deserialize, Serialize};

use crate::omitempty::empty;
use crate::{ConfigFrom, Labels, NetworkIpam, NetworkIpamConfig};

/// The body of a request to create a network.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkCreate {
    pub name: String,
    /// The driver; empty means `bridge`.
    pub driver: String,
    /// `local` or `swarm`; empty means that of the driver.
    pub scope: String,
    /// Enables IPv4; absent means `true`.
    #[serde(rename = "EnableIPv4", skip_serializing_if = "empty")]
    pub enable_ipv4: Option<bool>,
    /// Enables IPv6; absent means `false`.
    #[serde(rename = "EnableIPv6", skip_serializing_if = "empty")]
    pub enable_ipv6: Option<bool>,
    #[serde(rename = "IPAM")]
    pub ipam: Option<NetworkIpam>,
    /// Containers have no route to external networks.
    pub internal: bool,
    /// Standalone containers can be attached.
    pub attachable: bool,
    /// The network carries published ports.
    pub ingress: bool,
    /// The network only holds configuration for others.
    pub config_only: bool,
    /// A network from which the configuration is taken.
    pub config_from: Option<ConfigFrom>,
    pub options: Labels,
    pub labels: Labels,
}

/// The response to a request to create a network.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkCreated {
    pub id: String,
    /// A message for the user.
    pub warning: String,
}

impl TryFrom<NetworkCreate> for model::NetworkSpec {
    type Error = Invalid;

    /// Converts the properties that networks of the cluster have. The caller rejects the others before.
    fn try_from(create: NetworkCreate) -> Result<Self, Invalid> {
        let NetworkCreate {
            name,
            driver,
            scope: _,
            enable_ipv4,
            enable_ipv6: _,
            ipam,
            internal,
            attachable,
            ingress,
            config_only: _,
            config_from,
            options,
            labels,
        } = create;
        if enable_ipv4 == Some(false) {
            return Err(Invalid::because("IPv4 cannot be disabled in a Swarm scoped network"));
        }
        let ipam = ipam.map(Ipam::try_from).transpose()?.unwrap_or_default();
        let config_from = config_from.unwrap_or_default().network;
        Ok(Self {
            name,
            labels,
            driver,
            driver_opts: options,
            internal,
            attachable,
            ingress,
            ipam,
            config_from,
        })
    }
}

impl From<&model::Network> for NetworkCreate {
    /// Returns the request with which a node creates its instance of a network that is not an overlay.
    fn from(network: &model::Network) -> Self {
        let crate::NetworkInspect {
            name,
            driver,
            mut ipam,
            internal,
            attachable,
            config_from,
            options,
            labels,
            ..
        } = crate::NetworkInspect::new(network);
        for (config, pool) in ipam.config.iter_mut().zip(&network.spec.ipam.pools) {
            config.gateway = pool.gateway.map(|gateway| gateway.to_string()).unwrap_or_default();
        }
        let (ipam, config_from) = (Some(ipam), Some(config_from));
        Self { name, driver, ipam, internal, attachable, config_from, options, labels, ..Self::default() }
    }
}

impl TryFrom<NetworkIpam> for Ipam {
    type Error = Invalid;

    fn try_from(NetworkIpam { driver, options, config }: NetworkIpam) -> Result<Self, Invalid> {
        let mut errors = Vec::new();
        let pools = config.into_iter().map(|config| parse_pool(config, &mut errors)).collect();
        match &errors[..] {
            [] => Ok(Self { driver, options: options.unwrap_or_default(), pools }),
            [error] => Err(Invalid::because(format!("invalid network config:\n{error}"))),
            several => Err(Invalid::because(format!("invalid network config:\n* {}", several.join("\n* ")))),
        }
    }
}

/// Parses a pool, and adds its errors to `errors`, in Docker's words.
fn parse_pool(config: NetworkIpamConfig, errors: &mut Vec<String>) -> IpamPool {
    let NetworkIpamConfig { subnet, ip_range, gateway, auxiliary_addresses } = config;
    let Some(subnet) = parse_subnet("subnet", &subnet, errors) else { return IpamPool::default() };
    let range = match ip_range.as_str() {
        "" => None,
        text => parse_subnet("ip-range", text, errors),
    };
    if let Some(range) = range {
        if range.prefix < subnet.prefix {
            errors.push(format!(
                "invalid ip-range {range}: CIDR block is bigger than its parent subnet {subnet}"
            ));
        } else if !subnet.contains(range.base) {
            errors.push(format!("invalid ip-range {range}: parent subnet {subnet} doesn't contain ip-range"));
        }
    }
    let gateway = match gateway.as_str() {
        "" => None,
        text => parse_address_in(subnet, text, &format!("gateway {text}"), errors),
    };
    let auxiliary: BTreeMap<String, Ipv4Addr> = auxiliary_addresses
        .into_iter()
        .filter_map(|(name, text)| {
            let address = parse_address_in(subnet, &text, &format!("auxiliary address {name}"), errors)?;
            Some((name, address))
        })
        .collect();
    IpamPool { subnet: Some(subnet), range, gateway, auxiliary }
}

/// Parses a subnet in CIDR notation, which must be the first address of its block.
fn parse_subnet(label: &str, text: &str, errors: &mut Vec<String>) -> Option<Subnet> {
    let address = text.split_once('/').and_then(|(address, _)| address.parse::<IpAddr>().ok());
    if let Some(IpAddr::V6(_)) = address {
        errors.push(format!("invalid {label} {text}: networks of the cluster have only IPv4"));
        return None;
    }
    let (Some(IpAddr::V4(address)), Ok(subnet)) = (address, text.parse::<Subnet>()) else {
        errors.push(format!("invalid {label} {text}: invalid CIDR block notation"));
        return None;
    };
    if subnet.base != address {
        errors.push(format!("invalid {label} {text}: it should be {subnet}"));
    }
    Some(subnet)
}

/// Parses an address, which must be in the subnet.
fn parse_address_in(subnet: Subnet, text: &str, label: &str, errors: &mut Vec<String>) -> Option<Ipv4Addr> {
    let error = match text.parse::<IpAddr>() {
        Ok(IpAddr::V4(address)) if subnet.contains(address) => return Some(address),
        Ok(IpAddr::V4(_)) => format!("parent subnet {subnet} doesn't contain this address"),
        Ok(IpAddr::V6(_)) => "parent subnet is an IPv4 block".to_owned(),
        Err(_) => "invalid address".to_owned(),
    };
    errors.push(format!("invalid {label}: {error}"));
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decode;

    fn read(ipam: &str) -> Result<Ipam, String> {
        let body = format!(r#"{{"Name":"net","Driver":"overlay","IPAM":{ipam}}}"#);
        let create: NetworkCreate = decode(body.as_bytes()).unwrap();
        model::NetworkSpec::try_from(create).map(|spec| spec.ipam).map_err(|invalid| invalid.to_string())
    }

    #[test]
    fn ipam_pools_round_trip() {
        let ipam = read(
            r#"{"Driver":"default","Options":null,"Config":[{"Subnet":"10.9.0.0/24","IPRange":"10.9.0.128/25",
                "Gateway":"10.9.0.200","AuxiliaryAddresses":{"printer":"10.9.0.9"}}]}"#,
        )
        .unwrap();

        let pool = IpamPool {
            subnet: Some("10.9.0.0/24".parse().unwrap()),
            range: Some("10.9.0.128/25".parse().unwrap()),
            gateway: Some(Ipv4Addr::new(10, 9, 0, 200)),
            auxiliary: [("printer".to_owned(), Ipv4Addr::new(10, 9, 0, 9))].into(),
        };
        assert_eq!(ipam, Ipam { driver: "default".into(), options: Labels::new(), pools: vec![pool] });
        assert_eq!(read("null"), Ok(Ipam::default()));
        assert_eq!(read(r#"{"Config":[]}"#), Ok(Ipam::default()));
    }

    #[test]
    fn invalid_requests_are_refused_with_docker_messages() {
        let cases = [
            (r#""Subnet":"10.9.0.0""#, "invalid subnet 10.9.0.0: invalid CIDR block notation"),
            (r#""Subnet":"10.9.0.0/33""#, "invalid subnet 10.9.0.0/33: invalid CIDR block notation"),
            (r#""Gateway":"10.9.0.1""#, "invalid subnet : invalid CIDR block notation"),
            (r#""Subnet":"10.9.0.7/24""#, "invalid subnet 10.9.0.7/24: it should be 10.9.0.0/24"),
            (r#""Subnet":"fd00::/64""#, "invalid subnet fd00::/64: networks of the cluster have only IPv4"),
            (
                r#""Subnet":"10.9.0.0/24","IPRange":"10.9.0.0/16""#,
                "invalid ip-range 10.9.0.0/16: CIDR block is bigger than its parent subnet 10.9.0.0/24",
            ),
            (
                r#""Subnet":"10.9.0.0/24","IPRange":"10.8.0.0/25""#,
                "invalid ip-range 10.8.0.0/25: parent subnet 10.9.0.0/24 doesn't contain ip-range",
            ),
            (r#""Subnet":"10.9.0.0/24","IPRange":"x""#, "invalid ip-range x: invalid CIDR block notation"),
            (
                r#""Subnet":"10.9.0.0/24","Gateway":"10.8.0.1""#,
                "invalid gateway 10.8.0.1: parent subnet 10.9.0.0/24 doesn't contain this address",
            ),
            (r#""Subnet":"10.9.0.0/24","Gateway":"x""#, "invalid gateway x: invalid address"),
            (
                r#""Subnet":"10.9.0.0/24","AuxiliaryAddresses":{"a":"fd00::1","b":"10.8.0.1"}"#,
                "* invalid auxiliary address a: parent subnet is an IPv4 block\n\
                 * invalid auxiliary address b: parent subnet 10.9.0.0/24 doesn't contain this address",
            ),
        ];

        for (config, expected) in cases {
            let error = read(&format!(r#"{{"Config":[{{{config}}}]}}"#)).unwrap_err();

            assert_eq!(error, format!("invalid network config:\n{expected}"), "{config}");
        }
    }

    #[test]
    fn network_without_ipv4_is_refused() {
        let create: NetworkCreate = decode(br#"{"Name":"net","EnableIPv4":false}"#).unwrap();

        let refused = model::NetworkSpec::try_from(create).unwrap_err();

        assert_eq!(refused.to_string(), "IPv4 cannot be disabled in a Swarm scoped network");
    }
}
