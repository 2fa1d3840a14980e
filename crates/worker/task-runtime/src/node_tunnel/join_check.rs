//! The test of the tunnel of a joining node.
//!
//! It passes with the first answer of any manager. One of them runs, since the node has a session, and all of them accept
//! connections, unlike workers behind NAT. The peers do nothing for the test: their kernels answer it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use agent::TunnelPeer;
use model::{EncryptionPhase, NodeId};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::NodeTunnel;
use crate::networks::node_address;

/// Longer than an election, and than the time for which managers accumulate joins.
const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(60);
/// Probes overlap, so that one that is sent before the keys are exchanged does not delay the join by its timeout.
const PROBE_INTERVAL: Duration = Duration::from_millis(150);
/// 30 s, in which WireGuard repeats a lost handshake five times. A count does not run out while this host is stalled.
const PROBES_MAX: usize = 200;

/// The reason why a joining node has no working tunnel.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TunnelCheckError {
    #[error("the managers have not assigned this node its networks: check them with `drover node ls`")]
    NotAssigned,
    #[error("the tunnel of this node has failed: {reason}")]
    Failed { reason: String },
    #[error(
        "this node reaches no manager on {port}/udp (tried {}): the cluster encrypts its traffic, so open that port \
         between all nodes, and join again",
        list(.managers)
    )]
    NoHandshake { port: u16, managers: Vec<IpAddr> },
    #[error(
        "the tunnel to {} is up, but {port}/udp does not pass it: let the firewalls of all nodes accept that port on \
         the link dwg0, and join again",
        list(.managers)
    )]
    Filtered { port: u16, managers: Vec<IpAddr> },
}

fn list(addresses: &[IpAddr]) -> String {
    addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ")
}

/// A tunnel that carries the overlays, with the managers among its peers.
#[derive(Debug)]
struct Target {
    port: u16,
    data_path_port: u16,
    ingress: Option<String>,
    managers: Vec<TunnelPeer>,
}

impl NodeTunnel {
    /// Waits until a manager answers through the tunnel, if the cluster sends its traffic through tunnels.
    pub(crate) async fn check_join(
        &self,
        managers: watch::Receiver<BTreeMap<NodeId, String>>,
    ) -> Result<(), TunnelCheckError> {
        let mut is_assigned = self.is_assigned.subscribe();
        if timeout(ASSIGNMENT_TIMEOUT, is_assigned.wait_for(|it| *it)).await.is_err() {
            return Err(TunnelCheckError::NotAssigned);
        }
        let mut probes = JoinSet::new();
        for _ in 0..PROBES_MAX {
            let Some(target) = self.target(&managers) else { return Ok(()) };
            probes.spawn(self.clone().probe_managers(target));
            tokio::select! {
                () = first_answer(&mut probes) => return Ok(()),
                () = sleep(PROBE_INTERVAL) => {}
            }
        }
        let Some(target) = self.target(&managers) else { return Ok(()) };
        let connected = self.with_handshake(&target.managers).await;
        let failure = self.status.borrow().as_ref().map(|status| status.error.clone()).unwrap_or_default();
        Err(explain(&target, &connected, failure))
    }

    fn target(&self, managers: &watch::Receiver<BTreeMap<NodeId, String>>) -> Option<Target> {
        let applied = self.applied.borrow();
        // In the earlier phases, the switch tests the tunnels of all nodes.
        let applied = applied.as_ref().filter(|it| it.settings.phase >= EncryptionPhase::Sending)?;
        Some(Target {
            port: applied.settings.port,
            data_path_port: applied.data_path_port,
            ingress: applied.ingress.clone(),
            managers: managers.borrow().keys().filter_map(|id| applied.peers.get(id)).copied().collect(),
        })
    }

    /// Returns `true` if a manager answers through the ingress network, which meets the same firewall rules as containers
    /// do. A cluster without one has only the handshake. Errors count as no answer: the networks are still being applied.
    async fn probe_managers(self, Target { ingress, managers, .. }: Target) -> bool {
        let Some(ingress) = ingress else { return !self.with_handshake(&managers).await.is_empty() };
        let addresses = managers.iter().map(|peer| node_address(peer.number)).collect();
        self.network.ping(ingress, addresses).await.is_ok_and(|answers| answers.contains(&true))
    }

    async fn with_handshake(&self, peers: &[TunnelPeer]) -> Vec<TunnelPeer> {
        let Ok(missing) = self.nodes_without_handshake().await else { return Vec::new() };
        peers.iter().filter(|peer| !missing.contains(&peer.node)).copied().collect()
    }
}

/// Waits until one of the probes is answered; forever if none is.
async fn first_answer(probes: &mut JoinSet<bool>) {
    while let Some(result) = probes.join_next().await {
        if matches!(result, Ok(true)) {
            return;
        }
    }
    std::future::pending().await
}

/// Returns the cause of unanswered probes. `connected` are the managers with a handshake, and `failure` is the error of
/// the own tunnel, or empty.
fn explain(target: &Target, connected: &[TunnelPeer], failure: String) -> TunnelCheckError {
    let addresses = |peers: &[TunnelPeer]| peers.iter().map(|peer| peer.address).collect();
    if !failure.is_empty() {
        TunnelCheckError::Failed { reason: failure }
    } else if target.managers.is_empty() {
        TunnelCheckError::NotAssigned
    } else if connected.is_empty() {
        TunnelCheckError::NoHandshake { port: target.port, managers: addresses(&target.managers) }
    } else {
        TunnelCheckError::Filtered { port: target.data_path_port, managers: addresses(connected) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_names_the_blocked_port_and_the_peers() {
        let peers = [1, 2].map(|number: u8| TunnelPeer {
            node: NodeId::from_bits(number.into()),
            number: number.into(),
            address: [192, 0, 2, number].into(),
            key: None,
            is_probed: false,
        });
        for (managers, connected, failure, expected) in [
            (2, 0, "", "on 7790/udp (tried 192.0.2.1, 192.0.2.2)"),
            (2, 1, "", "the tunnel to 192.0.2.1 is up, but 7789/udp does not pass"),
            (2, 0, "address in use", "has failed: address in use"),
            (0, 0, "", "have not assigned"),
        ] {
            let managers = peers[..managers].to_vec();
            let target = Target { port: 7790, data_path_port: 7789, ingress: None, managers };

            let text = explain(&target, &peers[..connected], failure.to_owned()).to_string();

            assert!(text.contains(expected), "{text}");
        }
    }
}
