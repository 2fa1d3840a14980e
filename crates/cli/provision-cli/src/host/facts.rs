//! Reads the state of this host, and changes nothing.

use std::net::{IpAddr, Ipv4Addr, TcpStream};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use client::{EngineClient, Route};
use engine_json::Info;
use provision::{Api, BRIDGE_ZONE, Cluster, Daemon, Facts, Firewall, Membership, Port, System};

use super::{DaemonSetup, SOCKET, run};
use crate::cluster;

pub const BINARY: &str = "/usr/local/bin/drover";
pub const GROUP_DEFAULT: &str = "docker";
const PACKAGED_BINARY: &str = "/usr/bin/drover";
/// The time for a join or a restart that an interrupted command has begun.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(15);
const ONLY_IPV6: &str = "has no default route for IPv4, so its tasks cannot connect to hosts outside of the cluster; \
    they have no IPv6, and need an IPv4 address or a NAT gateway for the host";

pub async fn read(engine: &EngineClient, setup: DaemonSetup, user: &str) -> Facts {
    let state = cluster::wait(SETTLE_TIMEOUT, || membership(engine, &setup)).await;
    let (membership, cluster) =
        state.unwrap_or_else(|error| (Membership::Unknown { cause: format!("{error:#}") }, None));
    let version =
        installed_binary().map(|binary| run(&[binary, "--version"]).unwrap_or_else(|_| binary.to_owned()));
    let is_accessible = is_accessible(user);
    let mut system = setup.system;
    if !is_accessible && !is_root(user) && matches!(setup.group.as_deref(), Some("root" | "0")) {
        system.errors.push("its daemon.json reserves the socket for root; log in as root".to_owned());
    }
    if has_only_ipv6(&system) {
        system.warnings.push(ONLY_IPV6.to_owned());
    }
    Facts {
        system,
        firewall: firewall(),
        has_systemd: has_systemd(),
        has_dockerd: setup.has_dockerd,
        daemon: daemon(setup.group.as_deref().unwrap_or(GROUP_DEFAULT)),
        outdated_version: version.filter(|text| format_of(text).is_none_or(|format| format < setup.format)),
        is_accessible,
        api: if setup.has_api && is_api_open() { Api::Open } else { Api::Closed },
        membership,
        cluster,
    }
}

fn has_only_ipv6(system: &System) -> bool {
    let is_routable = |address: IpAddr| matches!(address, IpAddr::V6(it) if !it.is_unicast_link_local());
    system.addresses.iter().any(|(address, _)| is_routable(*address))
        && std::fs::read_to_string("/proc/net/route").is_ok_and(|routes| !has_default_route(&routes))
}

fn has_default_route(routes: &str) -> bool {
    const MASK_COLUMN: usize = 7;
    routes.lines().any(|line| line.split_whitespace().nth(MASK_COLUMN) == Some("00000000"))
}

fn daemon(group: &str) -> Daemon {
    if !is_running() {
        return Daemon::Stopped;
    }
    let has_group =
        run(&["stat", "-L", "-c", "%g:%G", SOCKET]).is_ok_and(|text| text.split(':').any(|it| it == group));
    if has_group { Daemon::Running } else { Daemon::RunningWithoutGroup }
}

pub async fn membership(engine: &EngineClient, setup: &DaemonSetup) -> Result<(Membership, Option<Cluster>)> {
    if !is_running() {
        ensure!(!setup.has_cluster_state, "its daemon is stopped; start it");
        return Ok((Membership::None, None));
    }
    let Info { swarm, .. } = engine.get(Route::new("/info")).await?;
    match swarm.local_node_state.as_str() {
        "inactive" => Ok((Membership::None, None)),
        "active" => {
            let cluster = if swarm.control_available { Some(cluster::read(engine).await?) } else { None };
            Ok((Membership::Node { id: swarm.node_id }, cluster))
        }
        state => bail!("the state of the node is `{state}`; see `drover info` there"),
    }
}

/// Parses the output of `drover --version`.
fn format_of(version: &str) -> Option<u32> {
    version.rsplit_once("format ")?.1.strip_suffix(')')?.parse().ok()
}

fn firewall() -> Option<Firewall> {
    if run(&["ufw", "status"]).is_ok_and(|status| status.starts_with("Status: active")) {
        return Some(Firewall::Ufw);
    }
    run(&["firewall-cmd", "--state"]).ok()?;
    let default = run(&["firewall-cmd", "--get-default-zone"]).ok()?;
    let active = run(&["firewall-cmd", "--get-active-zones"]).ok()?;
    Some(Firewall::Firewalld { zones: zones_with_links(&active).chain([default]).collect() })
}

/// Returns the zones that have links of the host. One with sources alone may be a list of blocked addresses.
fn zones_with_links(active_zones: &str) -> impl Iterator<Item = String> {
    let pairs = active_zones.lines().zip(active_zones.lines().skip(1));
    let zones = pairs.filter(|(_, next)| next.trim_start().starts_with("interfaces:"));
    let names = zones.filter_map(|(line, _)| line.split_whitespace().next());
    names.filter(|name| *name != BRIDGE_ZONE).map(str::to_owned)
}

pub fn installed_binary() -> Option<&'static str> {
    [BINARY, PACKAGED_BINARY].into_iter().find(|path| Path::new(path).exists())
}

pub fn has_systemd() -> bool {
    Path::new("/run/systemd/system").exists()
}

pub fn is_running() -> bool {
    UnixStream::connect(SOCKET).is_ok()
}

pub fn is_api_open() -> bool {
    let address = (Ipv4Addr::LOCALHOST, Port::API.number()).into();
    TcpStream::connect_timeout(&address, Duration::from_secs(1)).is_ok()
}

pub fn is_root(user: &str) -> bool {
    run(&["id", "-u", "--", user]).is_ok_and(|id| id == "0")
}

/// Returns `true` if the next login of a user can use the daemon.
pub fn is_accessible(user: &str) -> bool {
    let is_member = |group: u32| {
        run(&["id", "-G", "--", user]).is_ok_and(|ids| ids.split(' ').any(|id| id.parse() == Ok(group)))
    };
    is_running() && (is_root(user) || std::fs::metadata(SOCKET).is_ok_and(|socket| is_member(socket.gid())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_of_programs_is_parsed() {
        let zones =
            "drop\n  sources: 192.0.2.1\npublic (default)\n  interfaces: eth0\ninternal\n  interfaces: eth1";

        assert_eq!(zones_with_links(zones).collect::<Vec<_>>(), ["public", "internal"]);
        assert_eq!(zones_with_links("drover-bridges\n  interfaces: drover0").count(), 0);
        assert!(has_default_route("Iface Destination\neth0\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0"));
        assert!(!has_default_route(
            "Iface Destination\neth0\t000200C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0"
        ));
        assert_eq!(format_of("drover 0.1.0 (commit abc, format 5)"), Some(5));
        assert_eq!(format_of("drover 0.1.0"), None);
    }
}
