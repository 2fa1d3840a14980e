//! The host's end of `cluster create` and `node add`, with the facts that need the code of the daemon.

use std::net::IpAddr;

use anyhow::{Context, Result};
use daemon::{Listen, Tls};
use docker_host::DockerHost;
use nix::ifaddrs::InterfaceAddress;
use nix::net::if_::{InterfaceFlags, if_nametoindex};
use packet_filter::{Firewall, InputPort, Protocol, tunnel};
use provision_cli::host::{API_ADDRESS, DaemonSetup, Inbound, Inspector, Port, SOCKET, System};

use crate::config::{self, Config};
use crate::daemon_command;

/// The links of containers and virtual machines, whose addresses other hosts do not reach.
const LOCAL_LINK_PREFIXES: [&str; 7] = ["drover", "dwg", "docker", "br-", "virbr", "cni", "podman"];

pub fn run() -> Result<()> {
    let _already_set = rustls::crypto::ring::default_provider().install_default();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(provision_cli::host::serve(Inspector { read_setup, find_missing_rule }))
}

fn read_setup() -> Result<DaemonSetup> {
    let config = Config::read(config::Args::default())?;
    let (warnings, mut errors) = match daemon_command::check_kernel(&config) {
        Ok(warnings) => (warnings, Vec::new()),
        Err(error) => (Vec::new(), vec![error.to_string()]),
    };
    let api = config.api;
    if !api.listen.contains(&Listen::Unix(SOCKET.into())) {
        errors.push(format!("add unix://{SOCKET} to `hosts` in its daemon.json"));
    }
    let has_api = api.tls == Tls::Cluster && api.listen.contains(&Listen::Tcp(API_ADDRESS.to_owned()));
    let has_tcp = api.listen.iter().any(|address| matches!(address, Listen::Tcp(_)));
    let hostname = nix::unistd::gethostname().context("read the host name")?;
    let links = nix::ifaddrs::getifaddrs().context("list the addresses")?;
    let docker = DockerHost::find();
    Ok(DaemonSetup {
        system: System {
            hostname: config.hostname.unwrap_or_else(|| hostname.to_string_lossy().into_owned()),
            addresses: links.filter_map(|link| address_of(&link)).collect(),
            errors,
            warnings,
            is_in_docker_swarm: docker.as_ref().is_some_and(DockerHost::is_in_swarm),
            has_custom_api: !has_api && (has_tcp || matches!(api.tls, Tls::Files(_))),
        },
        format: format_version::FormatVersion::CURRENT.number(),
        config_file: config.file,
        data_root_target: config.data_root_target,
        group: api.group,
        has_dockerd: docker.is_some(),
        is_new: !config.data_root.join(config::LOCK_FILE).exists(),
        has_cluster_state: config.data_root.join("swarm").join(identity::NodeIdentity::FILE).exists(),
        has_api,
    })
}

/// Returns `None` also if the rules cannot be read. The check of the kernel reports that.
fn find_missing_rule(traffic: Inbound) -> Option<String> {
    let (port, links) = match traffic {
        Inbound::Port(port) => (port, outside_links()?),
        // The link does not exist yet, so no rule has its index.
        Inbound::Tunnel(port) => (port, vec![(tunnel::LINK.to_owned(), 0)]),
    };
    let (protocol, port) = match port {
        Port::Tcp(number) => (Protocol::Tcp, number),
        Port::Udp(number) => (Protocol::Udp, number),
    };
    let firewall = Firewall::new(netlink::Socket::open(netlink::Protocol::Netfilter).ok()?);
    let drops = firewall.diff_input(&[InputPort { protocol, port, senders: "", links: &links }]).ok()?;
    drops.into_iter().next().map(|drop| drop.command)
}

/// Returns the names and indices of the links at which other computers may reach this host.
fn outside_links() -> Option<Vec<(String, u32)>> {
    let links = nix::ifaddrs::getifaddrs().ok()?.filter(|link| address_of(link).is_some());
    let names = links.map(|link| link.interface_name);
    Some(names.filter_map(|name| if_nametoindex(name.as_str()).ok().map(|index| (name, index))).collect())
}

fn address_of(link: &InterfaceAddress) -> Option<(IpAddr, u8)> {
    let is_local = link.flags.contains(InterfaceFlags::IFF_LOOPBACK)
        || LOCAL_LINK_PREFIXES.iter().any(|prefix| link.interface_name.starts_with(prefix));
    if is_local || !link.flags.contains(InterfaceFlags::IFF_UP) {
        return None;
    }
    let (address, mask) = (link.address?, link.netmask?);
    let (ip, prefix) = match address.as_sockaddr_in() {
        Some(address) => (IpAddr::V4(address.ip()), mask.as_sockaddr_in()?.ip().to_bits().count_ones()),
        None => {
            (IpAddr::V6(address.as_sockaddr_in6()?.ip()), mask.as_sockaddr_in6()?.ip().to_bits().count_ones())
        }
    };
    Some((ip, u8::try_from(prefix).ok()?))
}
