//! Links (`--link`): names under which one container finds another.
//!
//! On user-defined networks a link is a DNS name for the linking container alone. On the default bridge it is an entry
//! in `/etc/hosts` and a set of environment variables.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::str::FromStr;

use engine_json::container::{Config, EndpointSettings, HostConfig};

use crate::Error;
use crate::check::NetworkMode;

/// A link to another container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// The name or ID of the other container.
    pub target: String,
    /// The name under which the linking container finds it.
    pub alias: String,
}

impl FromStr for Link {
    type Err = Error;

    /// Parses `NAME`, `NAME:ALIAS`, or `/NAME:/CONTAINER/ALIAS` as inspect shows it.
    fn from_str(text: &str) -> Result<Link, Error> {
        let (target, alias) = text.split_once(':').unwrap_or((text, text));
        let (target, alias) = (target.trim_start_matches('/'), alias.rsplit('/').next().unwrap_or(alias));
        let is_name = |name: &str| {
            !name.is_empty()
                && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_'))
        };
        if !is_name(target) || !is_name(alias) {
            return Err(Error::invalid(format!("bad format for links: {text}: expected NAME or NAME:ALIAS")));
        }
        Ok(Link { target: target.to_owned(), alias: alias.to_owned() })
    }
}

impl Link {
    /// Returns the link as inspect shows it for the container with this name.
    pub fn format(&self, container: &str) -> String {
        format!("/{}:/{container}/{}", self.target, self.alias)
    }
}

/// Validates a list of links.
pub(crate) fn check(links: &[String]) -> Result<(), Error> {
    links.iter().try_for_each(|text| text.parse::<Link>().map(drop))
}

/// Returns the links of a container on one of its networks: those of the endpoint, and those of the container if its
/// network mode is of the same kind, the default bridge or a user-defined network. An alias occurs once.
pub fn on_network(host_config: &HostConfig, network: &str, endpoint: &EndpointSettings) -> Vec<Link> {
    let is_bridge = |name: &str| matches!(NetworkMode::parse(name), Ok(NetworkMode::Bridge));
    let is_inherited = is_bridge(network) == is_bridge(&host_config.network_mode);
    let inherited = host_config.links.iter().filter(|_| is_inherited);
    let links = endpoint.links.iter().chain(inherited).filter_map(|text| text.parse::<Link>().ok());
    let mut aliases = BTreeSet::new();
    links.filter(|link| aliases.insert(link.alias.clone())).collect()
}

/// A running container that a link on the default bridge leads to.
#[derive(Debug, Clone, PartialEq)]
pub struct LinkedContainer {
    pub alias: String,
    pub name: String,
    /// The addresses on the default bridge, that of IPv4 first.
    pub addresses: Vec<IpAddr>,
    pub config: Config,
}

impl LinkedContainer {
    /// Returns the names of its entries in `/etc/hosts`.
    pub fn host_names(&self) -> String {
        let LinkedContainer { alias, name, addresses: _, config } = self;
        let name = if name == alias { "" } else { name };
        format!("{alias} {} {name}", config.hostname).trim_end().to_owned()
    }

    /// Returns the environment variables that describe it to the linking container with this name.
    pub fn environment(&self, container: &str) -> Vec<String> {
        let prefix = self.alias.to_ascii_uppercase().replace('-', "_");
        let mut variables = vec![format!("{prefix}_NAME=/{container}/{}", self.alias)];
        let ports = self.config.exposed_ports.keys().filter_map(|port| {
            let (number, protocol) = port.split_once('/').unwrap_or((port, "tcp"));
            Some((protocol, number.parse::<u16>().ok()?))
        });
        let ports: BTreeSet<(&str, u16)> = ports.collect();
        if let Some(address) = self.addresses.first() {
            let url = |(protocol, port): &(&str, u16)| format!("{protocol}://{address}:{port}");
            variables.extend(ports.first().map(|first| format!("{prefix}_PORT={}", url(first))));
            for exposed @ (protocol, port) in &ports {
                let key = format!("{prefix}_PORT_{port}_{}", protocol.to_ascii_uppercase());
                variables.extend([
                    format!("{key}={}", url(exposed)),
                    format!("{key}_ADDR={address}"),
                    format!("{key}_PORT={port}"),
                    format!("{key}_PROTO={protocol}"),
                ]);
            }
        }
        let is_shared =
            |entry: &&String| entry.split_once('=').is_some_and(|(key, _)| !matches!(key, "HOME" | "PATH"));
        variables
            .extend(self.config.env.iter().filter(is_shared).map(|entry| format!("{prefix}_ENV_{entry}")));
        variables
    }

    /// Returns the contents of `/etc/hosts` with the present addresses of this container in place of earlier ones.
    pub fn update_hosts(&self, hosts: &str) -> String {
        // Entries of `--add-host` have a single name.
        let is_earlier = |line: &str| {
            let mut names = line.split_whitespace().skip(1);
            names.next() == Some(&self.alias) && names.next().is_some()
        };
        let kept = hosts.lines().filter(|line| !is_earlier(line)).map(|line| format!("{line}\n"));
        kept.chain(self.addresses.iter().map(|address| format!("{address}\t{}\n", self.host_names())))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn database() -> LinkedContainer {
        let config = r#"{"Hostname": "0123", "Env": ["USER=a", "PATH=/bin"], "ExposedPorts": {"53/udp": {}, "80/tcp": {}}}"#;
        LinkedContainer {
            alias: "my-db".into(),
            name: "db".into(),
            addresses: vec![[172, 17, 0, 5].into()],
            config: engine_json::decode(config.as_bytes()).unwrap(),
        }
    }

    #[test]
    fn links_are_parsed_as_typed_and_as_inspected() {
        for (text, expected) in [
            ("db", Some("/db:/web/db")),
            ("db:sql", Some("/db:/web/sql")),
            ("/db:/old/sql", Some("/db:/web/sql")),
            ("/db:/sql", Some("/db:/web/sql")),
            ("", None),
            ("db:", None),
            ("db:a:b", None),
            ("db:a b", None),
        ] {
            let formatted = text.parse::<Link>().ok().map(|link| link.format("web"));

            assert_eq!(formatted.as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn links_of_the_container_apply_to_networks_like_that_of_its_mode() {
        for (mode, network, expected) in [
            ("default", "bridge", "own:a db:b"),
            ("default", "front", "own:a"),
            ("front", "back", "own:a db:b"),
            ("front", "bridge", "own:a"),
        ] {
            let links = vec!["db:a".to_owned(), "db:b".to_owned()];
            let host_config = HostConfig { network_mode: mode.into(), links, ..HostConfig::default() };
            let endpoint = EndpointSettings { links: vec!["own:a".into()], ..EndpointSettings::default() };

            let links = on_network(&host_config, network, &endpoint);

            let links: Vec<_> = links.iter().map(|link| format!("{}:{}", link.target, link.alias)).collect();
            assert_eq!(links.join(" "), expected, "{mode} {network}");
        }
    }

    #[test]
    fn environment_has_the_ports_and_variables_of_the_target() {
        let variables = database().environment("web");

        for expected in [
            "MY_DB_NAME=/web/my-db",
            "MY_DB_PORT=tcp://172.17.0.5:80",
            "MY_DB_PORT_53_UDP=udp://172.17.0.5:53",
            "MY_DB_PORT_80_TCP_ADDR=172.17.0.5",
            "MY_DB_ENV_USER=a",
        ] {
            assert!(variables.iter().any(|variable| variable == expected), "{expected} in {variables:?}");
        }
        assert_eq!(variables.len(), 11, "{variables:?}");
    }

    #[test]
    fn update_of_hosts_replaces_only_the_entry_of_the_link() {
        let hosts = "192.0.2.1\tmy-db\n172.17.0.2\tmy-db 9999 db\n172.17.0.3\tweb\n";

        let updated = database().update_hosts(hosts);

        assert_eq!(updated, "192.0.2.1\tmy-db\n172.17.0.3\tweb\n172.17.0.5\tmy-db 0123 db\n");
    }
}
