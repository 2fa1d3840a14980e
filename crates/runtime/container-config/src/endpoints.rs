//! The endpoints of a container: its networks, their order, its DNS names, and the network of the default gateway.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use engine_json::container::{EndpointSettings, HostConfig, NetworkingConfig};
use network::{InterfaceSysctl, Ipv4Net, Ipv6Net, Ipv6Request, Mac, mac_of};

use crate::Error;
use crate::check::NetworkMode;
use crate::endpoint_options::{interface_options, refusal};
use crate::mac_address::parse_mac;

/// Returns the endpoints of a new container by network name: those requested by the client, or one on the network of
/// its network mode.
pub fn requested_endpoints(
    host_config: &HostConfig,
    networking: &NetworkingConfig,
) -> Result<BTreeMap<String, EndpointSettings>, Error> {
    let mode = NetworkMode::parse(&host_config.network_mode)?;
    let mut endpoints = BTreeMap::new();
    for (network, settings) in &networking.endpoints_config {
        let endpoint_mode = NetworkMode::parse(network)?;
        let Some(name) = endpoint_mode.network_name() else { continue };
        endpoints.insert(name.to_owned(), settings.clone());
    }
    if endpoints.is_empty()
        && let Some(name) = mode.network_name()
    {
        endpoints.insert(name.to_owned(), EndpointSettings::default());
    }
    Ok(endpoints)
}

/// Returns the requested settings of a new endpoint on the network with this ID.
///
/// Tools that re-create a container send back the endpoint that they inspected, with what was assigned to it. That
/// includes the MAC address: one derived from the former IP address would collide with the next container that gets this
/// IP address.
pub fn without_assigned_values(settings: EndpointSettings, network_id: &str) -> EndpointSettings {
    let EndpointSettings {
        ipam_config,
        links,
        aliases,
        mac_address,
        driver_opts,
        gw_priority,
        ip_address,
        ..
    } = settings;
    let derived = ip_address.parse().ok().map(mac_of);
    let is_assigned = parse_mac(&mac_address).is_ok_and(|mac| mac == derived);
    EndpointSettings {
        ipam_config,
        links,
        aliases,
        mac_address: if is_assigned { String::new() } else { mac_address },
        driver_opts,
        gw_priority,
        network_id: network_id.to_owned(),
        ..EndpointSettings::default()
    }
}

/// Checks a MAC address that is requested on a network of the cluster, where other nodes derive it from the IP address.
/// A derived one is accepted, as it stems from an earlier container, and is derived anew.
pub fn check_overlay_mac(mac: Option<Mac>, network: &str) -> Result<(), Error> {
    match mac {
        Some(mac @ [_, _, a, b, c, d]) if mac != mac_of(Ipv4Addr::new(a, b, c, d)) => {
            Err(Error::invalid(format!(
                "a MAC address cannot be requested on cluster network {network}, where it follows from the IP address: leave \
             out --mac-address"
            )))
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns the network names in the order of the container's interfaces: the network of the network mode first, then
/// the others by name.
pub fn interface_order<'p>(mode: &str, endpoints: &'p BTreeMap<String, EndpointSettings>) -> Vec<&'p str> {
    let mode = NetworkMode::parse(mode).ok();
    let first = mode.as_ref().and_then(NetworkMode::network_name);
    let (mut first, others): (Vec<&str>, Vec<&str>) =
        endpoints.keys().map(String::as_str).partition(|name| Some(*name) == first);
    first.extend(others);
    first
}

/// A network that can provide the default gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GatewayCandidate<'a> {
    pub name: &'a str,
    /// The priority that the client requested (`gw-priority`); the highest wins.
    pub priority: i64,
    /// Whether the network is internal, that is, without access to other networks.
    pub is_internal: bool,
    /// Whether the network belongs to the cluster, and so has no gateway of its own.
    pub is_overlay: bool,
}

/// Returns the network that provides the container's default gateway: the one with the highest priority; among equals,
/// a local one, then the first by name. Internal networks are excluded.
pub fn default_gateway_network<'a>(candidates: &[GatewayCandidate<'a>]) -> Option<&'a str> {
    let external = candidates.iter().filter(|candidate| !candidate.is_internal);
    external
        .min_by_key(|candidate| (std::cmp::Reverse(candidate.priority), candidate.is_overlay, candidate.name))
        .map(|candidate| candidate.name)
}

/// Returns the DNS names of a container on a network, in Docker's order and without duplicates.
pub fn dns_names(name: &str, aliases: &[String], id: &str, hostname: &str) -> Vec<String> {
    let short_id = format::short_id(id);
    let all = [name].into_iter().chain(aliases.iter().map(String::as_str)).chain([short_id, hostname]);
    let mut names: Vec<String> = Vec::new();
    for name in all.filter(|name| !name.is_empty()) {
        if !names.iter().any(|known| known == name) {
            names.push(name.to_owned());
        }
    }
    names
}

/// The addresses that a client requests for an endpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RequestedAddresses {
    pub address: Option<Ipv4Addr>,
    pub mac: Option<Mac>,
}

/// Parses the requested addresses of an endpoint. `subnet` is `None` for networks without a user-defined subnet,
/// where an IP address cannot be requested.
pub fn requested_addresses(
    settings: &EndpointSettings,
    subnet: Option<Ipv4Net>,
) -> Result<RequestedAddresses, Error> {
    let refuse = |reason: String| Err(refusal(&reason));
    let ipam = settings.ipam_config.clone().unwrap_or_default();
    let mac = parse_mac(&settings.mac_address)?;
    let text = ipam.ipv4_address;
    if text.is_empty() {
        return Ok(RequestedAddresses { address: None, mac });
    }
    let Ok(address) = text.parse::<Ipv4Addr>() else {
        return refuse(format!("invalid IPv4 address: {text}"));
    };
    match subnet {
        None => refuse(
            "user specified IP address is supported only when connecting to networks with user configured subnets"
                .to_owned(),
        ),
        Some(subnet) if !subnet.contains(address) => {
            refuse(format!("no configured subnet contains IP address {address}"))
        }
        Some(_) => Ok(RequestedAddresses { address: Some(address), mac }),
    }
}

/// Parses the requested IPv6 address of an endpoint. `subnet` is `None` for networks without IPv6.
pub fn requested_ipv6(
    host_config: &HostConfig,
    settings: &EndpointSettings,
    subnet: Option<Ipv6Net>,
) -> Result<Ipv6Request, Error> {
    let disables_all = |(name, value): (&String, &String)| {
        name.replace('/', ".") == "net.ipv6.conf.all.disable_ipv6" && value.trim() != "0"
    };
    let is_disabled = host_config.sysctls.iter().any(disables_all)
        || interface_options(settings)?.sysctls.iter().any(InterfaceSysctl::disables_ipv6);
    let text = settings.ipam_config.as_ref().map_or("", |ipam| &ipam.ipv6_address);
    if text.is_empty() {
        return Ok(if is_disabled { Ipv6Request::Disabled } else { Ipv6Request::Any });
    }
    let reason = match (text.parse::<Ipv6Addr>(), subnet) {
        (Err(_), _) => format!("invalid IPv6 address: {text}"),
        (Ok(_), None) => {
            format!("the IPv6 address {text} needs a bridge or macvlan network that was created with --ipv6")
        }
        (Ok(address), Some(subnet)) if !subnet.contains(&address) => {
            format!("no configured subnet contains IP address {address}")
        }
        (Ok(_), Some(_)) if is_disabled => {
            format!("the IPv6 address {text} conflicts with the sysctl disable_ipv6")
        }
        (Ok(address), Some(_)) => return Ok(Ipv6Request::Address(address)),
    };
    Err(refusal(&reason))
}

/// Returns the ID of an endpoint, which is derived from the IDs of the container and the network.
pub fn endpoint_id(container: &str, network: &str) -> String {
    // IDs of cluster networks are shorter, and in base 36.
    let digits = |id: &str| id.chars().map(|digit| digit.to_digit(36).unwrap_or(0) % 16).collect::<Vec<_>>();
    let pairs = digits(container).into_iter().zip(digits(network).into_iter().chain(std::iter::repeat(0)));
    pairs.filter_map(|(one, other)| char::from_digit(one ^ other, 16)).collect()
}

#[cfg(test)]
mod tests {
    use engine_json::container::EndpointIpam;

    use super::*;

    #[test]
    fn endpoints_are_requested_or_that_of_the_network_mode() {
        for (mode, networks, expected) in [
            ("", &[][..], "bridge"),
            ("default", &["default"], "bridge"),
            ("host", &[], "host"),
            ("none", &["none"], "none"),
            ("container:x", &[], ""),
            ("front", &["front", "back"], "front back"),
            ("front", &[], "front"),
            ("zoo", &["back", "zoo"], "zoo back"),
            ("zoo", &["back"], "back"),
            ("bridge", &["back"], "back"),
            ("default", &["front", "back"], "back front"),
            ("bridge", &["back", "bridge"], "bridge back"),
        ] {
            let host_config = HostConfig { network_mode: mode.into(), ..HostConfig::default() };
            let endpoints = networks.iter().map(|name| ((*name).to_owned(), EndpointSettings::default()));
            let networking = NetworkingConfig { endpoints_config: endpoints.collect() };

            let requested = requested_endpoints(&host_config, &networking).unwrap();

            assert_eq!(interface_order(mode, &requested).join(" "), expected, "{mode} {networks:?}");
        }
    }

    #[test]
    fn default_gateway_has_the_highest_priority() {
        let candidate =
            |name, priority, is_internal| GatewayCandidate { name, priority, is_internal, is_overlay: false };
        let overlay = |priority| GatewayCandidate { is_overlay: true, ..candidate("a", priority, false) };
        for (candidates, expected) in [
            (vec![], None),
            (vec![candidate("b", 0, false), candidate("a", 0, false)], Some("a")),
            (vec![candidate("b", 1, false), candidate("a", 0, false)], Some("b")),
            (vec![candidate("b", -1, false), candidate("a", 9, true)], Some("b")),
            (vec![candidate("a", 0, true)], None),
            (vec![candidate("b", 0, false), overlay(0)], Some("b")),
            (vec![candidate("b", 0, false), overlay(1)], Some("a")),
        ] {
            assert_eq!(default_gateway_network(&candidates), expected, "{candidates:?}");
        }
    }

    #[test]
    fn dns_names_are_unique_and_in_dockers_order() {
        let aliases = ["db".to_owned(), "web".to_owned()];

        let names = dns_names("web", &aliases, "0123456789abcdef", "0123456789ab");

        assert_eq!(names, ["web", "db", "0123456789ab"]);
        assert_eq!(dns_names("web", &[], "0123456789abcdef", "box"), ["web", "0123456789ab", "box"]);
    }

    #[test]
    fn addresses_can_be_requested_in_user_defined_subnets() {
        let subnet = "10.9.0.0/24".parse().ok();
        for (address, subnet, expected) in [
            ("", None, Ok(None)),
            ("10.9.0.7", subnet, Ok(Some(Ipv4Addr::new(10, 9, 0, 7)))),
            ("10.9.0.7", None, Err("networks with user configured subnets")),
            ("10.8.0.7", subnet, Err("no configured subnet contains IP address 10.8.0.7")),
            ("x", subnet, Err("invalid IPv4 address: x")),
        ] {
            let ipam = EndpointIpam { ipv4_address: address.into(), ..EndpointIpam::default() };
            let settings = EndpointSettings { ipam_config: Some(ipam), ..EndpointSettings::default() };

            match (requested_addresses(&settings, subnet), expected) {
                (Ok(addresses), Ok(address)) => assert_eq!(addresses.address, address),
                (Err(error), Err(text)) => assert!(error.message().contains(text), "{}", error.message()),
                (actual, expected) => panic!("{address}: {actual:?}, not {expected:?}"),
            }
        }
    }

    #[test]
    fn ipv6_addresses_can_be_requested_where_ipv6_is_on() {
        let subnet = "fd00::/64".parse().ok();
        for (address, subnet, disable_ipv6, expected) in [
            ("", None, "0", "Any"),
            ("", subnet, "1", "Disabled"),
            ("fd00::7", subnet, "0", "Address(fd00::7)"),
            ("fd00::7", subnet, "1", "conflicts with the sysctl"),
            ("fd00::7", None, "0", "created with --ipv6"),
            ("fd01::7", subnet, "0", "no configured subnet contains"),
            ("10.0.0.7", subnet, "0", "invalid IPv6 address"),
        ] {
            let ipam = EndpointIpam { ipv6_address: address.into(), ..EndpointIpam::default() };
            let settings = EndpointSettings { ipam_config: Some(ipam), ..EndpointSettings::default() };
            let sysctls = [("net.ipv6.conf.all.disable_ipv6".to_owned(), disable_ipv6.to_owned())].into();

            let request = requested_ipv6(&HostConfig { sysctls, ..HostConfig::default() }, &settings, subnet);

            assert!(format!("{request:?}").contains(expected), "{address}: {request:?}");
        }
    }

    #[test]
    fn inspected_endpoint_keeps_only_what_was_requested() {
        for (mac, expected) in [("02:42:0a:09:00:07", ""), ("02:42:0a:09:00:08", "02:42:0a:09:00:08")] {
            let requested = EndpointSettings { aliases: vec!["db".into()], ..EndpointSettings::default() };
            let inspected = EndpointSettings {
                mac_address: mac.into(),
                ip_address: "10.9.0.7".into(),
                endpoint_id: "old".into(),
                ..requested.clone()
            };

            let settings = without_assigned_values(inspected, "n1");

            assert_eq!(
                settings,
                EndpointSettings { mac_address: expected.into(), network_id: "n1".into(), ..requested }
            );
        }
    }

    #[test]
    fn overlays_accept_only_derived_mac_addresses() {
        assert!(check_overlay_mac(Some([2, 0x42, 10, 0, 1, 7]), "back").is_ok());
        let refused = check_overlay_mac(Some([2, 0, 0, 0, 0, 7]), "back").unwrap_err();
        assert!(refused.message().contains("leave out --mac-address"));
    }

    #[test]
    fn endpoint_ids_are_unique() {
        assert_eq!(endpoint_id("0f1e", "ff00"), "f01e");
        assert_ne!(endpoint_id("aa11", "bb22"), endpoint_id("aa11", "bb23"));
        assert_eq!(endpoint_id("0f1e", "gz"), "0c1e");
    }
}
