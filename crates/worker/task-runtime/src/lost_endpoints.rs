//! Decides which endpoints are lost, so that this node resets its connections with them.
//!
//! Only assignments and the end of a local container make an endpoint lost. Without managers, nothing is reset.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use agent::Peer;
use model::NetworkId;
use network::{Loss, Losses, Network};

/// The losses of this time share one scan of the sockets of all containers.
const RESET_INTERVAL: Duration = Duration::from_secs(5);
/// A node that returns within this time after it was marked down keeps its connections.
const DOWN_GRACE_PERIOD: Duration = Duration::from_secs(10);

type Endpoint = (NetworkId, Ipv4Addr);
/// Losses, with the times at which they are due.
type Pending = BTreeMap<Endpoint, (Loss, Instant)>;

/// The shared [`LossTracker`] of a node.
#[derive(Clone, Default)]
pub(crate) struct LostEndpoints(Arc<Mutex<LossTracker>>);

impl LostEndpoints {
    pub(crate) fn lock(&self) -> MutexGuard<'_, LossTracker> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) async fn reset_connections_forever(&self, network: &Network) -> Infallible {
        loop {
            tokio::time::sleep(RESET_INTERVAL).await;
            let due = self.lock().due(Instant::now());
            if due.is_empty() {
                continue;
            }
            let mut losses = Losses::new();
            for ((id, address), (loss, _)) in &due {
                losses.entry(id.to_string()).or_default().insert(*address, *loss);
            }
            match network.reset_connections(losses).await {
                Ok(live_nodes) => self.lock().complete(&due, &live_nodes),
                Err(error) => {
                    tracing::warn!(
                        error = format::error_chain(&error),
                        "cannot reset the connections to lost tasks"
                    );
                }
            }
        }
    }
}

/// The endpoints of other nodes, and the losses whose connections may still be open.
#[derive(Default)]
pub(crate) struct LossTracker {
    peers: BTreeMap<NetworkId, BTreeMap<Ipv4Addr, Peer>>,
    pending: Pending,
}

impl LossTracker {
    /// Sets the peers of all networks. Those of a network that this node leaves are not lost.
    pub(crate) fn replace<'p>(
        &mut self,
        networks: impl IntoIterator<Item = (NetworkId, &'p [Peer])>,
        now: Instant,
    ) {
        let networks = BTreeMap::from_iter(networks);
        self.peers.retain(|id, _| networks.contains_key(id));
        for (id, peers) in networks {
            let previous: Vec<Peer> = self.peers.entry(id).or_default().values().copied().collect();
            self.change(id, &previous, peers, now);
        }
    }

    /// Removes and adds peers. One that has changed is in both lists.
    pub(crate) fn change(&mut self, id: NetworkId, removed: &[Peer], added: &[Peer], now: Instant) {
        let peers = self.peers.entry(id).or_default();
        let mut previous: BTreeMap<_, _> =
            removed.iter().filter_map(|peer| peers.remove_entry(&peer.address)).collect();
        for peer in added {
            peers.insert(peer.address, *peer);
            let is_known = previous.get(&peer.address).is_some_and(|old| old.task == peer.task);
            let was_down = is_known && previous.remove(&peer.address).is_some_and(|old| old.is_node_down);
            if peer.is_node_down && !was_down {
                self.pending.insert((id, peer.address), (Loss::NodeDown(peer.node), now + DOWN_GRACE_PERIOD));
            } else if was_down && !peer.is_node_down {
                self.pending.remove(&(id, peer.address));
            }
        }
        previous.into_keys().for_each(|address| self.remove((id, address), now));
    }

    /// Records the removal of an endpoint, also of this node.
    pub(crate) fn remove(&mut self, endpoint: Endpoint, now: Instant) {
        self.pending.insert(endpoint, (Loss::Removed(now), now));
    }

    fn due(&self, now: Instant) -> Pending {
        self.pending
            .iter()
            .filter(|(_, (_, at))| *at <= now)
            .map(|(endpoint, loss)| (*endpoint, *loss))
            .collect()
    }

    /// Forgets the losses that have no connections any more. A node that still answers may fail later.
    fn complete(&mut self, handled: &Pending, live_nodes: &BTreeSet<IpAddr>) {
        self.pending.retain(|endpoint, pending| {
            handled.get(endpoint) != Some(&*pending)
                || matches!(pending.0, Loss::NodeDown(node) if live_nodes.contains(&node))
        });
    }
}

#[cfg(test)]
mod tests {
    use model::TaskId;

    use super::*;

    const NETWORK: NetworkId = NetworkId::from_bits(1);
    const UP: Peer = Peer {
        address: Ipv4Addr::new(10, 0, 1, 5),
        node: IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2)),
        task: Some(TaskId::from_bits(1)),
        is_node_down: false,
    };
    const DOWN: Peer = Peer { is_node_down: true, ..UP };

    #[test]
    fn endpoint_is_lost_when_it_is_removed_or_its_node_stays_down() {
        let start = Instant::now();
        let at = |step: usize| start + DOWN_GRACE_PERIOD / 2 * step as u32;
        let in_tunnel = Peer { node: [192, 0, 2, 9].into(), ..UP };
        let successor = Peer { task: Some(TaskId::from_bits(2)), ..UP };
        for (name, states, expected) in [
            ("unchanged", vec![Some(UP); 4], None),
            ("encryption is switched on", vec![Some(UP), Some(in_tunnel)], None),
            ("removed", vec![Some(UP), None], Some(Loss::Removed(at(1)))),
            ("address passed on", vec![Some(UP), Some(successor)], Some(Loss::Removed(at(1)))),
            ("address reused", vec![Some(UP), None, Some(successor)], Some(Loss::Removed(at(1)))),
            ("down for a moment", vec![Some(UP), Some(DOWN), Some(DOWN)], None),
            ("returned", vec![Some(DOWN), Some(UP), Some(UP)], None),
            ("down again", vec![Some(DOWN), Some(UP), Some(DOWN)], None),
            ("stays down", vec![Some(DOWN); 3], Some(Loss::NodeDown(UP.node))),
            ("rebooted", vec![Some(DOWN), None], Some(Loss::Removed(at(1)))),
        ] {
            let (mut by_state, mut by_delta, mut last) =
                (LossTracker::default(), LossTracker::default(), None);

            for (step, state) in states.iter().enumerate() {
                by_state.replace([(NETWORK, state.as_slice())], at(step));
                by_delta.change(
                    NETWORK,
                    std::mem::replace(&mut last, *state).as_slice(),
                    state.as_slice(),
                    at(step),
                );
            }

            for tracker in [by_state, by_delta] {
                assert_eq!(
                    tracker.due(at(states.len() - 1)).values().next().map(|due| due.0),
                    expected,
                    "{name}"
                );
            }
        }
    }

    #[test]
    fn node_that_is_down_is_probed_for_as_long_as_it_answers() {
        let (mut tracker, now) = (LossTracker::default(), Instant::now());
        tracker.change(NETWORK, &[], &[DOWN], now);
        let due = tracker.due(now + DOWN_GRACE_PERIOD);

        tracker.complete(&due, &BTreeSet::from([DOWN.node]));
        assert_eq!(tracker.pending.len(), 1);

        tracker.complete(&due, &BTreeSet::new());
        assert!(tracker.pending.is_empty());
    }
}
