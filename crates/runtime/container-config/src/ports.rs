//! Published ports: parsing of port bindings, and their representation in the Engine API.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use engine_json::container::{Config, HostConfig, Port, PortBinding};
use network::{HostPort, Protocol};

use crate::Error;

/// The maximum number of ports that the ranges of one container expand to: more than all ports of TCP and UDP.
const PORTS_MAX: usize = 200_000;

/// A request to publish a container port on the first free one of several host ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortRequest {
    /// The host address; `None` selects the network's default address.
    pub host_ip: Option<IpAddr>,
    /// The acceptable host ports in the order in which they are tried. 0 selects an ephemeral port.
    pub candidates: RangeInclusive<u16>,
    /// The container port.
    pub target: u16,
    pub protocol: Protocol,
}

impl PortRequest {
    /// Returns the host port for the given attempt, or `None` if there are no more candidates. `default_ip` is the host
    /// address for requests without one.
    pub fn host_port(&self, attempt: usize, default_ip: Ipv4Addr) -> Option<HostPort> {
        let published = self.candidates.clone().nth(attempt)?;
        let host_ip = self.host_ip.unwrap_or(default_ip.into());
        Some(HostPort { host_ip, published, target: self.target, protocol: self.protocol })
    }
}

/// Returns the ports to publish: the port bindings and, with `--publish-all`, the remaining exposed ports.
pub fn requested_ports(config: &Config, host_config: &HostConfig) -> Result<Vec<PortRequest>, Error> {
    let mut requests = Vec::new();
    let mut count = 0_usize;
    let mut deduct = |ports: usize| {
        count = count.saturating_add(ports);
        if count > PORTS_MAX {
            let reason =
                format!("a container may publish {PORTS_MAX} ports: use smaller ranges, or the network host");
            return Err(Error::invalid(reason));
        }
        Ok(())
    };
    for (port_spec, bindings) in &host_config.port_bindings {
        let (targets, protocol) = parse_container_ports(port_spec)?;
        deduct(targets.len().saturating_mul(bindings.len().max(1)))?;
        let hosts = parse_bindings(bindings)?;
        for target in targets {
            let request = |(host_ip, candidates)| PortRequest { host_ip, candidates, target, protocol };
            requests.extend(hosts.iter().cloned().map(request));
            if bindings.is_empty() {
                requests.push(ephemeral_port(target, protocol));
            }
        }
    }
    if host_config.publish_all_ports {
        let mut published: BTreeSet<_> =
            requests.iter().map(|request| (request.target, request.protocol.name())).collect();
        for port_spec in config.exposed_ports.keys() {
            let (targets, protocol) = parse_container_ports(port_spec)?;
            deduct(targets.len())?;
            let remaining = targets.filter(|target| published.insert((*target, protocol.name())));
            requests.extend(remaining.map(|target| ephemeral_port(target, protocol)));
        }
    }
    Ok(requests)
}

/// An address of the host with the ports to try.
type HostPorts = (Option<IpAddr>, RangeInclusive<u16>);

/// Parses bindings, without those on IPv6 whose host port is also bound on `0.0.0.0`, which includes IPv6.
fn parse_bindings(bindings: &[PortBinding]) -> Result<Vec<HostPorts>, Error> {
    let on_all = bindings.iter().filter(|binding| binding.host_ip == "0.0.0.0");
    let covered: BTreeSet<&String> = on_all.map(|binding| &binding.host_port).collect();
    let mut hosts = Vec::new();
    for binding in bindings {
        let candidates = parse_host_ports(&binding.host_port)?;
        let host_ip = parse_host_ip(&binding.host_ip)?;
        if !(binding.host_ip.contains(':') && covered.contains(&binding.host_port)) {
            hosts.push((host_ip, candidates));
        }
    }
    Ok(hosts)
}

fn ephemeral_port(target: u16, protocol: Protocol) -> PortRequest {
    PortRequest { host_ip: None, candidates: 0..=0, target, protocol }
}

/// Parses a container port such as `80/tcp` or `8000-8010/udp`.
fn parse_container_ports(text: &str) -> Result<(RangeInclusive<u16>, Protocol), Error> {
    let refuse = || Error::invalid(format!("invalid port specification: \"{text}\""));
    let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let protocol = match protocol.to_ascii_lowercase().as_str() {
        "tcp" => Protocol::Tcp,
        "udp" => Protocol::Udp,
        "sctp" => {
            return Err(Error::invalid(format!("port {text} cannot be published: use tcp or udp")));
        }
        _ => return Err(refuse()),
    };
    let range = parse_port_range(ports).filter(|range| !range.contains(&0)).ok_or_else(refuse)?;
    Ok((range, protocol))
}

fn parse_host_ports(text: &str) -> Result<RangeInclusive<u16>, Error> {
    if text.is_empty() {
        return Ok(0..=0);
    }
    parse_port_range(text).ok_or_else(|| Error::invalid(format!("invalid port specification: \"{text}\"")))
}

fn parse_port_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last) = (first.parse::<u16>().ok()?, last.parse::<u16>().ok()?);
    (first <= last).then_some(first..=last)
}

/// Parses the host address of a binding. `::` stands for all addresses, as does `0.0.0.0`.
fn parse_host_ip(text: &str) -> Result<Option<IpAddr>, Error> {
    let refuse =
        |reason: &str| Err(Error::invalid(format!("invalid host address {text:?} of a port: {reason}")));
    match text
        .trim_start_matches('[')
        .trim_end_matches(']')
        .parse::<IpAddr>()
        .map(|address| address.to_canonical())
    {
        Err(_) if text.is_empty() => Ok(None),
        Err(_) => refuse("expected an address such as 127.0.0.1 or ::1"),
        Ok(address) if address.is_unspecified() => Ok(Some(Ipv4Addr::UNSPECIFIED.into())),
        Ok(IpAddr::V6(address)) if address.is_unicast_link_local() => {
            refuse("use one that is not link-local")
        }
        Ok(address) => Ok(Some(address)),
    }
}

/// Returns the ports as shown by inspect: published ports with their bindings, exposed ports without.
pub fn port_map(config: &Config, host_ports: &[HostPort]) -> BTreeMap<String, Option<Vec<PortBinding>>> {
    let mut ports: BTreeMap<String, Option<Vec<PortBinding>>> =
        config.exposed_ports.keys().map(|port| (port.clone(), None)).collect();
    for port in host_ports {
        let binding =
            PortBinding { host_ip: port.host_ip.to_string(), host_port: port.published.to_string() };
        let key = format!("{}/{}", port.target, port.protocol.name());
        ports.entry(key).or_default().get_or_insert_default().push(binding);
    }
    ports
}

/// Returns the ports as shown in lists.
pub fn port_list(config: &Config, host_ports: &[HostPort]) -> Vec<Port> {
    let published = host_ports.iter().map(|port| Port {
        ip: port.host_ip.to_string(),
        private_port: port.target,
        public_port: port.published,
        kind: port.protocol.name().to_owned(),
    });
    let is_published = |target: u16, kind: &str| {
        host_ports.iter().any(|port| port.target == target && port.protocol.name() == kind)
    };
    let exposed = config.exposed_ports.keys().filter_map(|port_spec| {
        let (port, kind) = port_spec.split_once('/').unwrap_or((port_spec, "tcp"));
        let private_port = port.parse().ok().filter(|port| !is_published(*port, kind))?;
        Some(Port { private_port, kind: kind.to_owned(), ..Port::default() })
    });
    let ports: BTreeSet<Port> = published.chain(exposed).collect();
    ports.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use engine_json::EmptyObject;

    use super::*;

    fn formatted_requests(bindings: &[(&str, &str)], all: bool, exposed: &[&str]) -> Result<String, Error> {
        let mut host_config = HostConfig { publish_all_ports: all, ..HostConfig::default() };
        for (target, host) in bindings {
            let (host_ip, host_port) = host.rsplit_once(':').unwrap_or(("", host));
            let binding = PortBinding { host_ip: host_ip.into(), host_port: host_port.into() };
            host_config.port_bindings.entry((*target).to_owned()).or_default().push(binding);
        }
        let exposed_ports = exposed.iter().map(|port| ((*port).to_owned(), EmptyObject {})).collect();
        let config = Config { exposed_ports, ..Config::default() };
        let format_request = |request: &PortRequest| {
            let ports: Vec<_> = request.candidates.clone().map(|port| port.to_string()).collect();
            format!(
                "{}:{}→{}/{}",
                request.host_ip.map_or("any".into(), |ip| ip.to_string()),
                ports.join(","),
                request.target,
                request.protocol.name()
            )
        };
        Ok(requested_ports(&config, &host_config)?.iter().map(format_request).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn port_requests_are_parsed() {
        for (bindings, all, exposed, expected) in [
            (&[("80/tcp", "8080")][..], false, &[][..], "any:8080→80/tcp"),
            (
                &[("80/tcp", "127.0.0.1:8080"), ("80/tcp", "")],
                false,
                &[],
                "127.0.0.1:8080→80/tcp any:0→80/tcp",
            ),
            (&[("80/tcp", "0.0.0.0:80")], false, &[], "0.0.0.0:80→80/tcp"),
            (
                &[("80/tcp", "::1:80"), ("80/tcp", "127.0.0.1:80")],
                false,
                &[],
                "::1:80→80/tcp 127.0.0.1:80→80/tcp",
            ),
            (&[("80/tcp", ":::80"), ("80/tcp", "0.0.0.0:80")], false, &[], "0.0.0.0:80→80/tcp"),
            (&[("53/udp", "5000-5002")], false, &["80/tcp"], "any:5000,5001,5002→53/udp"),
            (&[("80/tcp", "80")], true, &["80/tcp", "443/tcp"], "any:80→80/tcp any:0→443/tcp"),
        ] {
            assert_eq!(formatted_requests(bindings, all, exposed).unwrap(), expected);
        }
    }

    #[test]
    fn all_ranges_of_a_container_share_a_limit() {
        let exposed = ["1-65535/tcp", "2-65535/tcp", "3-65535/tcp", "4-65535/tcp"];

        let bound = formatted_requests(&[("1-65535/tcp", "1-65535"); 4], false, &[]);
        let all = formatted_requests(&[], true, &exposed);

        for result in [bound, all] {
            assert!(result.unwrap_err().to_string().contains("may publish 200000 ports"));
        }
    }

    #[test]
    fn invalid_ports_are_refused() {
        for (target, host) in [
            ("0/tcp", "1"),
            ("x", "1"),
            ("80/sctp", "1"),
            ("80", "9-8"),
            ("80", "70000"),
            ("80", "fe80::1:80"),
        ] {
            assert!(formatted_requests(&[(target, host)], false, &[]).is_err(), "{target} {host}");
        }
    }

    #[test]
    fn ports_are_shown_as_in_docker() {
        let exposed_ports = ["80/tcp", "53/udp"].map(|port| (port.to_owned(), EmptyObject {})).into();
        let config = Config { exposed_ports, ..Config::default() };
        let host_ports = [HostPort {
            host_ip: Ipv4Addr::UNSPECIFIED.into(),
            published: 8080,
            target: 80,
            protocol: Protocol::Tcp,
        }];

        let map = port_map(&config, &host_ports);
        let list = port_list(&config, &host_ports);

        assert_eq!(map["53/udp"], None);
        assert_eq!(map["80/tcp"].as_ref().unwrap()[0].host_port, "8080");
        assert_eq!(list.len(), 2);
        assert_eq!((list[0].private_port, list[1].public_port), (53, 8080));
    }
}
