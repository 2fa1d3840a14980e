//! The index of content, and the choice of a source for each request.
//!
//! A node that asks for content gets another node that has it. If no node has it, the first one downloads it from the
//! registry, and the others wait for that. Each copy serves few nodes at a time, so that the content spreads over nodes
//! that have just received it, as a tree.

use std::collections::{BTreeMap, BTreeSet};

use image_reference::Digest;
use model::NodeId;

use crate::holders::Holders;

/// An image with a tag on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TaggedImage {
    pub tagged_at_ms: i64,
    /// The digest of the image configuration.
    pub image: Digest,
    pub is_from_registry: bool,
}

/// A request of a node for content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Request {
    /// Unique in the session of the node.
    pub id: u64,
    pub digest: Digest,
    pub has_registry: bool,
    /// The nodes from which the transfer has failed.
    pub failed_nodes: BTreeSet<NodeId>,
}

/// The source of requested content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    Node(NodeId),
    /// The node downloads the content itself.
    Registry,
    /// No node has the content.
    Missing,
}

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Answer {
    pub node: NodeId,
    pub request_id: u64,
    pub source: Source,
}

/// A difference to the content of a node.
#[derive(Debug, Clone, Default)]
pub(crate) struct InventoryChange {
    pub added: Vec<Digest>,
    pub removed: Vec<Digest>,
    pub tagged: Vec<(String, TaggedImage)>,
    pub untagged: Vec<String>,
}

/// The content of all nodes, and their requests.
#[derive(Debug, Default)]
pub(crate) struct Tracker {
    nodes: BTreeMap<NodeId, Inventory>,
    contents: BTreeMap<Digest, Content>,
    images: BTreeMap<String, BTreeMap<NodeId, TaggedImage>>,
    /// The digest of each open request.
    requests: BTreeMap<(NodeId, u64), Digest>,
    /// All nodes have reported their content, so that a missing digest is missing everywhere.
    is_complete: bool,
}

#[derive(Debug, Default)]
struct Inventory {
    digests: BTreeSet<Digest>,
    names: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct Content {
    holders: Holders,
    /// A node has reported a name for the digest, which is thus the id of an image.
    is_image_id: bool,
    requests: BTreeMap<(NodeId, u64), RequestState>,
    /// The requests without a source, by the numbers of their arrival.
    waiting: BTreeMap<u64, (NodeId, Request)>,
    /// The number of requests whose source is the registry.
    downloads: usize,
    /// The most failed nodes that a request has named.
    failed_nodes_max: usize,
    /// A node could not download the content. The others try it at the same time, not one after the other.
    has_download_failed: bool,
}

#[derive(Debug)]
enum RequestState {
    Waiting { arrival: u64 },
    Answered(Source),
}

impl Tracker {
    /// Adds a node without content. A former session of the node is forgotten.
    pub fn connect(&mut self, node: NodeId) -> Vec<Answer> {
        let answers = self.disconnect(node);
        self.nodes.insert(node, Inventory::default());
        answers
    }

    /// Removes a node with its content and requests.
    pub fn disconnect(&mut self, node: NodeId) -> Vec<Answer> {
        let Some(inventory) = self.nodes.remove(&node) else { return Vec::new() };
        for name in &inventory.names {
            self.remove_name(node, name);
        }
        let mut affected = inventory.digests;
        for digest in &affected {
            if let Some(content) = self.contents.get_mut(digest) {
                content.holders.remove(node);
            }
        }
        while let Some((&(_, id), &digest)) = self.requests.range((node, 0)..=(node, u64::MAX)).next() {
            self.requests.remove(&(node, id));
            affected.insert(digest);
            if let Some(content) = self.contents.get_mut(&digest) {
                content.remove_request(node, id);
            }
        }
        affected.into_iter().flat_map(|digest| self.assign(digest)).collect()
    }

    /// Returns `true` if the wait for the reports of nodes has ended.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Records that all nodes have reported their content, or had enough time for it.
    pub fn set_complete(&mut self) -> Vec<Answer> {
        if std::mem::replace(&mut self.is_complete, true) {
            return Vec::new();
        }
        let waiting: BTreeSet<Digest> = self.requests.values().copied().collect();
        waiting.into_iter().flat_map(|digest| self.assign(digest)).collect()
    }

    /// Applies a difference to the content of a node.
    pub fn update(&mut self, node: NodeId, change: InventoryChange) -> Vec<Answer> {
        let Some(inventory) = self.nodes.get_mut(&node) else { return Vec::new() };
        inventory.digests.extend(&change.added);
        for (_, tagged) in &change.tagged {
            if inventory.digests.contains(&tagged.image) {
                self.contents.entry(tagged.image).or_default().is_image_id = true;
            }
        }
        for digest in &change.added {
            self.contents.entry(*digest).or_default().holders.insert(node);
        }
        for digest in &change.removed {
            inventory.digests.remove(digest);
            if let Some(content) = self.contents.get_mut(digest) {
                content.holders.remove(node);
            }
        }
        inventory.names.extend(change.tagged.iter().map(|(name, _)| name.clone()));
        for name in &change.untagged {
            inventory.names.remove(name);
        }
        for (name, image) in change.tagged {
            self.images.entry(name).or_default().insert(node, image);
        }
        for name in &change.untagged {
            self.remove_name(node, name);
        }
        change.added.into_iter().chain(change.removed).flat_map(|digest| self.assign(digest)).collect()
    }

    /// Adds a request, or repeats it after a failed transfer.
    pub fn request(&mut self, node: NodeId, request: Request) -> Vec<Answer> {
        if !self.nodes.contains_key(&node) {
            return Vec::new();
        }
        let (id, digest) = (request.id, request.digest);
        let is_for_other_content = self.requests.get(&(node, id)).is_some_and(|former| *former != digest);
        let mut answers = if is_for_other_content { self.end_request(node, id, false) } else { Vec::new() };
        self.requests.insert((node, id), digest);
        let content = self.contents.entry(digest).or_default();
        let has_freed_source = content.remove_request(node, id).is_some();
        let arrival = content.add_request(node, request);
        answers.extend(content.assign(if has_freed_source { 0 } else { arrival }, self.is_complete));
        answers
    }

    /// Ends a request. If it is complete, the node has the content.
    pub fn end_request(&mut self, node: NodeId, id: u64, is_complete: bool) -> Vec<Answer> {
        let Some(digest) = self.requests.remove(&(node, id)) else { return Vec::new() };
        let Some(content) = self.contents.get_mut(&digest) else { return Vec::new() };
        let was_downloading = content.remove_request(node, id) == Some(Source::Registry);
        content.has_download_failed |= was_downloading && !is_complete;
        if is_complete && let Some(inventory) = self.nodes.get_mut(&node) {
            content.holders.insert(node);
            content.has_download_failed = false;
            inventory.digests.insert(digest);
        }
        self.assign(digest)
    }

    /// Returns the image that was last tagged with a name.
    pub fn find_image(&self, name: &str) -> Option<TaggedImage> {
        self.images.get(name)?.values().max().copied()
    }

    /// Returns the images that each name has on the nodes.
    pub fn tags(&self) -> &BTreeMap<String, BTreeMap<NodeId, TaggedImage>> {
        &self.images
    }

    /// Returns `true` if a digest is known as the id of an image, also after its tag has moved.
    pub fn is_image_id(&self, digest: Digest) -> bool {
        self.contents.get(&digest).is_some_and(|content| content.is_image_id)
    }

    /// Returns the nodes that have this content.
    pub fn holders(&self, digest: Digest) -> impl Iterator<Item = NodeId> {
        self.contents.get(&digest).into_iter().flat_map(|content| content.holders.by_id())
    }

    fn remove_name(&mut self, node: NodeId, name: &str) {
        if let Some(images) = self.images.get_mut(name) {
            images.remove(&node);
            if images.is_empty() {
                self.images.remove(name);
            }
        }
    }

    /// Chooses sources for the waiting requests for a digest.
    fn assign(&mut self, digest: Digest) -> Vec<Answer> {
        let Some(content) = self.contents.get_mut(&digest) else { return Vec::new() };
        let answers = content.assign(0, self.is_complete);
        if content.holders.count() == 0 && content.requests.is_empty() {
            self.contents.remove(&digest);
        }
        answers
    }
}

impl Content {
    /// Queues a request, and returns the number of its arrival.
    fn add_request(&mut self, node: NodeId, request: Request) -> u64 {
        let arrival = self.waiting.last_key_value().map_or(0, |(last, _)| last + 1);
        self.failed_nodes_max = self.failed_nodes_max.max(request.failed_nodes.len());
        self.requests.insert((node, request.id), RequestState::Waiting { arrival });
        self.waiting.insert(arrival, (node, request));
        arrival
    }

    /// Removes a request, and returns its source if it had one.
    fn remove_request(&mut self, node: NodeId, id: u64) -> Option<Source> {
        let source = match self.requests.remove(&(node, id))? {
            RequestState::Answered(source) => source,
            RequestState::Waiting { arrival } => {
                self.waiting.remove(&arrival);
                return None;
            }
        };
        match source {
            Source::Node(holder) => self.holders.remove_reader(holder),
            Source::Registry => self.downloads -= 1,
            Source::Missing => {}
        }
        Some(source)
    }

    /// Chooses sources for the waiting requests, from the arrival `next` on.
    fn assign(&mut self, mut next: u64, is_complete: bool) -> Vec<Answer> {
        let mut answers = Vec::new();
        while !self.must_all_wait(is_complete)
            && let Some((&arrival, &(node, ref request))) = self.waiting.range(next..).next()
        {
            next = arrival + 1;
            let holder = self
                .holders
                .by_load()
                .find(|holder| *holder != node && !request.failed_nodes.contains(holder));
            let source = match holder {
                Some(holder) if self.holders.add_reader(holder) => Source::Node(holder),
                Some(_busy) => continue,
                None if self.expects_holder(is_complete) => continue,
                None if request.has_registry => Source::Registry,
                None => Source::Missing,
            };
            self.downloads += usize::from(source == Source::Registry);
            self.requests.insert((node, request.id), RequestState::Answered(source.clone()));
            answers.push(Answer { node, request_id: request.id, source });
            self.waiting.remove(&arrival);
        }
        answers
    }

    /// Returns `true` if a further node may soon report the content.
    fn expects_holder(&self, is_complete: bool) -> bool {
        !is_complete || (self.downloads > 0 && !self.has_download_failed)
    }

    /// Returns `true` if no request can get a source, whichever holders it excludes: its own node, and the failed ones.
    fn must_all_wait(&self, is_complete: bool) -> bool {
        self.holders.are_all_busy()
            && (self.expects_holder(is_complete) || self.holders.count() > self.failed_nodes_max + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u128) -> NodeId {
        NodeId::from_bits(number)
    }

    fn layer() -> Digest {
        Digest::of(b"layer")
    }

    fn request(id: u64, failed: &[u128]) -> Request {
        let failed_nodes = failed.iter().map(|number| node(*number)).collect();
        Request { id, digest: layer(), has_registry: true, failed_nodes }
    }

    fn inventory(added: &[Digest]) -> InventoryChange {
        InventoryChange { added: added.to_vec(), ..InventoryChange::default() }
    }

    /// Writes answers as `node<-source`.
    fn text(answers: &[Answer]) -> String {
        let line = |answer: &Answer| {
            let source = match &answer.source {
                Source::Node(node) => node.bits().to_string(),
                Source::Registry => "registry".to_owned(),
                Source::Missing => "missing".to_owned(),
            };
            format!("{}<-{source}", answer.node.bits())
        };
        answers.iter().map(line).collect::<Vec<_>>().join(" ")
    }

    fn tracker(nodes: u128) -> Tracker {
        let mut tracker = Tracker::default();
        for number in 1..=nodes {
            assert_eq!(tracker.connect(node(number)), []);
        }
        assert_eq!(tracker.set_complete(), []);
        tracker
    }

    #[test]
    fn content_is_downloaded_once_and_spreads_from_node_to_node() {
        let mut tracker = tracker(6);

        let first: Vec<_> =
            (1..=6).flat_map(|number| tracker.request(node(number), request(1, &[]))).collect();
        assert_eq!(text(&first), "1<-registry");
        assert_eq!(text(&tracker.end_request(node(1), 1, true)), "2<-1 3<-1");
        assert_eq!(text(&tracker.end_request(node(2), 1, true)), "4<-2 5<-1 6<-2");
        assert_eq!(text(&tracker.end_request(node(3), 1, true)), "");
        assert_eq!(tracker.holders(layer()).count(), 3);
    }

    #[test]
    fn next_node_downloads_if_the_first_one_disappears() {
        let mut tracker = tracker(3);
        assert_eq!(text(&tracker.request(node(1), request(1, &[]))), "1<-registry");
        assert_eq!(text(&tracker.request(node(2), request(1, &[]))), "");

        assert_eq!(text(&tracker.disconnect(node(1))), "2<-registry");
    }

    #[test]
    fn all_nodes_try_a_registry_that_has_failed_for_one() {
        let mut tracker = tracker(3);
        for number in 1..=3 {
            tracker.request(node(number), request(1, &[]));
        }

        assert_eq!(text(&tracker.end_request(node(1), 1, false)), "2<-registry 3<-registry");
    }

    #[test]
    fn failed_source_is_not_chosen_again() {
        let mut tracker = tracker(3);
        tracker.update(node(1), inventory(&[layer()]));
        tracker.update(node(2), inventory(&[layer()]));

        assert_eq!(text(&tracker.request(node(3), request(1, &[]))), "3<-1");
        assert_eq!(text(&tracker.request(node(3), request(1, &[1]))), "3<-2");
        assert_eq!(text(&tracker.request(node(3), request(1, &[1, 2]))), "3<-registry");
    }

    #[test]
    fn nothing_is_missing_before_all_nodes_have_reported() {
        let mut tracker = Tracker::default();
        tracker.connect(node(1));
        tracker.connect(node(2));
        let small = Request { has_registry: false, ..request(1, &[]) };

        assert_eq!(text(&tracker.request(node(1), small.clone())), "");
        assert_eq!(text(&tracker.update(node(2), inventory(&[layer()]))), "1<-2");
        tracker.update(node(2), InventoryChange { removed: vec![layer()], ..InventoryChange::default() });
        assert_eq!(text(&tracker.request(node(1), Request { id: 2, ..small })), "");
        assert_eq!(text(&tracker.set_complete()), "1<-missing");
    }

    #[test]
    fn name_belongs_to_the_image_that_was_tagged_last() {
        let mut tracker = tracker(2);
        let tag = |text: &str, tagged_at_ms| {
            let image =
                TaggedImage { tagged_at_ms, image: Digest::of(text.as_bytes()), is_from_registry: false };
            InventoryChange { tagged: vec![("shop:1".to_owned(), image)], ..InventoryChange::default() }
        };
        tracker.update(node(1), tag("new", 2));
        tracker.update(node(2), tag("old", 1));

        assert_eq!(tracker.find_image("shop:1").map(|tagged| tagged.image), Some(Digest::of(b"new")));
        tracker.disconnect(node(1));
        assert_eq!(tracker.find_image("shop:1").map(|tagged| tagged.image), Some(Digest::of(b"old")));
        let untagged = vec!["shop:1".to_owned()];
        tracker.update(node(2), InventoryChange { untagged, ..InventoryChange::default() });
        assert_eq!(tracker.find_image("shop:1"), None);
        assert_eq!(tracker.images.len() + tracker.contents.len(), 0);
    }

    #[test]
    fn layer_reaches_5000_nodes_in_nine_rounds() {
        let mut tracker = tracker(5000);
        let mut transfers: Vec<_> =
            (1..=5000).flat_map(|number| tracker.request(node(number), request(1, &[]))).collect();
        let mut rounds = Vec::new();

        while !transfers.is_empty() {
            rounds.push(transfers.len());
            transfers = transfers.iter().flat_map(|it| tracker.end_request(it.node, 1, true)).collect();
        }

        assert_eq!(rounds, [1, 2, 6, 18, 54, 162, 486, 1458, 2813]);
        assert!(tracker.holders(layer()).eq((1..=5000).map(node)));
    }
}
