//! The tags of nodes that have lost their session, and are expected to report again. Pure.

use std::collections::BTreeMap;
use std::time::Instant;

use model::NodeId;

use crate::tracker::TaggedImage;

#[derive(Default)]
pub(crate) struct DisconnectedNodes(BTreeMap<NodeId, LastReport>);

struct LastReport {
    disconnected_at: Instant,
    tags: BTreeMap<String, TaggedImage>,
}

impl DisconnectedNodes {
    /// Records the end of a session. One that has reported no tags leaves those of the session before it.
    pub fn insert(&mut self, node: NodeId, tags: BTreeMap<String, TaggedImage>, now: Instant) {
        if !tags.is_empty() {
            self.0.insert(node, LastReport { disconnected_at: now, tags });
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn remove(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// Keeps the nodes that are still expected, given the time at which each was disconnected.
    pub fn retain(&mut self, is_expected: impl Fn(NodeId, Instant) -> bool) {
        self.0.retain(|node, report| is_expected(*node, report.disconnected_at));
    }

    /// Returns `true` if a tag would mean another image than `known` with these nodes.
    pub fn have_newer_image(&self, name: &str, known: Option<TaggedImage>) -> bool {
        let newest = self.0.values().filter_map(|report| report.tags.get(name)).max();
        newest.is_some_and(|newest| known.is_none_or(|known| known < *newest && known.image != newest.image))
    }
}
