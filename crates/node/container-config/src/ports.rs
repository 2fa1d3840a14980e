//! Published ports: parsing of port bindings, and their representation in the Engine API.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use container_json::{Config, HostConfig, Port, PortBinding};
use network::{HostPort, Protocol};

use crate::Error;

/// A request to publish a container port on the first free one of several host ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortRequest {
    /// The host address; `None` selects the network's default address.
    pub host_ip: Option<IpAddr>,
    /// The acceptable host ports in the order in which they are tried. 0 selects an ephemeral port.
    pub candidates: Vec<u16>,
    /// The container port.
    pub target: u16,
    pub protocol: Protocol,
}

impl PortRequest {
    /// Returns the host port for the given attempt, or `None` if there are no more candidates. `default_ip` is the host
    /// address for requests without one.
    pub fn host_port(&self, attempt: usize, default_ip: Ipv4Addr) -> Option<HostPort> {
        let published = *self.candidates.get(attempt)?;
        let host_ip = self.host_ip.unwrap_or(default_ip.into());
        Some(HostPort { host_ip, published, target: self.target, protocol: self.protocol })
    }
}

/// Returns the ports to publish: the port bindings and, with `--publish-all`, the remaining exposed ports.
pub fn requested_ports(config: &Config, host_config: &HostConfig) -> Result<Vec<PortRequest>, Error> {
    let mut requests = Vec::new();
    for (port_spec, bindings) in &host_config.port_bindings {
        let (targets, protocol) = parse_container_ports(port_spec)?;
        for target in targets {
            for binding in bindings.iter().filter(|binding| !is_covered(binding, bindings)) {
                let candidates = parse_host_ports(&binding.host_port)?;
                requests.push(PortRequest {
                    host_ip: parse_host_ip(&binding.host_ip)?,
                    candidates,
                    target,
                    protocol,
                });
            }
            if bindings.is_empty() {
                requests.push(ephemeral_port(target, protocol));
            }
        }
    }
    if host_config.publish_all_ports {
        for port_spec in config.exposed_ports.keys() {
            let (targets, protocol) = parse_container_ports(port_spec)?;
            for target in targets {
                if !requests.iter().any(|request| (request.target, request.protocol) == (target, protocol)) {
                    requests.push(ephemeral_port(target, protocol));
                }
            }
        }
    }
    Ok(requests)
}

/// Returns `true` for a binding on IPv6 whose host port is also bound on `0.0.0.0`, which includes IPv6.
fn is_covered(binding: &PortBinding, all: &[PortBinding]) -> bool {
    let covers = |other: &PortBinding| other.host_ip == "0.0.0.0" && other.host_port == binding.host_port;
    binding.host_ip.contains(':') && parse_host_ip(&binding.host_ip).is_ok() && all.iter().any(covers)
}

fn ephemeral_port(target: u16, protocol: Protocol) -> PortRequest {
    PortRequest { host_ip: None, candidates: vec![0], target, protocol }
}

/// Parses a container port such as `80/tcp` or `8000-8010/udp`.
fn parse_container_ports(text: &str) -> Result<(Vec<u16>, Protocol), Error> {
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

fn parse_host_ports(text: &str) -> Result<Vec<u16>, Error> {
    if text.is_empty() {
        return Ok(vec![0]);
    }
    parse_port_range(text).ok_or_else(|| Error::invalid(format!("invalid port specification: \"{text}\"")))
}

fn parse_port_range(text: &str) -> Option<Vec<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last) = (first.parse::<u16>().ok()?, last.parse::<u16>().ok()?);
    (first <= last).then(|| (first..=last).collect())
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
            let ports: Vec<_> = request.candidates.iter().map(u16::to_string).collect();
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
