//! Nodes that could not be reached, such as those with a firewall that blocks the port.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use image::Fallback;
use tokio::time::Instant;

/// The time in which a node is not tried again if the content can be downloaded instead. Each attempt takes seconds.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// The time in which a node is not tried again if only nodes have the content.
const RETRY_AFTER_WITHOUT_FALLBACK: Duration = Duration::from_secs(10);

/// The nodes that could not be reached recently, by their ids. Clones share the same state.
#[derive(Debug, Clone, Default)]
pub(crate) struct UnreachableNodes(Arc<Mutex<BTreeMap<String, Instant>>>);

impl UnreachableNodes {
    pub(crate) fn add(&self, node: String, now: Instant) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(node, now);
    }

    /// Returns the nodes that a request should not try.
    pub(crate) fn list(&self, fallback: Fallback, now: Instant) -> Vec<String> {
        let mut nodes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        nodes.retain(|_, since| now.duration_since(*since) < RETRY_AFTER);
        let retry_after = match fallback {
            Fallback::Registry => RETRY_AFTER,
            Fallback::Retry | Fallback::None => RETRY_AFTER_WITHOUT_FALLBACK,
        };
        let is_recent = |since: &Instant| now.duration_since(*since) < retry_after;
        nodes.iter().filter(|(_, since)| is_recent(since)).map(|(node, _)| node.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_tried_again_later() {
        let (nodes, start) = (UnreachableNodes::default(), Instant::now());
        nodes.add("a".into(), start);
        nodes.add("b".into(), start + RETRY_AFTER / 2);

        let list = |fallback, seconds| nodes.list(fallback, start + Duration::from_secs(seconds));
        assert_eq!(list(Fallback::Registry, 30), ["a", "b"]);
        assert_eq!(list(Fallback::None, 30), ["b"]);
        assert_eq!(list(Fallback::Registry, 60), ["b"]);
    }
}
