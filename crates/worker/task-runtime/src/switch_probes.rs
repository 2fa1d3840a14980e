//! Decides from probes which peers stop a switch of encryption. Pure.
//!
//! The *next path* is the one to which traffic is about to move: the tunnel, or clear text when switching off.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{EncryptionPhase, NodeId};
use tokio::time::Instant;

/// The time for which a path has to fail. WireGuard repeats a lost handshake every 5 s.
const TIMEOUT: Duration = Duration::from_secs(12);
/// The number of nodes that are probed at once, each on a thread.
const TARGETS_MAX: usize = 32;

/// The path on which a peer has answered, the best one last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Answer {
    None,
    CurrentPath,
    NextPath,
}

/// The probes of one epoch.
pub(crate) struct SwitchProbes {
    pub(crate) epoch: u64,
    phase: EncryptionPhase,
    peers: BTreeMap<NodeId, History>,
}

struct History {
    /// The best answer counts, so that an outage of the current path does not let a stopped switch continue.
    best: Answer,
    first_at: Instant,
    last_at: Instant,
}

impl SwitchProbes {
    pub(crate) fn new(epoch: u64, phase: EncryptionPhase) -> Self {
        Self { epoch, phase, peers: BTreeMap::new() }
    }

    /// Returns the peers for the next round, the least recently probed first.
    pub(crate) fn targets(&self, peers: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
        let mut targets: Vec<_> = peers.filter(|peer| !self.has_passed(*peer)).collect();
        targets.sort_by_key(|peer| self.peers.get(peer).map(|history| history.last_at));
        targets.truncate(TARGETS_MAX);
        targets
    }

    pub(crate) fn record(&mut self, peer: NodeId, answer: Answer, now: Instant) {
        let history = self.peers.entry(peer).or_insert(History { best: answer, first_at: now, last_at: now });
        (history.best, history.last_at) = (history.best.max(answer), now);
    }

    /// Returns the peers that stop the switch, or `None` while that is unknown. A pair without any path loses nothing.
    pub(crate) fn blocking(&self, peers: impl Iterator<Item = NodeId>) -> Option<Vec<NodeId>> {
        // NAT does not explain this, since the node reaches a manager: its port is blocked.
        let has_no_tunnel =
            self.phase == EncryptionPhase::Probing && !self.peers.keys().any(|peer| self.has_passed(*peer));
        let (mut blocking, mut is_complete) = (Vec::new(), true);
        for peer in peers.filter(|peer| !self.has_passed(*peer)) {
            match self.peers.get(&peer).filter(|history| history.last_at - history.first_at >= TIMEOUT) {
                Some(history) if history.best == Answer::CurrentPath || has_no_tunnel => blocking.push(peer),
                Some(_) => {}
                None => is_complete = false,
            }
        }
        (is_complete || !blocking.is_empty()).then_some(blocking)
    }

    fn has_passed(&self, peer: NodeId) -> bool {
        self.peers.get(&peer).is_some_and(|history| history.best == Answer::NextPath)
    }
}

#[cfg(test)]
mod tests {
    use model::EncryptionPhase::{Probing, Sending};

    use super::Answer::{CurrentPath, NextPath, None as Silent};
    use super::*;

    #[test]
    fn only_pairs_that_would_lose_their_path_and_nodes_without_any_tunnel_stop_a_switch() {
        let (peers, start) = ([1, 2].map(NodeId::from_bits), Instant::now());
        for (case, phase, first, later, expected) in [
            ("late answer", Probing, [NextPath, CurrentPath], [NextPath; 2], 0),
            ("blocked tunnel", Probing, [NextPath, Silent], [NextPath, CurrentPath], 1),
            ("both behind NAT", Probing, [NextPath, Silent], [NextPath, Silent], 0),
            ("both ports blocked", Probing, [Silent; 2], [Silent; 2], 2),
            ("blocked clear text, then an outage", Sending, [CurrentPath; 2], [Silent; 2], 2),
            ("broken tunnels", Sending, [Silent; 2], [Silent; 2], 0),
        ] {
            let mut probes = SwitchProbes::new(1, phase);

            let counts = [(first, start), (later, start + TIMEOUT)].map(|(answers, now)| {
                peers.into_iter().zip(answers).for_each(|(peer, answer)| probes.record(peer, answer, now));
                probes.blocking(peers.into_iter()).map(|blocking| blocking.len())
            });

            assert_eq!(counts, [None, Some(expected)], "{case}");
        }
    }

    #[test]
    fn silent_peers_do_not_keep_others_from_being_probed() {
        let (peers, start) = (|| (1..=40).map(NodeId::from_bits), Instant::now());
        let (mut probes, last) = (SwitchProbes::new(1, Sending), NodeId::from_bits(40));

        for round in 0..8 {
            for peer in probes.targets(peers()) {
                probes.record(peer, if peer == last { CurrentPath } else { Silent }, start + TIMEOUT * round);
            }
            assert_ne!(probes.blocking(peers()), Some(Vec::new()));
        }

        assert_eq!(probes.blocking(peers()), Some(vec![last]));
    }
}
