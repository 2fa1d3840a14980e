//! Decides which endpoints are lost, so that this node resets its connections with them.
//!
//! An endpoint is lost when the agent says that it is gone or that its node is down, or when a local container ends.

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
/// The containers of a node that is down may still open connections, and fail later.
const DOWN_RECHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The time in which the last packets of a removed endpoint arrive.
const REMOVAL_DELAY: Duration = Duration::from_secs(2);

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
            let now = Instant::now();
            let due = self.lock().due(now);
            if due.is_empty() {
                continue;
            }
            let local = local_addresses(network);
            let losses = self.lock().losses(&due, &local, now);
            let live_nodes = network.reset_connections(losses).await.unwrap_or_else(|error| {
                tracing::warn!(
                    error = format::error_chain(&error),
                    "cannot reset all connections to lost tasks"
                );
                BTreeSet::new()
            });
            self.lock().complete(&due, &live_nodes, now);
        }
    }
}

fn local_addresses(network: &Network) -> BTreeSet<Ipv4Addr> {
    let of_tasks = network.attached().into_values().flat_map(|it| it.overlays).map(|it| it.address);
    let joined = network.local_attachments().into_values().flat_map(|it| it.interfaces).map(|it| it.address);
    of_tasks.chain(joined).collect()
}

/// The endpoints of other nodes, and the losses whose connections may still be open.
#[derive(Default)]
pub(crate) struct LossTracker {
    peers: BTreeMap<NetworkId, BTreeMap<Ipv4Addr, Peer>>,
    pending: Pending,
}

impl LossTracker {
    /// Sets the peers of all networks. Those of a network that this node leaves are not lost.
    pub(crate) fn replace(&mut self, networks: BTreeMap<NetworkId, Vec<Peer>>, now: Instant) {
        self.peers.retain(|id, _| networks.contains_key(id));
        for (id, peers) in networks {
            let previous: Vec<Peer> = self.peers.entry(id).or_default().values().copied().collect();
            self.change(id, &previous, &peers, now);
        }
    }

    /// Removes and adds peers. One that has changed is in both lists.
    pub(crate) fn change(&mut self, id: NetworkId, removed: &[Peer], added: &[Peer], now: Instant) {
        let peers = self.peers.entry(id).or_default();
        let mut previous: BTreeMap<_, _> =
            removed.iter().filter_map(|peer| peers.remove_entry(&peer.address)).collect();
        for peer in added {
            peers.insert(peer.address, *peer);
            // A live node has ended the connections of a task before it gives the address to the next one, whose
            // connections may be older than this change.
            let is_known = previous
                .get(&peer.address)
                .is_some_and(|old| old.task == peer.task || old.node == peer.node && !old.is_node_down);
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
        self.pending.insert(endpoint, (Loss::Removed(now), now + REMOVAL_DELAY));
    }

    fn due(&self, now: Instant) -> Pending {
        self.pending
            .iter()
            .filter(|(_, (_, at))| *at <= now)
            .map(|(endpoint, loss)| (*endpoint, *loss))
            .collect()
    }

    /// Returns what to reset for the losses that are due. `local` has the addresses of this node's containers.
    fn losses(&self, due: &Pending, local: &BTreeSet<Ipv4Addr>, now: Instant) -> Losses {
        let (mut losses, mut down_nodes) = (Losses::new(), BTreeSet::new());
        for (&(id, address), &(mut loss, _)) in due {
            let is_unused = self.peers.get(&id).is_some_and(|peers| !peers.contains_key(&address))
                && !local.contains(&address);
            match &mut loss {
                // Without a next owner, later data came from the removed endpoint too.
                Loss::Removed(at) if is_unused => *at = now,
                Loss::Removed(_) => {}
                Loss::NodeDown(node) => {
                    down_nodes.insert(*node);
                }
            }
            losses.entry(id.to_string()).or_default().insert(address, loss);
        }
        // Only its tasks tell that a node is down. Its proxy and its standalone containers are lost with them.
        for (id, peers) in &self.peers {
            for peer in peers.values().filter(|peer| peer.task.is_none() && down_nodes.contains(&peer.node)) {
                losses.entry(id.to_string()).or_default().insert(peer.address, Loss::NodeDown(peer.node));
            }
        }
        losses
    }

    /// Forgets the removals that were handled, and postpones the nodes without connections.
    fn complete(&mut self, handled: &Pending, live_nodes: &BTreeSet<IpAddr>, now: Instant) {
        self.pending.retain(|endpoint, pending| {
            if handled.get(endpoint) != Some(&*pending) {
                return true;
            }
            let (Loss::NodeDown(node), due_at) = pending else { return false };
            if !live_nodes.contains(node) {
                *due_at = now + DOWN_RECHECK_INTERVAL;
            }
            self.peers.contains_key(&endpoint.0)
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
            ("removed", vec![Some(UP), None, None], Some(Loss::Removed(at(1)))),
            ("address passed on", vec![Some(UP), Some(successor), Some(successor)], None),
            (
                "after a reboot",
                vec![Some(DOWN), Some(successor), Some(successor)],
                Some(Loss::Removed(at(1))),
            ),
            ("address reused", vec![Some(UP), None, Some(successor)], Some(Loss::Removed(at(1)))),
            ("down for a moment", vec![Some(UP), Some(DOWN), Some(DOWN)], None),
            ("returned", vec![Some(DOWN), Some(UP), Some(UP)], None),
            ("down again", vec![Some(DOWN), Some(UP), Some(DOWN)], None),
            ("stays down", vec![Some(DOWN); 3], Some(Loss::NodeDown(UP.node))),
            ("rebooted", vec![Some(DOWN), None, None], Some(Loss::Removed(at(1)))),
        ] {
            let (mut by_state, mut by_delta, mut last) =
                (LossTracker::default(), LossTracker::default(), None);

            for (step, state) in states.iter().enumerate() {
                by_state.replace([(NETWORK, Vec::from_iter(*state))].into(), at(step));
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
    fn node_is_checked_with_its_proxy_for_as_long_as_it_is_down() {
        let (mut tracker, start) = (LossTracker::default(), Instant::now());
        let proxy = Peer { address: Ipv4Addr::new(198, 18, 0, 2), task: None, ..UP };
        tracker.change(NETWORK, &[], &[DOWN, proxy], start);
        let now = start + DOWN_GRACE_PERIOD;
        let due = tracker.due(now);
        assert_eq!(tracker.losses(&due, &BTreeSet::new(), now)[&NETWORK.to_string()].len(), 2);

        tracker.complete(&due, &BTreeSet::from([DOWN.node]), now);
        assert_eq!(tracker.due(now), due);

        tracker.complete(&due, &BTreeSet::new(), now);
        assert_eq!([now, now + DOWN_RECHECK_INTERVAL].map(|at| tracker.due(at).len()), [0, 1]);
    }

    #[test]
    fn data_after_a_removal_spares_a_connection_only_if_the_address_is_in_use() {
        let start = Instant::now();
        let now = start + RESET_INTERVAL;
        for (remote, local, expected) in
            [(None, None, now), (Some(UP), None, start), (None, Some(UP.address), start)]
        {
            let mut tracker = LossTracker::default();
            tracker.remove((NETWORK, UP.address), start);
            tracker.change(NETWORK, &[], remote.as_slice(), start);

            let due = tracker.due(now);
            let losses = tracker.losses(&due, &BTreeSet::from_iter(local), now);
            tracker.complete(&due, &BTreeSet::new(), now);

            assert_eq!(losses[&NETWORK.to_string()][&UP.address], Loss::Removed(expected));
            assert!(tracker.pending.is_empty());
        }
    }
}
