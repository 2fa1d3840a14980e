//! The nodes that have the content of one digest, by the number of nodes that read it from them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use model::NodeId;

/// The number of nodes that read the same content from a node at the same time.
const READERS_MAX: usize = 2;

#[derive(Debug, Default)]
pub(crate) struct Holders {
    by_readers: [BTreeSet<NodeId>; READERS_MAX + 1],
    /// The numbers above zero. A transfer may outlast the session of its source.
    readers: BTreeMap<NodeId, usize>,
}

impl Holders {
    pub fn insert(&mut self, node: NodeId) {
        self.by_readers[self.readers_of(node)].insert(node);
    }

    /// Returns `true` if the node was a holder.
    pub fn remove(&mut self, node: NodeId) -> bool {
        self.by_readers[self.readers_of(node)].remove(&node)
    }

    pub fn count(&self) -> usize {
        self.by_readers.iter().map(BTreeSet::len).sum()
    }

    /// Returns `true` if no holder can serve another reader.
    pub fn are_all_busy(&self) -> bool {
        self.by_readers[..READERS_MAX].iter().all(BTreeSet::is_empty)
    }

    /// Returns the holders in the order of their ids.
    pub fn by_id(&self) -> impl Iterator<Item = NodeId> {
        let first = move |from: Bound<NodeId>| {
            self.by_readers
                .iter()
                .filter_map(|nodes| nodes.range((from, Bound::Unbounded)).next())
                .min()
                .copied()
        };
        std::iter::successors(first(Bound::Unbounded), move |last| first(Bound::Excluded(*last)))
    }

    /// Returns the holders, those with the fewest readers first.
    pub fn by_load(&self) -> impl Iterator<Item = NodeId> {
        self.by_readers.iter().flatten().copied()
    }

    /// Adds a reader to a node. Returns `false` if the node has too many.
    pub fn add_reader(&mut self, node: NodeId) -> bool {
        let readers = self.readers_of(node);
        if readers < READERS_MAX {
            self.set_readers(node, readers + 1);
        }
        readers < READERS_MAX
    }

    pub fn remove_reader(&mut self, node: NodeId) {
        self.set_readers(node, self.readers_of(node).saturating_sub(1));
    }

    fn readers_of(&self, node: NodeId) -> usize {
        self.readers.get(&node).copied().unwrap_or(0)
    }

    fn set_readers(&mut self, node: NodeId, readers: usize) {
        if self.remove(node) {
            self.by_readers[readers].insert(node);
        }
        match readers {
            0 => self.readers.remove(&node),
            _ => self.readers.insert(node, readers),
        };
    }
}
