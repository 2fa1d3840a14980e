//! The definition of a network: parsed from a request of the Engine API, stored, shown by the API, and turned
//! into the configuration of the crate `network`.

use std::net::Ipv4Addr;

use engine_json::{NetworkCreate, NetworkInspect, NetworkIpam, NetworkIpamConfig, Time};
use model::{Ipam, IpamPool, Subnet};
use network::{Ipv4Net, Ipv6Net, LocalDriver, LocalNetwork, SubnetPool};
use serde::{Deserialize, Serialize};

use crate::ipv6::{self, Ipv6SubnetSources, is_ipv6};
use crate::options::{self, BRIDGE_NAME, Options};
use crate::subnet::{SubnetRequest, choose_subnet};
use crate::{Error, ErrorKind};

const BRIDGE: &str = "bridge";
const MACVLAN: &str = "macvlan";

/// A network that a user created on this host, as stored in its file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NetworkDefinition {
    /// The network as the API shows it, without its containers.
    #[serde(rename = "shown")]
    pub inspect: NetworkInspect,
    /// `true` if the user chose the subnet; only then may containers choose addresses.
    #[serde(rename = "is_subnet_chosen")]
    pub has_chosen_subnet: bool,
}

/// The address ranges in use on this host, which a new network must avoid.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SubnetsInUse<'a> {
    /// The subnets of this host's other networks.
    pub networks: &'a [Ipv4Net],
    /// The destinations of the host's routes, and the subnets of its addresses.
    pub routes: &'a [Ipv4Net],
}

impl NetworkDefinition {
    /// Validates a request and completes it with defaults, a subnet and the given `id`.
    pub(crate) fn from_request(
        create: NetworkCreate,
        id: String,
        created: Time,
        pools: &[SubnetPool],
        subnets_in_use: SubnetsInUse<'_>,
        ipv6_choice: Ipv6SubnetSources<'_>,
    ) -> Result<NetworkDefinition, Error> {
        let NetworkCreate {
            name,
            driver,
            scope: _,
            enable_ipv4,
            enable_ipv6,
            ipam,
            internal,
            attachable,
            ingress,
            config_only: _,
            config_from,
            options,
            labels,
        } = create;
        check_name(&name)?;
        let driver = driver_of(driver)?;
        if ingress {
            return Err(Error::invalid("an ingress network belongs to the cluster: leave out --scope local"));
        }
        if enable_ipv4 == Some(false) {
            let text = "EnableIPv4 cannot be false, as every network has IPv4: leave out --ipv4=false";
            return Err(Error::unsupported(text));
        }
        let read = Options::read(&options)?;
        if driver == MACVLAN && read.parent.is_none() {
            return Err(Error::unsupported(
                "a macvlan network needs a parent link on the host: name it with --opt parent=LINK",
            ));
        }
        let mut ipam = ipam.unwrap_or_default();
        let enable_ipv6 = options::has_ipv6(enable_ipv6, &options)?;
        let ipv6_pool = take_ipv6_pool(&mut ipam, driver, enable_ipv6.then_some(ipv6_choice))?;
        let (ipv4_pool, has_chosen_subnet) = choose_ipv4_pool(&ipam, pools, subnets_in_use)?;
        let config = [ipv4_pool].into_iter().chain(ipv6_pool).collect();
        let ipam = NetworkIpam { driver: "default".into(), options: ipam.options, config };
        let inspect = NetworkInspect {
            name,
            id,
            created,
            scope: "local".into(),
            driver: driver.into(),
            enable_ipv4: true,
            enable_ipv6,
            ipam,
            internal,
            attachable,
            options,
            labels,
            config_from: config_from.unwrap_or_default(),
            ..NetworkInspect::default()
        };
        let definition = NetworkDefinition { inspect, has_chosen_subnet };
        // Rejects what the daemon could not read at its next start.
        definition.to_local_network().map(|_| definition)
    }

    /// Returns the warning about options without effect; empty if there are none.
    pub fn warning(&self) -> String {
        let NetworkInspect { driver, options, .. } = &self.inspect;
        let ignored: Vec<&str> = options::ignored(driver, options).collect();
        match ignored.is_empty() || self.inspect.config_only {
            true => String::new(),
            false => format!("these options have no effect on {driver} networks: {}", ignored.join(", ")),
        }
    }

    /// Returns `true` for this node's instance of a network of the cluster.
    pub fn is_instance(&self) -> bool {
        self.inspect.scope == "swarm"
    }

    pub fn subnet(&self) -> Option<Ipv4Net> {
        self.inspect.ipam.config.first().filter(|_| !self.inspect.config_only)?.subnet.parse().ok()
    }

    pub fn ipv6_subnet(&self) -> Option<Ipv6Net> {
        self.inspect.ipam.config.iter().find_map(|config| config.subnet.parse().ok())
    }

    /// Returns the host address at which published ports are bound unless they name one.
    pub fn host_address(&self) -> Option<Ipv4Addr> {
        Options::read(&self.inspect.options).ok()?.host_address
    }

    /// Returns the configuration for the kernel.
    pub(crate) fn to_local_network(&self) -> Result<LocalNetwork, Error> {
        let inspect = &self.inspect;
        let unreadable =
            || Error::invalid(format!("the addresses of network {} cannot be read", inspect.name));
        let config = inspect.ipam.config.first().ok_or_else(unreadable)?;
        let subnet: Ipv4Net = config.subnet.parse().map_err(|_| unreadable())?;
        let range = match config.ip_range.as_str() {
            "" => subnet,
            range => range.parse().map_err(|_| unreadable())?,
        };
        let reserved = config.auxiliary_addresses.values().map(|address| address.parse());
        let options = Options::read(&inspect.options)?;
        let driver = match (inspect.driver.as_str(), options.parent) {
            (MACVLAN, Some(parent)) => LocalDriver::Macvlan { parent },
            _ => LocalDriver::Bridge {
                link: options.bridge_name.unwrap_or_else(|| usual_link(&inspect.id)),
                is_isolated: !options.icc,
                is_masqueraded: options.masquerade,
            },
        };
        Ok(LocalNetwork {
            id: inspect.id.clone(),
            driver,
            subnet,
            gateway: config.gateway.parse().map_err(|_| unreadable())?,
            range,
            reserved: reserved.collect::<Result<_, _>>().map_err(|_| unreadable())?,
            ipv6: inspect.ipam.config.iter().find(|config| is_ipv6(config)).map(ipv6::parse).transpose()?,
            mtu: options.mtu,
            is_internal: inspect.internal,
        })
    }

    /// Returns `true` if both networks name the same bridge in their options.
    pub(crate) fn shares_link_with(&self, other: &NetworkDefinition) -> bool {
        let named = |definition: &NetworkDefinition| definition.inspect.options.get(BRIDGE_NAME).cloned();
        named(self).is_some_and(|name| !name.is_empty() && Some(name) == named(other))
    }
}

/// Returns the default name of a network's bridge.
fn usual_link(id: &str) -> String {
    format!("br-{}", format::short_id(id))
}

pub(crate) fn check_name(name: &str) -> Result<(), Error> {
    if name.trim().is_empty() || name.contains('/') || name.chars().any(char::is_control) {
        return Err(Error::invalid(format!(
            "invalid name {name:?}: a network's name has neither '/' nor line breaks"
        )));
    }
    Ok(())
}

/// Removes the IPv6 pool from a request, and returns the one that the network gets.
fn take_ipv6_pool(
    ipam: &mut NetworkIpam,
    driver: &str,
    choice: Option<Ipv6SubnetSources<'_>>,
) -> Result<Option<NetworkIpamConfig>, Error> {
    let mut pools: Vec<_> = ipam.config.extract_if(.., |config| is_ipv6(config)).collect();
    match (pools.pop(), choice) {
        (None, None) => Ok(None),
        (Some(pool), None) => {
            Err(Error::invalid(format!("the subnet {} needs IPv6: add --ipv6", pool.subnet)))
        }
        _ if !pools.is_empty() => {
            Err(Error::invalid("a network of this host has one IPv6 subnet: several are not supported"))
        }
        (None, Some(_)) if driver == MACVLAN => Err(Error::invalid(
            "a macvlan network has the IPv6 addresses of its parent's network: name them with --subnet",
        )),
        (pool, Some(choice)) => ipv6::choose(pool, choice).map(Some),
    }
}

/// Returns the IPv4 pool of a network, and `true` if the user chose its subnet.
fn choose_ipv4_pool(
    ipam: &NetworkIpam,
    pools: &[SubnetPool],
    subnets_in_use: SubnetsInUse<'_>,
) -> Result<(NetworkIpamConfig, bool), Error> {
    let pool = pool_of(ipam)?;
    let desired = SubnetRequest {
        subnet: pool.subnet.and_then(net),
        range: pool.range.and_then(net),
        gateway: pool.gateway,
    };
    let (subnet, gateway) = choose_subnet(&desired, pools, subnets_in_use.networks, subnets_in_use.routes)?;
    let config = NetworkIpamConfig {
        subnet: subnet.to_string(),
        ip_range: desired.range.map(|range| range.to_string()).unwrap_or_default(),
        gateway: gateway.to_string(),
        auxiliary_addresses: pool
            .auxiliary
            .iter()
            .map(|(name, address)| (name.clone(), address.to_string()))
            .collect(),
    };
    Ok((config, desired.subnet.is_some()))
}

fn driver_of(written: String) -> Result<&'static str, Error> {
    match written.as_str() {
        "" | BRIDGE => Ok(BRIDGE),
        MACVLAN => Ok(MACVLAN),
        only @ ("host" | "null") => {
            let text = format!("only one instance of \"{only}\" network is allowed");
            Err(Error::new(ErrorKind::Forbidden, text))
        }
        "ipvlan" => Err(Error::unsupported("the driver ipvlan is not supported: use bridge or macvlan")),
        other => {
            let text = format!("could not find plugin {other} in v1 plugin registry: plugin not found");
            Err(Error::new(ErrorKind::NotFound, text))
        }
    }
}

fn pool_of(ipam: &NetworkIpam) -> Result<IpamPool, Error> {
    if !matches!(ipam.driver.as_str(), "" | "default") {
        let text = format!("the driver {} of address management is not supported: use default", ipam.driver);
        return Err(Error::unsupported(text));
    }
    let read = Ipam::try_from(ipam.clone()).map_err(|error| Error::invalid(error.to_string()))?;
    match <[IpamPool; 1]>::try_from(read.pools) {
        Ok([pool]) => Ok(pool),
        Err(pools) if pools.is_empty() => Ok(IpamPool::default()),
        Err(_) => {
            Err(Error::invalid("a network of this host has one IPv4 subnet: several are not supported"))
        }
    }
}

fn net(Subnet { base, prefix }: Subnet) -> Option<Ipv4Net> {
    Ipv4Net::new(base, prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decided(body: &str) -> Result<NetworkDefinition, String> {
        let create: NetworkCreate = engine_json::decode(body.as_bytes()).unwrap();
        let others = ["172.17.0.0/16".parse().unwrap()];
        let subnets_in_use = SubnetsInUse { networks: &others, routes: &[] };
        let id = "0123456789abcdef".to_owned();
        NetworkDefinition::from_request(
            create,
            id,
            Time::default(),
            &[],
            subnets_in_use,
            Ipv6SubnetSources::default(),
        )
        .map_err(|error| error.to_string())
    }

    #[test]
    fn requested_settings_appear_in_inspect_and_the_kernel_config() {
        let front = decided(
            r#"{"Name":"front","Driver":"bridge","Internal":true,"Labels":{"tier":"a"},"Options":{
                "com.docker.network.bridge.enable_icc":"false","com.docker.network.driver.mtu":"1300",
                "com.docker.network.bridge.host_binding_ipv4":"127.0.0.1"},"IPAM":{"Driver":"default","Config":[{
                "Subnet":"10.9.0.0/24","IPRange":"10.9.0.128/25","Gateway":"10.9.0.254",
                "AuxiliaryAddresses":{"printer":"10.9.0.9"}}]}}"#,
        )
        .unwrap();

        let kernel = front.to_local_network().unwrap();
        let driver =
            LocalDriver::Bridge { link: "br-0123456789ab".into(), is_isolated: true, is_masqueraded: true };
        assert_eq!(kernel.driver, driver);
        assert_eq!(
            (kernel.subnet.to_string(), kernel.range.to_string()),
            ("10.9.0.0/24".into(), "10.9.0.128/25".into())
        );
        assert_eq!((kernel.gateway, kernel.reserved), ([10, 9, 0, 254].into(), vec![[10, 9, 0, 9].into()]));
        assert_eq!((kernel.mtu, kernel.is_internal), (Some(1300), true));
        assert_eq!(front.host_address(), Some(Ipv4Addr::LOCALHOST));
        assert!(front.has_chosen_subnet);
        assert_eq!((front.inspect.scope.as_str(), front.inspect.driver.as_str()), ("local", "bridge"));
    }

    #[test]
    fn omitted_settings_get_stored_defaults() {
        let plain = decided(r#"{"Name":"n","IPAM":null,"Options":null,"Labels":null}"#).unwrap();

        let pool = &plain.inspect.ipam.config[0];
        assert_eq!((pool.subnet.as_str(), pool.gateway.as_str()), ("172.18.0.0/16", "172.18.0.1"));
        assert!(!plain.has_chosen_subnet);
        let named = decided(r#"{"Name":"n","Options":{"com.docker.network.bridge.name":"mine"}}"#).unwrap();
        assert!(
            matches!(named.to_local_network().unwrap().driver, LocalDriver::Bridge { link, .. } if link == "mine")
        );
        assert!(named.shares_link_with(&named) && !plain.shares_link_with(&plain));
        let macvlan = decided(r#"{"Name":"lan","Driver":"macvlan","Options":{"parent":"eth0"}}"#).unwrap();
        assert_eq!(
            macvlan.to_local_network().unwrap().driver,
            LocalDriver::Macvlan { parent: "eth0".into() }
        );
    }

    #[test]
    fn ipv6_pool_follows_that_of_ipv4() {
        for (fields, expected) in [
            (r#""EnableIPv6":true,"IPAM":{"Config":[{"Subnet":"fd00:7::/64"}]}"#, "fd00:7::1"),
            (r#""Options":{"com.docker.network.enable_ipv6":"true"}"#, "fd00::1"),
        ] {
            let definition = decided(&format!(r#"{{"Name":"n",{fields}}}"#)).unwrap();

            let gateways: Vec<_> =
                definition.inspect.ipam.config.iter().map(|pool| pool.gateway.as_str()).collect();
            assert_eq!(gateways, ["172.18.0.1", expected]);
            assert!(definition.inspect.enable_ipv6 && !definition.has_chosen_subnet);
            assert_eq!(definition.to_local_network().unwrap().ipv6.unwrap().gateway.to_string(), expected);
        }
    }

    #[test]
    fn options_without_effect_are_named_in_a_warning() {
        for (fields, expected) in [
            (r#""Options":{"com.docker.network.bridge.gateway_mode_ipv4":"nat"},"IPAM":{"Options":{}}"#, ""),
            (
                r#""Options":{"parent":"eth0","com.docker.network.driver.mtu":"1400"}"#,
                "these options have no effect on bridge networks: parent",
            ),
            (
                r#""Driver":"macvlan","Options":{"parent":"eth0","com.docker.network.bridge.enable_icc":"false"}"#,
                "these options have no effect on macvlan networks: com.docker.network.bridge.enable_icc",
            ),
        ] {
            assert_eq!(decided(&format!(r#"{{"Name":"n",{fields}}}"#)).unwrap().warning(), expected);
        }
    }

    #[test]
    fn invalid_network_definitions_are_refused() {
        for (body, text) in [
            (r#"{"Name":""}"#, "invalid name"),
            (r#"{"Name":"n","Ingress":true}"#, "leave out --scope local"),
            (r#"{"Name":"a/b"}"#, "invalid name"),
            (r#"{"Name":"n","Driver":"host"}"#, "only one instance of \"host\" network is allowed"),
            (r#"{"Name":"n","Driver":"ipvlan"}"#, "use bridge or macvlan"),
            (r#"{"Name":"n","Driver":"weave"}"#, "could not find plugin weave in v1 plugin registry"),
            (r#"{"Name":"n","Driver":"macvlan"}"#, "--opt parent=LINK"),
            (r#"{"Name":"n","EnableIPv4":false}"#, "leave out --ipv4=false"),
            (
                r#"{"Name":"n","EnableIPv6":true,"Options":{"com.docker.network.driver.mtu":"1200"}}"#,
                "at least 1280",
            ),
            (
                r#"{"Name":"n","EnableIPv6":true,"Options":{"com.docker.network.bridge.gateway_mode_ipv6":"routed"}}"#,
                "gateway_mode_ipv6=routed is not supported",
            ),
            (
                r#"{"Name":"n","EnableIPv6":true,"Driver":"macvlan","Options":{"parent":"eth0"}}"#,
                "with --subnet",
            ),
            (r#"{"Name":"n","IPAM":{"Config":[{"Subnet":"fd00::/64"}]}}"#, "add --ipv6"),
            (r#"{"Name":"n","IPAM":{"Driver":"mine"}}"#, "use default"),
            (
                r#"{"Name":"n","IPAM":{"Config":[{"Subnet":"10.9.0.7/24"}]}}"#,
                "invalid network config:\ninvalid subnet 10.9.0.7/24: it should be 10.9.0.0/24",
            ),
            (
                r#"{"Name":"n","IPAM":{"Config":[{"Subnet":"10.9.0.0/24"},{"Subnet":"10.8.0.0/24"}]}}"#,
                "has one IPv4 subnet",
            ),
            (
                r#"{"Name":"n","IPAM":{"Config":[{"Subnet":"172.17.4.0/24"}]}}"#,
                "Pool overlaps with other one",
            ),
        ] {
            let refused = decided(body).unwrap_err();

            assert!(refused.contains(text), "{body}: {refused}");
        }
    }
}
