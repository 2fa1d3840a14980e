//! The definition of a network: parsed from a request of the Engine API, stored, shown by the API, and turned
//! into the configuration of the crate `network`.

use std::net::Ipv4Addr;

use engine_json::{NetworkCreate, NetworkInspect, NetworkIpam, NetworkIpamConfig, Time};
use model::{Ipam, IpamPool, Subnet};
use network::{Ipv4Net, LocalDriver, LocalNetwork, SubnetPool};
use serde::{Deserialize, Serialize};

use crate::options::{self, BRIDGE_NAME, Options};
use crate::subnet::{SubnetRequest, choose_subnet};
use crate::{Error, ErrorKind};

const BRIDGE: &str = "bridge";
const MACVLAN: &str = "macvlan";
/// The length of the id prefix in the name of a network's bridge.
const SHORT_ID_LENGTH: usize = 12;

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
            config_from: _,
            options,
            labels,
        } = create;
        if name.trim().is_empty() || name.contains('/') || name.chars().any(char::is_control) {
            return Err(Error::invalid(format!(
                "invalid name {name:?}: a network's name has neither '/' nor line breaks"
            )));
        }
        let driver = driver_of(driver)?;
        if ingress {
            return Err(Error::invalid("an ingress network belongs to the cluster: leave out --scope local"));
        }
        if enable_ipv4 == Some(false) || enable_ipv6 == Some(true) {
            let text = "networks of this host have IPv4 alone: leave out --ipv4=false and --ipv6";
            return Err(Error::unsupported(text));
        }
        let read = Options::read(&options)?;
        if driver == MACVLAN && read.parent.is_none() {
            return Err(Error::unsupported(
                "a macvlan network lies on a link of the host: name it with --opt parent=LINK",
            ));
        }
        let ipam = ipam.unwrap_or_default();
        let pool = pool_of(&ipam)?;
        let desired = SubnetRequest {
            subnet: pool.subnet.and_then(net),
            range: pool.range.and_then(net),
            gateway: pool.gateway,
        };
        let (subnet, gateway) =
            choose_subnet(&desired, pools, subnets_in_use.networks, subnets_in_use.routes)?;
        let config = NetworkIpamConfig {
            subnet: subnet.to_string(),
            ip_range: desired.range.map(|range| range.to_string()).unwrap_or_default(),
            gateway: gateway.to_string(),
            auxiliary_addresses: pool
                .auxiliary
                .iter()
                .map(|(name, endpoint)| (name.clone(), endpoint.to_string()))
                .collect(),
        };
        let ipam = NetworkIpam { driver: "default".into(), options: ipam.options, config: vec![config] };
        let inspect = NetworkInspect {
            name,
            id,
            created,
            scope: "local".into(),
            driver: driver.into(),
            enable_ipv4: true,
            ipam,
            internal,
            attachable,
            options,
            labels,
            ..NetworkInspect::default()
        };
        let definition = NetworkDefinition { inspect, has_chosen_subnet: desired.subnet.is_some() };
        // Rejects what the daemon could not read at its next start.
        definition.to_local_network().map(|_| definition)
    }

    /// Returns the warning about options without effect; empty if there are none.
    pub fn warning(&self) -> String {
        let NetworkInspect { driver, options, ipam, .. } = &self.inspect;
        let of_ipam = ipam.options.iter().flatten().map(|(key, _)| format!("{key} (IPAM)"));
        let ignored: Vec<String> =
            options::ignored(driver, options).map(str::to_owned).chain(of_ipam).collect();
        match ignored.is_empty() {
            true => String::new(),
            false => format!("these options have no effect on {driver} networks: {}", ignored.join(", ")),
        }
    }

    pub fn subnet(&self) -> Option<Ipv4Net> {
        self.inspect.ipam.config.first()?.subnet.parse().ok()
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
    format!("br-{}", id.get(..SHORT_ID_LENGTH).unwrap_or(id))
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
    if ipam.config.iter().any(|config| config.subnet.contains(':')) {
        return Err(Error::unsupported("networks of this host have IPv4 alone: leave out subnets of IPv6"));
    }
    let read = Ipam::try_from(ipam.clone()).map_err(|error| Error::invalid(error.to_string()))?;
    match <[IpamPool; 1]>::try_from(read.pools) {
        Ok([pool]) => Ok(pool),
        Err(pools) if pools.is_empty() => Ok(IpamPool::default()),
        Err(_) => Err(Error::invalid("a network of this host has one subnet: several are not supported")),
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
        NetworkDefinition::from_request(create, id, Time::default(), &[], subnets_in_use)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn what_is_asked_for_is_shown_and_told_to_the_kernel() {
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
    fn what_is_left_open_is_chosen_and_kept() {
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
    fn options_without_effect_are_named_in_a_warning() {
        for (fields, expected) in [
            (r#""Options":{"com.docker.network.bridge.gateway_mode_ipv4":"nat"},"IPAM":{"Options":{}}"#, ""),
            (
                r#""Options":{"parent":"eth0","com.docker.network.driver.mtu":"1400"},"IPAM":{"Options":{"a":"b"}}"#,
                "these options have no effect on bridge networks: parent, a (IPAM)",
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
    fn what_cannot_be_is_refused() {
        for (body, text) in [
            (r#"{"Name":""}"#, "invalid name"),
            (r#"{"Name":"n","Ingress":true}"#, "leave out --scope local"),
            (r#"{"Name":"a/b"}"#, "invalid name"),
            (r#"{"Name":"n","Driver":"host"}"#, "only one instance of \"host\" network is allowed"),
            (r#"{"Name":"n","Driver":"ipvlan"}"#, "use bridge or macvlan"),
            (r#"{"Name":"n","Driver":"weave"}"#, "could not find plugin weave in v1 plugin registry"),
            (r#"{"Name":"n","Driver":"macvlan"}"#, "--opt parent=LINK"),
            (r#"{"Name":"n","EnableIPv6":true}"#, "IPv4 alone"),
            (r#"{"Name":"n","IPAM":{"Config":[{"Subnet":"fd00::/64"}]}}"#, "leave out subnets of IPv6"),
            (r#"{"Name":"n","IPAM":{"Driver":"mine"}}"#, "use default"),
            (
                r#"{"Name":"n","IPAM":{"Config":[{"Subnet":"10.9.0.7/24"}]}}"#,
                "invalid network config:\ninvalid subnet 10.9.0.7/24: it should be 10.9.0.0/24",
            ),
            (
                r#"{"Name":"n","IPAM":{"Config":[{"Subnet":"10.9.0.0/24"},{"Subnet":"10.8.0.0/24"}]}}"#,
                "has one subnet",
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
