//! The host's own settings for forwarded packets: its firewall, and its forwarding policy.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use netlink::Socket;
use netlink::link::links;
use netlink::route::addresses;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use packet_filter::{
    BridgeNames, FORWARDING_KINDS, Firewall, FirewallDrop, ForwardPolicy, InputPort, iptables_legacy,
};

use crate::container::LOOPBACK_INDEX;
use crate::controller::NetworkController;
use crate::drift::{Action, CheckResult, Subject};
use crate::ipv6::forwarding::FORWARDING as IPV6_FORWARDING;
use crate::local::networks::Locals;
use crate::namespace::{is_sysctl, set_sysctl};
use crate::{Bridge, Difference, Error, LocalDriver, LocalNetwork, Protocol};

pub(crate) const IPV4_FORWARDING: &str = "net/ipv4/ip_forward";

/// The rules of the host that other programs maintain.
#[derive(Debug)]
pub(crate) struct HostFirewall {
    ruleset: Firewall,
    socket: Arc<Socket>,
    locals: Arc<Locals>,
    /// The drops by `iptables-legacy` that were logged already.
    logged_legacy_drops: Mutex<Vec<FirewallDrop>>,
    /// The ports on which services are published.
    service_ports: Mutex<BTreeSet<(Protocol, u16)>>,
    /// The TCP ports on which the daemon serves other nodes.
    daemon_ports: Mutex<Vec<u16>>,
}

impl HostFirewall {
    pub(crate) fn new(ruleset: Firewall, socket: Arc<Socket>, locals: Arc<Locals>) -> HostFirewall {
        HostFirewall {
            ruleset,
            socket,
            locals,
            logged_legacy_drops: Mutex::default(),
            service_ports: Mutex::default(),
            daemon_ports: Mutex::default(),
        }
    }

    /// Returns the traffic of containers, nodes and clients that the firewall drops.
    fn diff(&self, udp_sockets: &[(IpAddr, u16)]) -> Result<Vec<Difference>, Error> {
        let links = self.bridge_names();
        let dropped = self.ruleset.diff(&links)?;
        let others = [legacy_drops(&links.all), self.blocked_ports(&links.all, udp_sockets)?].concat();
        Ok(dropped.into_iter().chain(others.into_iter().map(Difference::from)).collect())
    }

    /// Accepts the traffic of containers. Returns what was dropped, and the result of the repair.
    fn accept_traffic(&self) -> Result<(Vec<Difference>, Result<(), Error>), Error> {
        self.log_legacy_drops(legacy_drops(&self.locals.container_bridges()));
        let (differences, opened) = self.ruleset.accept_traffic(|| self.bridge_names())?;
        Ok((differences, opened.map_err(Error::from)))
    }

    /// Returns the ports of this host that its firewall blocks for other nodes, or for the clients of services.
    fn blocked_ports(
        &self,
        bridges: &[String],
        udp_sockets: &[(IpAddr, u16)],
    ) -> Result<Vec<FirewallDrop>, Error> {
        let service_ports = self.lock_service_ports().clone();
        if udp_sockets.is_empty() && service_ports.is_empty() {
            return Ok(Vec::new());
        }
        let links = links(&self.socket)?;
        let outside: Vec<(IpAddr, (String, u32))> = addresses(&self.socket)?
            .iter()
            .filter(|found| found.address.is_ipv4() && found.link != LOOPBACK_INDEX)
            .filter_map(|found| {
                let link = links.iter().find(|link| link.index == found.link)?;
                (!bridges.contains(&link.name)).then(|| (found.address, (link.name.clone(), link.index)))
            })
            .collect();
        let towards_clients: Vec<_> = outside
            .iter()
            .map(|(_, link)| link.clone())
            .filter(|(name, _)| name != crate::tunnel::LINK)
            .collect();
        let of_nodes = udp_sockets.iter().filter_map(|&(local, port)| {
            let links = std::slice::from_ref(&outside.iter().find(|(address, _)| *address == local)?.1);
            Some(InputPort { protocol: Protocol::Udp, port, senders: "other nodes", links })
        });
        let mut ports: Vec<_> = of_nodes.collect();
        if !ports.is_empty() {
            // Nodes may reach the daemon over another link than that of the data path.
            ports.extend(self.lock_daemon_ports().iter().map(|&port| InputPort {
                protocol: Protocol::Tcp,
                port,
                senders: "other nodes",
                links: &towards_clients,
            }));
        }
        ports.extend(service_ports.into_iter().map(|(protocol, port)| InputPort {
            protocol,
            port,
            senders: "clients",
            links: &towards_clients,
        }));
        let mut drops = self.ruleset.diff_input(&ports)?;
        drops.dedup();
        Ok(drops)
    }

    pub(crate) fn set_daemon_ports(&self, ports: Vec<u16>) {
        *self.lock_daemon_ports() = ports;
    }

    fn lock_daemon_ports(&self) -> MutexGuard<'_, Vec<u16>> {
        // The list is replaced in a single step.
        self.daemon_ports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_service_ports(&self, ports: BTreeSet<(Protocol, u16)>) {
        *self.lock_service_ports() = ports;
    }

    pub(crate) fn change_service_ports(
        &self,
        removed: &BTreeSet<(Protocol, u16)>,
        added: BTreeSet<(Protocol, u16)>,
    ) {
        let mut ports = self.lock_service_ports();
        for port in removed {
            ports.remove(port);
        }
        ports.extend(added);
    }

    fn lock_service_ports(&self) -> MutexGuard<'_, BTreeSet<(Protocol, u16)>> {
        // Each step leaves the set valid.
        self.service_ports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs drops by `iptables-legacy`, which only the administrator can change; each is logged once until it
    /// is fixed.
    fn log_legacy_drops(&self, dropped: Vec<FirewallDrop>) {
        let mut logged_drops = self.logged_legacy_drops.lock().unwrap_or_else(PoisonError::into_inner);
        for drop in dropped.iter().filter(|drop| !logged_drops.contains(drop)) {
            let difference = Difference::from(drop.clone());
            tracing::warn!(%difference, "the host's firewall drops container traffic");
        }
        *logged_drops = dropped;
    }

    /// Removes the firewall rules for a network that was removed.
    pub(crate) fn remove_network(&self, network: &LocalNetwork) {
        let LocalDriver::Bridge { link, .. } = &network.driver else { return };
        if let Err(error) = self.ruleset.remove_rules(std::slice::from_ref(link)) {
            let error: &dyn std::error::Error = &error;
            tracing::warn!(
                link,
                error,
                "cannot remove the rules of a removed bridge from the host's firewall"
            );
        }
    }

    /// Removes the firewall rules for the host's own bridges.
    pub(crate) fn remove_own_bridges(&self) -> Result<(), Error> {
        Ok(self.ruleset.remove_rules(&Bridge::ALL.map(|bridge| bridge.name().to_owned()))?)
    }

    fn bridge_names(&self) -> BridgeNames {
        BridgeNames { all: self.locals.container_bridges(), ipv6: self.locals.ipv6_bridges() }
    }
}

impl NetworkController {
    /// Checks whether the host's firewall drops container traffic, and accepts that traffic if `action` is to
    /// repair. Only the administrator opens ports of the host itself; a report names those that are blocked.
    pub(crate) fn reconcile_firewall(
        &self,
        action: Action,
    ) -> Result<(Vec<Difference>, Result<(), Error>), Error> {
        match action {
            Action::Report => Ok((self.firewall.diff(&self.udp_sockets())?, Ok(()))),
            Action::Repair => self.firewall.accept_traffic(),
        }
    }

    /// Returns the dropped traffic that only the administrator can accept.
    pub(crate) fn firewall_drops(&self) -> Result<Vec<FirewallDrop>, Error> {
        let bridges = self.locals.container_bridges();
        let ports = self.firewall.blocked_ports(&bridges, &self.udp_sockets())?;
        Ok([self.firewall.ruleset.refused_drops(), legacy_drops(&bridges), ports].concat())
    }

    /// Returns the addresses and UDP ports at which this node expects packets of others: VXLAN, then WireGuard.
    fn udp_sockets(&self) -> Vec<(IpAddr, u16)> {
        let overlays = self.state().overlays.clone();
        let devices = overlays.values().filter_map(|overlay| overlay.tunnel_device());
        let vxlan: BTreeSet<_> = devices.map(|device| (device.local, device.port)).collect();
        let port = self.lock_tunnel().settings().filter(|it| !it.peers.is_empty()).map(|it| it.port);
        vxlan.into_iter().chain(self.state().underlay.map(|link| link.address).zip(port)).collect()
    }

    /// Accepts container traffic in the host's firewall before the first packet arrives. Failures are retried
    /// and reported by the next check.
    pub(crate) fn open_firewall(&self) {
        let passed = self.reconcile_firewall(Action::Repair);
        let check_result = passed.map_or_else(CheckResult::failed, |(differences, repaired)| CheckResult {
            differences,
            repaired,
            ..CheckResult::default()
        });
        self.record_result(Subject::Host, &check_result);
    }

    /// Turns forwarding off if it was off before, unless links of other software rely on it by now. Without the rule
    /// that drops packets of other links, the host would be a router.
    pub(crate) fn restore_forwarding(&self) -> Result<(), Error> {
        let markers = [
            (&self.paths.forwarding_was_off, IPV4_FORWARDING),
            (&self.paths.ipv6_forwarding_was_off, IPV6_FORWARDING),
        ];
        for (path, sysctl) in markers.into_iter().filter(|(path, _)| path.exists()) {
            if !links(&self.socket)?.iter().any(|link| FORWARDING_KINDS.contains(&link.kind.as_str())) {
                set_sysctl(sysctl, "0")?;
            }
            fs::remove_file(path).map_err(Error::file("remove", path))?;
        }
        Ok(())
    }
}

/// Returns the policy for packets that are neither from nor to a container; called before forwarding is
/// turned on. A file in the run directory records that forwarding was off; a reboot removes the file and
/// turns forwarding off again.
pub(crate) fn forward_policy(path: &Path, sysctl: &str) -> Result<ForwardPolicy, Error> {
    if path.exists() {
        return Ok(ForwardPolicy::Drop);
    }
    if !is_sysctl(sysctl, "0") {
        return Ok(ForwardPolicy::Accept);
    }
    fs::write(path, "").map_err(Error::file("create", path))?;
    Ok(ForwardPolicy::Drop)
}

/// Returns where `iptables-legacy` drops packets of bridges; empty if it is not in use.
fn legacy_drops(links: &[String]) -> Vec<FirewallDrop> {
    // Querying a table that does not exist would create it.
    let tables = fs::read_to_string("/proc/thread-self/net/ip_tables_names").unwrap_or_default();
    if !tables.lines().any(|table| table == iptables_legacy::TABLE) {
        return Vec::new();
    }
    match legacy_rules() {
        Ok((info, rules)) => iptables_legacy::diff(&info, &rules, links),
        Err(error) => {
            tracing::debug!(%error, "the rules of iptables-legacy cannot be read");
            Vec::new()
        }
    }
}

fn legacy_rules() -> io::Result<([u8; iptables_legacy::INFO_BYTES], Vec<u8>)> {
    const IPT_SO_GET_INFO: i32 = 64;
    const IPT_SO_GET_ENTRIES: i32 = 65;
    /// The size of `ipt_get_entries` without its entries.
    const HEAD_BYTES: usize = 40;
    let socket = socket(AddressFamily::Inet, SockType::Datagram, SockFlag::SOCK_CLOEXEC, None)?;
    let mut info = [0; iptables_legacy::INFO_BYTES];
    info[..iptables_legacy::TABLE.len()].copy_from_slice(iptables_legacy::TABLE.as_bytes());
    ask(&socket, IPT_SO_GET_INFO, &mut info)?;
    let length = iptables_legacy::rules_bytes(&info);
    let mut rules = vec![0; HEAD_BYTES + length];
    rules[..iptables_legacy::TABLE.len()].copy_from_slice(iptables_legacy::TABLE.as_bytes());
    rules[32..36].copy_from_slice(&(length as u32).to_ne_bytes());
    ask(&socket, IPT_SO_GET_ENTRIES, &mut rules)?;
    rules.drain(..HEAD_BYTES);
    Ok((info, rules))
}

/// Calls `getsockopt(2)` with a buffer that holds the request and receives the answer.
fn ask(socket: &OwnedFd, option: i32, bytes: &mut [u8]) -> io::Result<()> {
    let mut length = bytes.len() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes, the length of the slice, and keeps no pointer.
    let answered = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_IP,
            option,
            bytes.as_mut_ptr().cast(),
            std::ptr::from_mut(&mut length),
        )
    };
    if answered == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use netlink::nft::Transaction;
    use netlink::{Protocol as NetlinkProtocol, Socket};
    use packet_filter::Firewall;

    use super::*;
    use crate::namespace::{run_command, run_in_new};

    fn open_firewall() -> Firewall {
        Firewall::new(Socket::open(NetlinkProtocol::Netfilter).unwrap())
    }

    /// Returns which of the ports 4789/udp and 8080/tcp are reported as blocked on the link `eth0`.
    fn blocked(rules: &str) -> String {
        run_command(rules);
        let links = [("eth0".to_owned(), 7)];
        let ports = [(Protocol::Udp, 4789), (Protocol::Tcp, 8080)].map(|(protocol, port)| InputPort {
            protocol,
            port,
            senders: "clients",
            links: &links,
        });
        let found = open_firewall().diff_input(&ports).unwrap();
        let port = |found: &FirewallDrop| {
            found.description.split(' ').find(|word| word.contains('/')).unwrap().to_owned()
        };
        found.iter().map(port).collect::<Vec<_>>().join(" ")
    }

    #[test]
    #[ignore = "needs root"]
    fn ports_are_reported_only_if_they_are_certainly_blocked() {
        let usual = "iptables -P INPUT DROP; iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -m conntrack \
                     --ctstate RELATED,ESTABLISHED -j ACCEPT; iptables -A INPUT -p tcp --dport 22 -j ACCEPT;";
        let chain =
            "nft add table inet own; nft 'add chain inet own in { type filter hook input priority 0; }';";
        let both = "4789/udp 8080/tcp";
        for (base, rules, expected) in [
            ("", "true", ""),
            (usual, "true", both),
            (usual, "iptables -A INPUT -p tcp --dport 8080 -j ACCEPT", "4789/udp"),
            (usual, "iptables -A INPUT -p udp --sport 67 --dport 68 -j ACCEPT", both),
            (usual, "iptables -A INPUT -i eth+ -p udp --dport 4000:5000 -j ACCEPT", "8080/tcp"),
            (usual, "iptables -A INPUT -p tcp -m multiport --dports 80,8080 -j ACCEPT", "4789/udp"),
            (
                usual,
                "iptables -N own; iptables -A INPUT -j own; iptables -A own -p udp -j ACCEPT",
                "8080/tcp",
            ),
            // Some senders may be accepted.
            (usual, "iptables -A INPUT -s 192.0.2.0/24 -j ACCEPT", ""),
            (usual, "iptables -A INPUT -j NFQUEUE", ""),
            ("", "iptables -A INPUT -p tcp --dport 8080 -j REJECT", "8080/tcp"),
            ("", "iptables -A INPUT -s 192.0.2.0/24 -j DROP", ""),
            (chain, "nft add rule inet own in udp dport 4789 drop", "4789/udp"),
            (chain, "nft add rule inet own in iif lo accept; nft add rule inet own in reject", both),
            (
                chain,
                "nft add rule inet own in 'ct state { established, related } accept'; \
                 nft add rule inet own in 'tcp dport { 22, 8000-9000 } accept'; nft add rule inet own in drop",
                "4789/udp",
            ),
            (
                chain,
                "nft add rule inet own in 'ct state vmap { established : accept, invalid : drop }'; \
                 nft add rule inet own in 'udp dport vmap { 53 : accept, 4789 : accept }'; \
                 nft add rule inet own in drop",
                "8080/tcp",
            ),
            (
                chain,
                "nft add chain inet own zone; nft add rule inet own zone udp dport 4789 accept; \
                 nft add rule inet own in iifname eth0 goto zone; nft add rule inet own in accept; \
                 nft add rule inet own zone meta l4proto icmp accept; nft add rule inet own zone reject",
                "8080/tcp",
            ),
            (chain, "nft add rule inet own in drop; nft 'add table inet own { flags dormant; }'", ""),
        ] {
            let found = run_in_new(|| blocked(&format!("{base} {rules}")));

            assert_eq!(found, expected, "{base} {rules}");
        }
    }

    #[test]
    #[ignore = "needs root"]
    fn ufw_command_is_suggested_on_hosts_with_ufw() {
        let found = run_in_new(|| {
            run_command(
                "iptables -P INPUT DROP; iptables -N ufw-user-input; iptables -A INPUT -j ufw-user-input",
            );
            let links = &[("eth0".to_owned(), 7)];
            let port = InputPort { protocol: Protocol::Udp, port: 7789, senders: "other nodes", links };
            open_firewall().diff_input(&[port]).unwrap()
        });

        assert_eq!(found[0].command, "ufw allow 7789/udp");
    }

    #[test]
    #[ignore = "needs root"]
    fn bridge_gets_one_rule_however_often_the_ruleset_changes() {
        let rules = run_in_new(|| {
            run_command("iptables -P FORWARD DROP");
            let (firewall, is_done) = (open_firewall(), AtomicBool::new(false));
            let accept = || {
                firewall
                    .accept_traffic(|| BridgeNames { all: vec!["drover1".to_owned()], ipv6: Vec::new() })
                    .unwrap()
                    .1
                    .unwrap()
            };
            accept();
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    let socket = Socket::open(NetlinkProtocol::Netfilter).unwrap();
                    while !is_done.load(Ordering::Relaxed) {
                        let mut transaction = Transaction::new("other");
                        transaction.add_table();
                        transaction.remove_table();
                        transaction.commit(&socket, "change the ruleset").unwrap();
                    }
                });
                (0..50).for_each(|_| accept());
                is_done.store(true, Ordering::Relaxed);
            });
            run_command("iptables -S FORWARD")
        });

        assert_eq!(rules.matches("drover1").count(), 2, "{rules}");
    }
}
