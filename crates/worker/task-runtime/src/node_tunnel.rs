//! The tunnel that managers assign to this node, and the status that it reports to them.

mod join_check;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::time::Duration;

use agent::{NetworkState, TunnelPeer};
use model::{
    EncryptionPhase, NodeId, TunnelImplementation, TunnelKey, TunnelSettings, TunnelStatus, tunnel_address,
};
use network::tunnel::{Implementation, Phase};
use network::{Network, Overlay, Transport};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::NetworkError;
use crate::networks::node_address;
use crate::switch_probes::{Answer, SwitchProbes};

pub use join_check::TunnelCheckError;

/// The pause between two updates of the status.
const INTERVAL: Duration = Duration::from_secs(1);

/// The tunnel of this node; clones share it.
#[derive(Clone)]
pub(crate) struct NodeTunnel {
    network: Network,
    applied: watch::Sender<Option<Applied>>,
    /// Set once `applied` is what managers have assigned.
    is_assigned: watch::Sender<bool>,
    pub(crate) status: watch::Sender<Option<TunnelStatus>>,
}

struct Applied {
    settings: TunnelSettings,
    data_path_port: u16,
    number: u32,
    peers: BTreeMap<NodeId, TunnelPeer>,
    /// The id of the ingress network, in which every node has an address.
    ingress: Option<String>,
    /// Why the overlays are not in the phase of the settings.
    failure: Option<String>,
}

impl NodeTunnel {
    pub(crate) fn new(network: Network) -> Self {
        Self {
            network,
            applied: watch::Sender::default(),
            is_assigned: watch::Sender::default(),
            status: watch::Sender::default(),
        }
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
            data_path_port: tunnel.data_path_port,
            number: tunnel.number.unwrap_or(0),
            peers: tunnel.peers.iter().map(|peer| (peer.node, *peer)).collect(),
            ingress: state.overlays.iter().find(|it| it.ingress_number.is_some()).map(|it| it.id.to_string()),
            failure: result.as_ref().err().map(|error| format::error_chain(error)),
        }));
        self.is_assigned.send_replace(state.log_index > 0);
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

    /// Keeps the status current, and probes the other nodes before traffic moves.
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

    async fn read_status(
        &self,
        probes: &mut Option<SwitchProbes>,
    ) -> Result<Option<TunnelStatus>, network::Error> {
        let applied =
            self.applied.borrow().as_ref().map(|applied| (applied.settings, applied.failure.clone()));
        let Some((TunnelSettings { phase, epoch, .. }, overlay_failure)) = applied else { return Ok(None) };
        let network::tunnel::Status { public_keys, implementation, failure } =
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
        // A tunnel that is in use may work despite its error, as on a full disk.
        if !status.error.is_empty() && phase < EncryptionPhase::Sending {
            return Ok(Some(status));
        }
        match self.probe(probes.get_or_insert_with(|| SwitchProbes::new(epoch, phase))).await {
            Ok(Some(nodes)) => {
                status.unreachable = nodes.into_iter().take(TunnelStatus::UNREACHABLE_MAX).collect()
            }
            // The keys are reported meanwhile, since the other nodes may still lack them.
            Ok(None) => {
                status.epoch =
                    self.status.borrow().as_ref().map(|it| it.epoch).filter(|it| *it < epoch).unwrap_or(0);
            }
            Err(error) if status.error.is_empty() => return Err(error),
            // The error in the status is the likely cause, and the other nodes test the same paths.
            Err(_) => {}
        }
        Ok(Some(status))
    }

    /// Probes until a round brings no further answer on the next path. Returns [`SwitchProbes::blocking`].
    async fn probe(&self, probes: &mut SwitchProbes) -> Result<Option<Vec<NodeId>>, network::Error> {
        loop {
            let Some(numbers) = self.probed_peers(probes.epoch) else { return Ok(None) };
            let targets = probes.targets(numbers.keys().copied());
            let answers = self.send_probes(&Vec::from_iter(targets.iter().map(|node| numbers[node]))).await?;
            for (node, answer) in targets.into_iter().zip(&answers) {
                probes.record(node, *answer, Instant::now());
            }
            if !answers.contains(&Answer::NextPath) {
                return Ok(probes.blocking(numbers.into_keys()));
            }
        }
    }

    /// Returns the numbers of the peers to probe, unless the epoch has ended.
    fn probed_peers(&self, epoch: u64) -> Option<BTreeMap<NodeId, u32>> {
        let applied = self.applied.borrow();
        let peers = applied.as_ref().filter(|applied| applied.settings.epoch == epoch)?.peers.values();
        Some(peers.filter(|peer| peer.is_probed).map(|peer| (peer.node, peer.number)).collect())
    }

    async fn send_probes(&self, numbers: &[u32]) -> Result<Vec<Answer>, network::Error> {
        if numbers.is_empty() {
            return Ok(Vec::new());
        }
        let ingress = self.applied.borrow().as_ref().and_then(|applied| applied.ingress.clone());
        let next =
            self.network.probe_next_path(numbers.iter().copied().map(tunnel_address).collect()).await?;
        let current = match ingress.filter(|_| next.contains(&false)) {
            Some(id) => self.network.ping(id, numbers.iter().copied().map(node_address).collect()).await?,
            // A path that is not tested may carry traffic.
            None => vec![true; numbers.len()],
        };
        let answers = next.into_iter().zip(current).map(|answers| match answers {
            (true, _) => Answer::NextPath,
            (false, true) => Answer::CurrentPath,
            (false, false) => Answer::None,
        });
        Ok(answers.collect())
    }
}

fn link_settings(tunnel: &agent::Tunnel) -> network::tunnel::Settings {
    let agent::Tunnel { settings, data_path_port, number, peers } = tunnel;
    let TunnelSettings { phase, epoch: _, port, key_generation, next_key_generation } = *settings;
    network::tunnel::Settings {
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

fn link_peer(peer: &TunnelPeer) -> (Ipv4Addr, network::tunnel::Peer) {
    let TunnelPeer { node: _, number, address, key, is_probed: _ } = *peer;
    (tunnel_address(number), network::tunnel::Peer { node: address, public_key: key.map(|key| key.0) })
}
