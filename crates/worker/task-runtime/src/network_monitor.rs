//! Keeps the network section of this node's report current: the data path, the firewall and failed lookups.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::IpAddr;
use std::time::Duration;

use model::NodeId;
use network::{Network, PathFault, Peer, Protocol};
use problem::node_report::Reporter;
use problem::node_report::network::{FailedLookup, FirewallDrop, MtuMismatch, NetworkReport, Traffic};
use tokio::sync::watch;

use crate::DnsServer;
use crate::networks::node_peer;
use crate::node_tunnel::NodeTunnel;

/// The pause between two checks.
const INTERVAL: Duration = Duration::from_secs(3);
/// Longer than the 5 s after which WireGuard repeats a lost handshake.
const HANDSHAKE_INTERVAL: Duration = Duration::from_secs(6);
/// The number of reported nodes without a handshake.
const MISSING_HANDSHAKES_MAX: usize = 64;
/// The number of reported drops; a range of published ports may have thousands.
const FIREWALL_DROPS_MAX: usize = 64;

/// The nodes that this one probes.
#[derive(Clone, Default)]
pub(crate) struct ProbeTargets {
    /// The id of the ingress network.
    overlay: String,
    /// Enough nodes to find a fault of the data path.
    sample: Vec<Peer>,
    /// The further nodes that are probed without a session, when no manager tells which are down, and then until they answer.
    others: Vec<Peer>,
}

impl ProbeTargets {
    pub(crate) fn select(state: &agent::NetworkState) -> Self {
        let ingress = state.overlays.iter().find_map(|overlay| Some((overlay, overlay.ingress_number?)));
        let Some((ingress, own_number)) = ingress else { return Self::default() };
        let mut others = match &state.tunnel {
            // The overlay may know the nodes by their tunnel addresses.
            Some(tunnel) => tunnel.peers.iter().map(|peer| (peer.number, peer.address)).collect(),
            None => ingress.ingress_peers.clone(),
        };
        others.sort_by_key(|(number, _)| number.wrapping_sub(own_number));
        let distances = ring_distances(others.len() + 1);
        let further = (1..=others.len().min(agent::WATCHED_PEERS_MAX)).filter(|it| !distances.contains(it));
        let peer_at = |distance: usize| node_peer(&others[distance - 1]);
        Self {
            overlay: ingress.id.to_string(),
            sample: distances.iter().copied().map(peer_at).collect(),
            others: further.map(peer_at).collect(),
        }
    }
}

/// Returns the distances to the probed nodes, on a ring of all nodes in the order of their numbers. Each path is probed
/// from both ends. The far ones connect groups of nodes that joined together, which often share a site.
fn ring_distances(node_count: usize) -> BTreeSet<usize> {
    let forward = [1, 2, (node_count / 3).max(3)].into_iter().filter(|distance| *distance < node_count);
    forward.flat_map(|distance| [distance, node_count - distance]).collect()
}

/// Whether this node reaches others over the data path.
#[derive(Default)]
pub(crate) struct DataPathHealth {
    /// The consecutive rounds of probes without any answer.
    failed_rounds: u8,
}

impl DataPathHealth {
    fn record(&mut self, probed: usize, unreachable: &[IpAddr]) {
        // With a single other node, the cause may be at either end.
        let has_failed = probed > 1 && unreachable.len() == probed;
        self.failed_rounds = if has_failed { self.failed_rounds.saturating_add(1) } else { 0 };
    }

    /// Returns `true` from the second failed round on. The first one also fails while the node joins.
    pub(crate) fn is_blocked(&self) -> bool {
        self.failed_rounds > 1
    }
}

pub(crate) struct NetworkMonitor<'a> {
    pub(crate) network: &'a Network,
    pub(crate) dns_server: &'a DnsServer,
    pub(crate) tunnel: &'a NodeTunnel,
    pub(crate) path_mtu: &'a watch::Sender<Option<u32>>,
    pub(crate) health: &'a watch::Sender<DataPathHealth>,
    pub(crate) unreachable_nodes: &'a watch::Sender<BTreeSet<IpAddr>>,
    pub(crate) has_session: watch::Receiver<bool>,
    pub(crate) targets: watch::Receiver<ProbeTargets>,
    pub(crate) data_path_port: watch::Receiver<Option<u16>>,
    pub(crate) manager_port: &'a (dyn Fn() -> Option<u16> + Sync),
    pub(crate) content_port: u16,
    pub(crate) reporter: &'a Reporter,
}

impl NetworkMonitor<'_> {
    /// Runs the checks. One that fails keeps its last result.
    pub(crate) async fn run(self) -> Infallible {
        self.reporter.update(|report| report.network = NetworkReport::default());
        // Probes wait for timeouts, which must not delay the other checks.
        let probes = async {
            let mut too_small = Vec::new();
            loop {
                log_failure(self.probe_paths(&mut too_small).await);
                tokio::time::sleep(INTERVAL).await;
            }
        };
        let local_checks = async {
            loop {
                self.report_lookups();
                log_failure(self.check_firewall().await);
                tokio::time::sleep(INTERVAL).await;
            }
        };
        let handshakes = async {
            let mut missing = BTreeSet::new();
            loop {
                log_failure(self.check_handshakes(&mut missing).await);
                tokio::time::sleep(HANDSHAKE_INTERVAL).await;
            }
        };
        tokio::select! {
            never = handshakes => never,
            never = probes => never,
            never = self.tunnel.report_forever() => never,
            never = local_checks => never,
        }
    }

    /// `too_small` are the nodes whose paths were too small the last time. The first time, overlays may still adapt.
    async fn probe_paths(&self, too_small: &mut Vec<IpAddr>) -> Result<(), network::Error> {
        let ProbeTargets { overlay, sample: mut peers, others } = self.targets.borrow().clone();
        let (has_session, was_unreachable) =
            (*self.has_session.borrow(), self.unreachable_nodes.borrow().clone());
        peers.extend(others.into_iter().filter(|peer| !has_session || was_unreachable.contains(&peer.node)));
        let faults =
            if peers.is_empty() { Vec::new() } else { self.network.probe_paths(&overlay, &peers).await? };
        let path_mtu = self.network.path_mtu().filter(|_| !peers.is_empty());
        self.path_mtu.send_if_modified(|known| std::mem::replace(known, path_mtu) != path_mtu);
        let (mut unreachable, mut mismatches) = (Vec::new(), Vec::new());
        for (node, fault) in faults {
            match fault {
                PathFault::Unreachable => unreachable.push(node),
                PathFault::SmallMtu { path_mtu, overlay_mtu_max, overlays } => {
                    mismatches.push(MtuMismatch { node, path_mtu, overlay_mtu_max, overlays });
                }
            }
        }
        self.health.send_modify(|health| health.record(peers.len(), &unreachable));
        self.unreachable_nodes.send_replace(unreachable.iter().copied().collect());
        let before = std::mem::replace(too_small, mismatches.iter().map(|it| it.node).collect());
        mismatches.retain(|mismatch| before.contains(&mismatch.node));
        self.reporter.update(|report| {
            report.network.unreachable_nodes = unreachable;
            report.network.mtu_mismatches = mismatches;
        });
        Ok(())
    }

    /// Reports the nodes whose handshake was `missing` the last time too, so that a join changes no report.
    async fn check_handshakes(&self, missing: &mut BTreeSet<NodeId>) -> Result<(), network::Error> {
        let nodes = self.tunnel.nodes_without_handshake().await?;
        let before = std::mem::replace(missing, nodes.iter().copied().collect());
        let lasting = nodes.iter().filter(|node| before.contains(node)).take(MISSING_HANDSHAKES_MAX);
        let ids = lasting.map(NodeId::to_string).collect();
        self.reporter.update(|report| report.network.nodes_without_handshake = ids);
        Ok(())
    }

    async fn check_firewall(&self) -> Result<(), network::Error> {
        let manager_port = (self.manager_port)();
        self.network.set_daemon_ports(manager_port.into_iter().chain([self.content_port]).collect());
        let drops = self.network.firewall_drops().await?;
        let data_path_ports = [*self.data_path_port.borrow(), self.tunnel.port()];
        let convert = |network::FirewallDrop { port, description, command }| {
            let traffic = match port {
                Some((Protocol::Udp, port)) if data_path_ports.contains(&Some(port)) => Traffic::DataPath,
                Some((Protocol::Tcp, port)) if Some(port) == manager_port => Traffic::ManagerPort,
                Some((Protocol::Tcp, port)) if port == self.content_port => Traffic::ImageContent,
                Some((_, port)) => Traffic::PublishedPort(port),
                None => Traffic::Forwarded,
            };
            FirewallDrop { traffic, description, command }
        };
        let drops = drops.into_iter().take(FIREWALL_DROPS_MAX).map(convert).collect();
        self.reporter.update(|report| report.network.firewall_drops = drops);
        Ok(())
    }

    fn report_lookups(&self) {
        let convert = |dns::FailedLookup { container, name, is_repeated }| FailedLookup {
            container,
            name,
            is_repeated,
        };
        let lookups = self.dns_server.failed_lookups().into_iter().map(convert).collect();
        self.reporter.update(|report| report.network.failed_lookups = lookups);
    }
}

fn log_failure(result: Result<(), network::Error>) {
    if let Err(error) = result {
        tracing::debug!(error = format::error_chain(&error), "cannot check the networks for problems");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_path_is_blocked_while_none_of_several_nodes_answers() {
        let addresses = [1_u8, 2].map(|host| IpAddr::from([192, 0, 2, host]));
        for (probed, rounds, expected) in [
            (2, [0, 2, 2], true),
            (2, [2, 0, 2], false),
            (2, [2, 2, 1], false),
            (1, [1, 1, 1], false),
            (0, [0, 0, 0], false),
        ] {
            let mut health = DataPathHealth::default();

            for unreachable in rounds {
                health.record(probed, &addresses[..unreachable]);
            }

            assert_eq!(health.is_blocked(), expected, "{probed} {rounds:?}");
        }
    }

    #[test]
    fn each_node_probes_up_to_six_others_which_probe_it_too() {
        for node_count in 1..=5000 {
            let distances = ring_distances(node_count);

            assert_eq!(distances.len(), (node_count - 1).min(6), "{node_count}");
            for distance in &distances {
                assert!(*distance > 0 && distances.contains(&(node_count - distance)), "{node_count}");
            }
        }
    }
}
