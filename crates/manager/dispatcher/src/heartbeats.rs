//! A queue of heartbeats that contains each node at most once, which limits its length.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::NodeId;
use tokio::sync::mpsc;

/// The sending half, for sessions and for other managers.
#[derive(Clone)]
pub(crate) struct HeartbeatSender {
    nodes: Nodes,
    /// Has room for one, which is enough: the receiver takes all nodes at once.
    wake: mpsc::Sender<()>,
}

/// The receiving half.
pub(crate) struct HeartbeatReceiver {
    nodes: Nodes,
    woken: mpsc::Receiver<()>,
}

#[derive(Clone, Default)]
struct Nodes(Arc<Mutex<BTreeSet<NodeId>>>);

/// Creates an empty queue and returns its halves.
pub(crate) fn channel() -> (HeartbeatSender, HeartbeatReceiver) {
    let nodes = Nodes::default();
    let (wake, wake_receiver) = mpsc::channel(1);
    (HeartbeatSender { nodes: nodes.clone(), wake }, HeartbeatReceiver { nodes, woken: wake_receiver })
}

impl HeartbeatSender {
    /// Queues a heartbeat. It wakes the receiver only if the node is not ready.
    pub fn send(&self, node: NodeId, is_ready: bool) {
        if self.nodes.lock().insert(node) && !is_ready {
            // A full channel wakes the receiver all the same, and a closed one belongs to a manager that stops.
            let _already_woken = self.wake.try_send(());
        }
    }
}

impl HeartbeatReceiver {
    /// Waits for the heartbeat of a node that is not ready; `None` once all senders are gone.
    pub async fn wait_for_unready_node(&mut self) -> Option<()> {
        self.woken.recv().await
    }

    /// Returns the nodes whose heartbeats are queued, without waiting.
    pub fn drain(&self) -> BTreeSet<NodeId> {
        std::mem::take(&mut *self.nodes.lock())
    }
}

impl Nodes {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        // The set is consistent after each operation, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn node_is_queued_once_for_any_number_of_heartbeats() {
        let (sender, mut receiver) = channel();
        for at in 0..10_000 {
            sender.send(NodeId::from_bits(at % 2), true);
        }

        assert!(receiver.woken.is_empty());
        assert_eq!(receiver.drain(), [0, 1].map(NodeId::from_bits).into());
        sender.send(NodeId::from_bits(7), false);
        assert_eq!(receiver.wait_for_unready_node().await, Some(()));
        assert_eq!(receiver.drain(), [NodeId::from_bits(7)].into());
        drop(sender);
        assert_eq!(receiver.wait_for_unready_node().await, None);
    }
}
