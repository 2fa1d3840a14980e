//! The tunnel that managers assign to this node, and the status that it reports to them.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::time::Duration;

use agent::{NetworkState, TunnelPeer};
use model::{
    EncryptionPhase, NodeId, TunnelImplementation, TunnelKey, TunnelSettings, TunnelStatus, tunnel_address,
};
use network::{Network, Overlay, Transport};
use tokio::sync::watch;
use tokio::time::Instant;
use tunnel::{Implementation, Phase};

use crate::NetworkError;

/// The pause between two updates of the status.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time after which nodes that answer no probe are reported. WireGuard repeats a lost handshake every 5 s.
const PROBE_TIMEOUT: Duration = Duration::from_secs(12);
/// The number of nodes that are probed at once, each on a thread.
const PROBES_MAX: usize = 32;

/// The tunnel of this node; clones share it.
#[derive(Clone)]
pub(crate) struct NodeTunnel {
    network: Network,
    applied: watch::Sender<Option<Applied>>,
    pub(crate) status: watch::Sender<Option<TunnelStatus>>,
}

struct Applied {
    settings: TunnelSettings,
    number: u32,
    peers: BTreeMap<NodeId, TunnelPeer>,
    /// Why the overlays are not in the phase of the settings.
    failure: Option<String>,
}

/// The probes of one epoch.
struct Probes {
    epoch: u64,
    answered: BTreeSet<NodeId>,
    /// The last time at which a further node has answered.
    progress_at: Instant,
}

impl NodeTunnel {
    pub(crate) fn new(network: Network) -> Self {
        Self { network, applied: watch::Sender::default(), status: watch::Sender::default() }
    }

    /// Returns the UDP port of the tunnel, if there is one.
    pub(crate) fn port(&self) -> Option<u16> {
        self.settings().map(|settings| settings.port)
    }

    fn settings(&self) -> Option<TunnelSettings> {
        self.applied.borrow().as_ref().map(|applied| applied.settings)
    }

    /// Applies the tunnel of a state, or its absence, together with the overlays.
    pub(crate) async fn apply(&self, state: &NetworkState, overlays: &[Overlay]) -> Result<(), NetworkError> {
        let transport =
            Transport { tunnel: state.tunnel.as_ref().map(link_settings), path_mtu: state.path_mtu };
        // Such a state is from the journal, whose last entries a power failure may have lost.
        if state.log_index == 0 {
            let settings = transport.tunnel.clone();
            if self.network.with_tunnel(move |tunnel| tunnel.is_ahead_of(settings.as_ref())).await? {
                return Err(NetworkError::OutdatedJournal);
            }
        }
        let result = self.network.apply_over(transport, overlays).await;
        self.applied.send_replace(state.tunnel.as_ref().map(|tunnel| Applied {
            settings: tunnel.settings,
            number: tunnel.number.unwrap_or(0),
            peers: tunnel.peers.iter().map(|peer| (peer.node, *peer)).collect(),
            failure: result.as_ref().err().map(|error| format::error_chain(error)),
        }));
        Ok(result?)
    }

    /// Applies changes of peers that keep their addresses.
    pub(crate) async fn change_peers(&self, peers: &[TunnelPeer]) -> Result<(), NetworkError> {
        if peers.is_empty() {
            return Ok(());
        }
        let keys: Vec<_> =
            peers.iter().map(link_peer).map(|(address, peer)| (address, peer.public_key)).collect();
        self.network.with_tunnel(move |tunnel| tunnel.set_peer_keys(&keys)).await?;
        self.applied.send_modify(|applied| {
            if let Some(applied) = applied {
                applied.peers.extend(peers.iter().map(|peer| (peer.node, *peer)));
            }
        });
        Ok(())
    }

    /// Returns the nodes without a current handshake, the nearest numbers first: both ends of a pair then tend to agree
    /// on a sample.
    pub(crate) async fn nodes_without_handshake(&self) -> Result<Vec<NodeId>, network::Error> {
        if self.settings().is_none() {
            return Ok(Vec::new());
        }
        let addresses =
            BTreeSet::from_iter(self.network.with_tunnel(|tunnel| tunnel.peers_without_handshake()).await??);
        let applied = self.applied.borrow();
        let Some(Applied { number, peers, .. }) = &*applied else { return Ok(Vec::new()) };
        let mut peers: Vec<_> =
            peers.values().filter(|peer| addresses.contains(&tunnel_address(peer.number))).collect();
        peers.sort_by_key(|peer| peer.number.abs_diff(*number));
        Ok(peers.into_iter().map(|peer| peer.node).collect())
    }

    /// Keeps the status current, and probes the other nodes in the phase for that.
    pub(crate) async fn report_forever(&self) -> Infallible {
        let (mut changes, mut probes) = (self.applied.subscribe(), None);
        loop {
            match self.read_status(&mut probes).await {
                Ok(status) => {
                    self.status.send_if_modified(|known| std::mem::replace(known, status.clone()) != status);
                }
                Err(error) => tracing::debug!(error = format::error_chain(&error), "cannot check the tunnel"),
            }
            tokio::select! {
                _ = changes.changed() => {}
                () = tokio::time::sleep(INTERVAL), if self.settings().is_some() => {}
            }
        }
    }

    async fn read_status(&self, probes: &mut Option<Probes>) -> Result<Option<TunnelStatus>, network::Error> {
        let applied =
            self.applied.borrow().as_ref().map(|applied| (applied.settings, applied.failure.clone()));
        let Some((TunnelSettings { phase, epoch, .. }, overlay_failure)) = applied else { return Ok(None) };
        let tunnel::Status { public_keys, implementation, failure } =
            self.network.with_tunnel(|tunnel| tunnel.status().clone()).await?;
        let mut status = TunnelStatus {
            epoch,
            keys: public_keys.into_iter().map(|(generation, key)| (generation, TunnelKey(key))).collect(),
            implementation: implementation.map(|implementation| match implementation {
                Implementation::Kernel => TunnelImplementation::Kernel,
                Implementation::UserSpace => TunnelImplementation::UserSpace,
            }),
            unreachable: Vec::new(),
            error: failure.or(overlay_failure).unwrap_or_default(),
        };
        probes.take_if(|probes| probes.epoch != epoch);
        if phase == EncryptionPhase::Probing && status.error.is_empty() {
            let probes = probes.get_or_insert_with(|| Probes {
                epoch,
                answered: BTreeSet::new(),
                progress_at: Instant::now(),
            });
            let silent = self.probe(probes).await?;
            if silent.is_empty() || probes.progress_at.elapsed() >= PROBE_TIMEOUT {
                status.unreachable = silent.into_iter().take(TunnelStatus::UNREACHABLE_MAX).collect();
            } else {
                // The keys are reported meanwhile, since the other nodes may still lack them.
                status.epoch =
                    self.status.borrow().as_ref().map(|it| it.epoch).filter(|it| *it < epoch).unwrap_or(0);
            }
        }
        Ok(Some(status))
    }

    /// Probes the nodes that have not answered yet, until a round brings no further answer. Returns the nodes of that
    /// round.
    async fn probe(&self, probes: &mut Probes) -> Result<Vec<NodeId>, network::Error> {
        loop {
            let (nodes, addresses) = self.next_targets(probes);
            let answers = self.network.probe_tunnel(addresses).await?;
            if !answers.contains(&true) {
                return Ok(nodes);
            }
            probes.answered.extend(
                nodes
                    .into_iter()
                    .zip(answers)
                    .filter_map(|(node, has_answered)| has_answered.then_some(node)),
            );
            probes.progress_at = Instant::now();
        }
    }

    fn next_targets(&self, probes: &Probes) -> (Vec<NodeId>, Vec<Ipv4Addr>) {
        let applied = self.applied.borrow();
        let peers = applied.iter().flat_map(|applied| applied.peers.values());
        let pending = peers.filter(|peer| peer.is_probed && !probes.answered.contains(&peer.node));
        pending.take(PROBES_MAX).map(|peer| (peer.node, tunnel_address(peer.number))).unzip()
    }
}

fn link_settings(tunnel: &agent::Tunnel) -> tunnel::Settings {
    let agent::Tunnel { settings, data_path_port, number, peers } = tunnel;
    let TunnelSettings { phase, epoch: _, port, key_generation, next_key_generation } = *settings;
    tunnel::Settings {
        phase: match phase {
            EncryptionPhase::Prepared | EncryptionPhase::Probing => Phase::Prepared,
            EncryptionPhase::Sending => Phase::Sending,
            EncryptionPhase::Enforced => Phase::Enforced,
        },
        // No node has the number 0, so that peers drop the packets of one that has no number yet.
        address: tunnel_address(number.unwrap_or(0)),
        port,
        vxlan_port: *data_path_port,
        key_generation,
        next_key_generation,
        peers: peers.iter().map(link_peer).collect(),
    }
}

fn link_peer(peer: &TunnelPeer) -> (Ipv4Addr, tunnel::Peer) {
    let TunnelPeer { node: _, number, address, key, is_probed: _ } = *peer;
    (tunnel_address(number), tunnel::Peer { node: address, public_key: key.map(|key| key.0) })
}
