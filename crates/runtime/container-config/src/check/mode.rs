//! Validation of the network, IPC, PID and UTS modes.

use engine_json::container::{Config, EndpointSettings, HostConfig, NetworkingConfig};

use crate::spec::ExtraHost;
use crate::{Error, IpcMode, PidMode, endpoint_options, links};

/// The network mode of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkMode {
    /// The default bridge network.
    Bridge,
    /// No network except the loopback interface.
    None,
    /// The host's network namespace.
    Host,
    /// The network namespace of the container with this name or ID.
    Container(String),
    /// A user-defined network, by name or ID.
    Named(String),
}

impl NetworkMode {
    /// Parses a network mode. The existence of a user-defined network is not checked.
    pub fn parse(text: &str) -> Result<NetworkMode, Error> {
        match (text, peer_container(text)) {
            ("" | "default" | "bridge", _) => Ok(NetworkMode::Bridge),
            ("none", _) => Ok(NetworkMode::None),
            ("host", _) => Ok(NetworkMode::Host),
            (_, Some("")) | ("container", _) => {
                Err(Error::invalid("invalid network mode: invalid container format container:<name|id>"))
            }
            (_, Some(name)) => Ok(NetworkMode::Container(name.to_owned())),
            (name, None) => Ok(NetworkMode::Named(name.to_owned())),
        }
    }

    /// Returns the effective network mode, which is [`NetworkMode::None`] if networking is disabled.
    pub fn effective(config: &Config, host_config: &HostConfig) -> Result<NetworkMode, Error> {
        if config.network_disabled {
            return Ok(NetworkMode::None);
        }
        NetworkMode::parse(&host_config.network_mode)
    }

    /// Returns the name of the network that the mode selects; `None` for another container's namespace.
    pub fn network_name(&self) -> Option<&str> {
        match self {
            NetworkMode::Bridge => Some("bridge"),
            NetworkMode::None => Some("none"),
            NetworkMode::Host => Some("host"),
            NetworkMode::Container(_) => None,
            NetworkMode::Named(name) => Some(name),
        }
    }

    /// Returns `true` if a container in this mode can be connected to and disconnected from networks.
    pub fn can_join_networks(&self) -> bool {
        matches!(self, NetworkMode::Bridge | NetworkMode::Named(_))
    }
}

/// Returns the container in a mode of the form `container:NAME`.
pub fn peer_container(mode: &str) -> Option<&str> {
    mode.strip_prefix("container:")
}

/// Validates the modes and the options that conflict with them.
pub(super) fn check(
    config: &Config,
    host_config: &HostConfig,
    networking: &NetworkingConfig,
) -> Result<(), Error> {
    let network = NetworkMode::parse(&host_config.network_mode)?;
    for (name, settings) in &networking.endpoints_config {
        let endpoint_mode = NetworkMode::parse(name)?;
        if endpoint_mode != network && !(endpoint_mode.can_join_networks() && network.can_join_networks()) {
            return Err(Error::invalid(format!(
                "conflicting options: cannot attach to network {name} and have network mode {}",
                host_config.network_mode
            )));
        }
        check_endpoint(&endpoint_mode, settings)?;
    }
    links::check(&host_config.links)?;
    if !host_config.links.is_empty() && !network.can_join_networks() {
        let mode = &host_config.network_mode;
        return Err(Error::invalid(format!("conflicting options: links and the network mode {mode}")));
    }
    if host_config.uts_mode == "host" && !config.hostname.is_empty() {
        return Err(Error::invalid("conflicting options: hostname and the UTS mode"));
    }
    if let NetworkMode::Container(_) = network {
        check_joined_namespace(config, host_config)?;
    }
    IpcMode::parse(&host_config.ipc_mode)?;
    PidMode::parse(&host_config.pid_mode)?;
    for entry in &host_config.extra_hosts {
        entry.parse::<ExtraHost>()?;
    }
    Ok(())
}

/// Validates the endpoint settings for a network, as far as possible without knowing the network.
pub fn check_endpoint(network: &NetworkMode, settings: &EndpointSettings) -> Result<(), Error> {
    crate::mac_address::parse_mac(&settings.mac_address)?;
    endpoint_options::check(settings)?;
    links::check(&settings.links)?;
    if matches!(network, NetworkMode::Named(_)) {
        return Ok(());
    }
    let ipam = settings.ipam_config.clone().unwrap_or_default();
    if !ipam.ipv4_address.is_empty() || !ipam.ipv6_address.is_empty() {
        return Err(Error::invalid("user specified IP address is supported on user defined networks only"));
    }
    if !settings.aliases.is_empty() {
        return Err(Error::invalid("network-scoped aliases are only supported for user-defined networks"));
    }
    let needs_interface =
        !ipam.link_local_ips.is_empty() || !settings.driver_opts.is_empty() || !settings.links.is_empty();
    if needs_interface && !network.can_join_networks() {
        return Err(Error::invalid(
            "conflicting options: link-local addresses, driver options and links need a network other than host and none",
        ));
    }
    Ok(())
}

/// Checks that a container in this network mode can be connected to or disconnected from a network.
pub fn check_can_connect(mode: &str, network: &str) -> Result<(), Error> {
    let reason = match (NetworkMode::parse(mode)?, network) {
        (_, "host") | (NetworkMode::Host, _) => {
            "container cannot be disconnected from host network or connected to host network"
        }
        (NetworkMode::Container(_), _) => {
            "container sharing network namespace with another container or host cannot be connected to any other network"
        }
        (_, "none") | (NetworkMode::None, _) => {
            "container cannot be connected to multiple networks with one of the networks in private (none) mode"
        }
        (NetworkMode::Bridge | NetworkMode::Named(_), _) => return Ok(()),
    };
    Err(Error::invalid(reason))
}

/// Rejects options that conflict with sharing another container's network namespace.
fn check_joined_namespace(config: &Config, host_config: &HostConfig) -> Result<(), Error> {
    for (is_set, conflict) in [
        (!config.hostname.is_empty(), "hostname and the network mode"),
        (!host_config.dns.is_empty(), "dns and the network mode"),
        (!host_config.extra_hosts.is_empty(), "custom host-to-IP mapping and the network mode"),
        (
            !host_config.port_bindings.is_empty() || host_config.publish_all_ports,
            "port publishing and the container type network mode",
        ),
        (!config.exposed_ports.is_empty(), "port exposing and the container type network mode"),
    ] {
        if is_set {
            return Err(Error::invalid(format!("conflicting options: {conflict}")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::check::tests::error_text;

    #[test]
    fn invalid_modes_and_conflicting_options_are_refused() {
        for (json, expected) in [
            (
                r#"{"HostConfig": {"NetworkMode": "host"}, "NetworkingConfig": {"EndpointsConfig": {"front": {}}}}"#,
                "conflicting options: cannot attach to network front and have network mode host",
            ),
            (
                r#"{"NetworkingConfig": {"EndpointsConfig": {"bridge": {"Aliases": ["a"]}}}}"#,
                "network-scoped aliases are only supported for user-defined networks",
            ),
            (
                r#"{"HostConfig": {"NetworkMode": "container:"}}"#,
                "invalid network mode: invalid container format container:<name|id>",
            ),
            (
                r#"{"Hostname": "h", "HostConfig": {"NetworkMode": "container:x"}}"#,
                "conflicting options: hostname and the network mode",
            ),
            (
                r#"{"HostConfig": {"NetworkMode": "container:x", "PublishAllPorts": true}}"#,
                "conflicting options: port publishing and the container type network mode",
            ),
            (
                r#"{"Hostname": "h", "HostConfig": {"UTSMode": "host"}}"#,
                "conflicting options: hostname and the UTS mode",
            ),
            (
                r#"{"HostConfig": {"NetworkMode": "host", "Links": ["db"]}}"#,
                "conflicting options: links and the network mode host",
            ),
            (
                r#"{"HostConfig": {"Links": ["db:"]}}"#,
                "bad format for links: db:: expected NAME or NAME:ALIAS",
            ),
            (r#"{"HostConfig": {"IpcMode": "mine"}}"#, "invalid IPC mode: mine"),
            (r#"{"HostConfig": {"PidMode": "container:"}}"#, "invalid PID mode: container:"),
            (
                r#"{"NetworkingConfig": {"EndpointsConfig": {"bridge": {"IPAMConfig": {"IPv4Address": "1.2.3.4"}}}}}"#,
                "user specified IP address is supported on user defined networks only",
            ),
            (r#"{"HostConfig": {"ExtraHosts": ["x"]}}"#, "bad format for add-host: \"x\""),
        ] {
            assert_eq!(error_text(json).as_deref(), Some(expected), "{json}");
        }
        assert_eq!(error_text(r#"{"HostConfig": {"PidMode": "container:x", "IpcMode": "host"}}"#), None);
        let both = r#"{"HostConfig": {"NetworkMode": "front"}, "NetworkingConfig": {"EndpointsConfig":
            {"front": {"IPAMConfig": {"IPv4Address": "10.9.0.7"}, "Aliases": ["db"]}, "back": {}}}}"#;
        assert_eq!(error_text(both), None);
    }

    #[test]
    fn only_containers_on_bridge_networks_can_be_connected() {
        for (mode, network, part) in [
            ("default", "front", None),
            ("front", "bridge", None),
            ("front", "host", Some("connected to host network")),
            ("host", "front", Some("connected to host network")),
            ("front", "none", Some("private (none) mode")),
            ("none", "front", Some("private (none) mode")),
            ("container:x", "front", Some("sharing network namespace")),
        ] {
            let error_message =
                super::check_can_connect(mode, network).err().map(|error| error.message().to_owned());

            assert_eq!(error_message.is_some(), part.is_some(), "{mode} {network}");
            assert!(part.is_none_or(|part| error_message.unwrap().contains(part)), "{mode} {network}");
        }
    }
}
