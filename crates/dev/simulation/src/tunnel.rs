//! The WireGuard tunnels of simulated hosts, and what must hold between them.

use std::collections::BTreeMap;

use agent::{NetworkState, Tunnel, TunnelPeer};
use model::{EncryptionPhase, NodeId, NodeState, TunnelKey, TunnelStatus};
use tokio::sync::watch;

use crate::convergence::require;
use crate::history::{self, History};

/// The tunnel of a node that has applied an assignment. It survives restarts.
#[derive(Default)]
pub struct FakeTunnel {
    config: Option<Tunnel>,
    keys: BTreeMap<u64, TunnelKey>,
}

impl FakeTunnel {
    fn phase(&self) -> Option<EncryptionPhase> {
        self.config.as_ref().map(|config| config.settings.phase)
    }

    fn accepts_traffic_of(&self, sender: &Self) -> bool {
        if sender.phase() >= Some(EncryptionPhase::Sending) {
            self.phase().is_some()
        } else {
            self.phase() < Some(EncryptionPhase::Enforced)
        }
    }

    /// Makes the missing keys, deletes the others, and returns the status.
    fn reconcile(&mut self, blocked: Option<NodeId>) -> Option<TunnelStatus> {
        let former = std::mem::take(&mut self.keys);
        let Tunnel { settings, peers, .. } = self.config.as_ref()?;
        for generation in settings.next_key_generation.into_iter().chain([settings.key_generation]) {
            self.keys.insert(
                generation,
                former.get(&generation).copied().unwrap_or_else(|| TunnelKey(rand::random())),
            );
        }
        // Clear text is never blocked.
        let tests_tunnel = settings.phase == EncryptionPhase::Probing;
        let unreachable = peers.iter().filter(|peer| {
            tests_tunnel && peer.is_probed && (peer.key.is_none() || Some(peer.node) == blocked)
        });
        Some(TunnelStatus {
            epoch: settings.epoch,
            keys: self.keys.clone(),
            unreachable: unreachable.map(|peer| peer.node).collect(),
            ..TunnelStatus::default()
        })
    }
}

/// The access of one daemon to its tunnel, whose status it knows only after the first assignment.
pub struct TunnelHandle {
    node: NodeId,
    pub status: watch::Sender<Option<TunnelStatus>>,
}

impl TunnelHandle {
    pub fn new(node: NodeId) -> Self {
        Self { node, status: watch::Sender::default() }
    }

    pub fn apply(&self, state: &NetworkState) {
        // The journal may be older than the tunnel.
        if state.log_index > 0 {
            self.change(|config| config.clone_from(&state.tunnel));
        }
    }

    pub fn replace_peers(&self, changed: &[TunnelPeer]) {
        self.change(|config| {
            for peer in config.iter_mut().flat_map(|config| &mut config.peers) {
                *peer = changed.iter().copied().find(|new| new.node == peer.node).unwrap_or(*peer);
            }
        });
    }

    fn change(&self, change: impl FnOnce(&mut Option<Tunnel>)) {
        let status = history::with(|history| {
            let tunnel = history.tunnels.entry(self.node).or_default();
            change(&mut tunnel.config);
            let status = tunnel.reconcile(history.blocked_tunnel);
            check_phases(history);
            status
        });
        if *self.status.borrow() != status {
            self.status.send_replace(status);
        }
    }
}

/// Checks that each node accepts what the others send, unless one of the two was down or is removed.
fn check_phases(history: &History) {
    let was_skipped = |id| {
        let mut states = history.views.values().filter_map(|view| Some(view.node(id)?.status.state));
        history.latest_view().node(id).is_none() || states.any(|state| state == NodeState::Down)
    };
    for (&from, sender) in &history.tunnels {
        for (&to, receiver) in &history.tunnels {
            assert!(
                receiver.accepts_traffic_of(sender) || was_skipped(from) || was_skipped(to),
                "node {to} in {:?} drops the traffic of {from} in {:?}",
                receiver.phase(),
                sender.phase()
            );
        }
    }
}

/// Checks that no node sends or accepts clear text if the newest view reports encryption.
pub fn check_reported_state(history: &History, view: &store::View) {
    if encryption::progress(view).is_some_and(|progress| progress.state == encryption::State::Enabled) {
        for (node, tunnel) in history.tunnels.iter().filter(|(node, _)| view.node(**node).is_some()) {
            assert_eq!(
                tunnel.phase(),
                Some(EncryptionPhase::Enforced),
                "node {node} of an encrypted cluster"
            );
        }
    }
}

/// Checks that the switch has ended, and that each node has the current keys of exactly the other nodes.
pub fn check_convergence(history: &History) -> Result<(), String> {
    let view = history.latest_view();
    let progress = encryption::progress(&view);
    let has_ended = progress
        .as_ref()
        .is_none_or(|progress| progress.state == encryption::State::Enabled && !progress.is_replacing_keys);
    require!(has_ended, "encryption is at {progress:?}");
    let settings = view.cluster().and_then(|cluster| cluster.tunnel());
    let key = |node| history.tunnels.get(&node)?.keys.get(&settings?.key_generation).copied();
    for node in view.node_ids() {
        let config = history.tunnels.get(&node).and_then(|tunnel| tunnel.config.as_ref());
        let expected = view.node_ids().filter(|other| *other != node).map(|other| (other, key(other)));
        let has_peers =
            config.is_none_or(|config| config.peers.iter().map(|peer| (peer.node, peer.key)).eq(expected));
        require!(has_peers && config.map(|config| config.settings) == settings, "node {node} has {config:?}");
    }
    Ok(())
}
