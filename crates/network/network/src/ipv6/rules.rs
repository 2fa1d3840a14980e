//! Keeps the host's packet filter and its forwarding in line with the IPv6 networks and their containers.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddrV6};

use netlink::Differences;
use packet_filter::{ForwardPolicy, Ipv6Port, Ipv6Rules};

use super::forwarding::{self, FORWARDING};
use crate::controller::NetworkController;
use crate::drift::{Action, CheckResult};
use crate::firewall::forward_policy;
use crate::local::networks::State;
use crate::namespace::is_sysctl;
use crate::{Error, HostPort, LocalAttachmentStatus, LocalNetwork};

impl NetworkController {
    /// Updates the table for IPv6, and then turns forwarding on if a network needs it.
    pub(crate) fn apply_ipv6_rules(&self, state: &State) -> Result<(), Error> {
        // Stored networks with IPv6 must not keep the others from working.
        if !super::is_supported() {
            return Ok(());
        }
        let needs_forwarding = state.networks().any(needs_forwarding);
        let marker = &self.paths.ipv6_forwarding_was_off;
        let mut policy = ForwardPolicy::Accept;
        // Forwarding stays on after the last network is removed, and so must the rule that restricts it.
        if needs_forwarding || marker.exists() {
            let original = forward_policy(marker, FORWARDING)?;
            policy = if self.settings.ip_forward_no_drop { policy } else { original };
        }
        let is_needed =
            policy == ForwardPolicy::Drop || state.networks().any(|network| network.ipv6.is_some());
        let changed = self.locals.ipv6_table.update(is_needed.then(|| rules(state, policy)))?;
        self.conntrack.delete_stale_ipv6_flows(&changed);
        if needs_forwarding { forwarding::enable() } else { Ok(()) }
    }

    /// Checks the table and the forwarding, and repairs them if `action` is to repair.
    pub(crate) fn reconcile_ipv6(&self, action: Action) -> Result<CheckResult, Error> {
        let mut result =
            CheckResult { differences: self.locals.ipv6_table.diff()?, ..CheckResult::default() };
        if action == Action::Repair && !result.differences.is_empty() {
            let ports = self.locals.ipv6_table.recreate().map_err(Error::from);
            result.repaired = ports.map(|ports| self.conntrack.delete_stale_ipv6_flows(&ports));
        }
        let state = self.locals.state();
        if state.networks().any(needs_forwarding) && is_sysctl(FORWARDING, "0") {
            let mut wrong = Differences::default();
            wrong.push(format!("the sysctl {FORWARDING}"), Some("1".into()), Some("0".into()));
            result.differences.extend(wrong.into_vec());
            if action == Action::Repair {
                result.repaired = result.repaired.and(self.apply_ipv6_rules(&state));
            }
        }
        Ok(result)
    }
}

fn needs_forwarding(network: &LocalNetwork) -> bool {
    network.ipv6.is_some() && !network.is_internal && network.local_bridge().is_some()
}

fn rules(state: &State, forward_policy: ForwardPolicy) -> Ipv6Rules {
    let with_subnet = |network: &LocalNetwork| {
        Some((network.local_bridge()?, network.ipv6.as_ref().map(|ipv6| ipv6.subnet)))
    };
    let mut ports = BTreeMap::new();
    for attachment in state.attachments() {
        let Some(address) = published_address(state, attachment) else { continue };
        let redirect =
            |port: &HostPort| Some((ipv6_port(port)?, SocketAddrV6::new(address, port.target, 0, 0)));
        ports.extend(attachment.host_ports.iter().filter_map(redirect));
    }
    Ipv6Rules { bridges: state.networks().filter_map(with_subnet).collect(), ports, forward_policy }
}

/// Returns the IPv6 address that the published ports of a container lead to. The host cannot reach those on macvlans.
fn published_address(state: &State, attachment: &LocalAttachmentStatus) -> Option<std::net::Ipv6Addr> {
    let interface = attachment.ipv6_default_interface()?;
    let network = state.networks().find(|network| network.id == interface.network)?;
    interface.ipv6.filter(|_| needs_forwarding(network)).map(|ipv6| ipv6.address.addr())
}

/// Returns the port as the packet filter redirects it; `None` if it does not.
fn ipv6_port(port: &HostPort) -> Option<Ipv6Port> {
    let address = match port.host_ip {
        all if all.is_unspecified() => None,
        IpAddr::V6(address) if !address.is_loopback() => Some(address),
        IpAddr::V4(_) | IpAddr::V6(_) => return None,
    };
    Some(Ipv6Port { address, protocol: port.protocol, port: port.published })
}
