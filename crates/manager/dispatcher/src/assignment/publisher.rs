//! Turns a sequence of views into the updates of subscribed nodes.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use model::NodeId;
use store::View;
use wire::assignment::{Assignment, AssignmentItem, ItemKey};
use wire::framing::encode_items;

use super::ManagerAddresses;
use super::changed_keys::{ChangedKeys, Interest, Keys};
use super::index::Index;
use super::own_items::{OwnItems, is_equivalent};
use super::snapshot::Snapshot;
use super::topic::Topic;

#[derive(Default)]
pub(crate) struct Publisher {
    snapshot: Snapshot,
    index: Index,
    subscriptions: BTreeMap<NodeId, BTreeSet<Topic>>,
    /// The topics that have subscribers.
    topics: BTreeMap<Topic, TopicState>,
}

#[derive(Default)]
struct TopicState {
    subscribers: BTreeSet<NodeId>,
    /// All items, if a node has needed them since their last change.
    encoded: Option<Bytes>,
}

/// The content of one assignment. An agent applies its removals first, and of two items with the same key the later one.
#[derive(Debug, Clone, Default)]
pub(crate) struct Update {
    /// Empty if the assignments are unchanged.
    pub parts: Vec<Bytes>,
    pub affects_networks: bool,
    pub has_stopping_tasks: bool,
    /// The object of the node or of the cluster may have changed.
    pub affects_welcome: bool,
}

type Updates = BTreeMap<NodeId, Update>;
/// The task templates of one snapshot that were encoded so far, and whether with logins, which only some nodes get.
type EncodedTemplates = BTreeMap<(ItemKey, bool), Bytes>;

impl Publisher {
    pub fn view(&self) -> &View {
        &self.snapshot.view
    }

    /// Returns the complete assignments of a node, which may be subscribed already.
    pub fn subscribe(&mut self, node: NodeId) -> Update {
        let topics = self.snapshot.topics(node);
        let mut update = Update { affects_networks: true, affects_welcome: true, ..Update::default() };
        topics.iter().for_each(|topic| update.add_shared(self.join(node, *topic)));
        let put = OwnItems::new(&self.snapshot, node, &topics).all();
        update.add_own(Assignment { put, ..Assignment::default() }, &mut EncodedTemplates::new());
        self.subscriptions.insert(node, topics);
        update
    }

    pub fn unsubscribe(&mut self, node: NodeId) {
        self.subscriptions.remove(&node).into_iter().flatten().for_each(|topic| self.leave(node, topic));
    }

    /// Moves to a later state, and returns the updates of the nodes that it concerns.
    pub fn advance(&mut self, view: View, managers: ManagerAddresses) -> Updates {
        let before = std::mem::replace(&mut self.snapshot, Snapshot::new(view, managers));
        let differences = store::differences(&before.view, &self.snapshot.view);
        // In between, the index covers both snapshots.
        self.index.insert_new(&differences);
        let updates = if self.subscriptions.is_empty() {
            Updates::new()
        } else {
            let interest = Interest {
                is_subscribed: &|node| self.subscriptions.contains_key(&node),
                has_subscribers: &|topic| self.topics.contains_key(&topic),
            };
            let keys = ChangedKeys::between(&before, &self.snapshot, &differences, &self.index, interest);
            self.updates(&before, keys)
        };
        self.index.remove_old(&differences);
        updates
    }

    fn updates(&mut self, before: &Snapshot, mut keys: ChangedKeys) -> Updates {
        let mut updates = Updates::new();
        let former_topics = self.update_subscriptions(before, &mut keys);
        let mut removals = BTreeMap::new();
        for (node, former) in &former_topics {
            for topic in former - &self.subscriptions[node] {
                self.leave(*node, topic);
                let removal = removals.entry(topic).or_insert_with(|| {
                    let items = before.items(topic, &self.index);
                    encode_items(&[], &items.iter().map(AssignmentItem::key).collect::<Vec<_>>())
                });
                updates.entry(*node).or_default().add_shared(removal.clone());
            }
        }
        let overwritten = self.publish_differences(before, &keys, &mut updates);
        for (node, former) in &former_topics {
            for topic in &self.subscriptions[node] - former {
                updates.entry(*node).or_default().add_shared(self.join(*node, topic));
            }
        }
        let mut templates = EncodedTemplates::new();
        for (node, keys) in self.own_keys(keys) {
            let Some(topics) = self.subscriptions.get(&node) else { continue };
            let old = OwnItems::new(before, node, former_topics.get(&node).unwrap_or(topics));
            let new = OwnItems::new(&self.snapshot, node, topics);
            let old_item = |key| old.item(key).filter(|_| !overwritten.contains(&key));
            let update = updates.entry(node).or_default();
            update.add_own(difference(&keys, old_item, |key| new.item(key)), &mut templates);
            update.affects_welcome = keys.contains(&ItemKey::Node(node));
        }
        updates
    }

    /// Stores the new topics of nodes, and returns the former ones where they differ.
    fn update_subscriptions(
        &mut self,
        before: &Snapshot,
        keys: &mut ChangedKeys,
    ) -> BTreeMap<NodeId, BTreeSet<Topic>> {
        let ingress = |snapshot: &Snapshot| snapshot.view.ingress_network().map(|network| network.id);
        if ingress(before) != ingress(&self.snapshot) {
            keys.subscriptions.extend(self.subscriptions.keys());
        }
        let mut former_topics = BTreeMap::new();
        let nodes: BTreeSet<_> = keys.subscriptions.iter().chain(keys.added_topics.keys()).copied().collect();
        for node in nodes {
            let Some(topics) = self.subscriptions.get_mut(&node) else { continue };
            let latest = match keys.added_topics.get(&node).filter(|_| !keys.subscriptions.contains(&node)) {
                Some(added) => topics.iter().chain(added).copied().collect(),
                None => self.snapshot.topics(node),
            };
            let former = std::mem::replace(topics, latest);
            if former != *topics {
                let networks = former.symmetric_difference(topics).filter_map(|topic| topic.network());
                keys.of_node(node).extend(networks.map(ItemKey::Network));
                former_topics.insert(node, former);
            }
        }
        former_topics
    }

    /// Adds the difference of each topic to the updates of its subscribers. Returns the keys of the nodes that were sent: each
    /// of these replaces the item that the node has of itself.
    fn publish_differences(&mut self, before: &Snapshot, keys: &ChangedKeys, updates: &mut Updates) -> Keys {
        let proxies = self.topics.contains_key(&Topic::Proxy).then_some(Topic::Proxy);
        let mut sent_nodes = Keys::new();
        for (&topic, keys) in keys.topics.iter().chain(proxies.iter().map(|topic| (topic, &keys.proxies))) {
            let Some(state) = self.topics.get_mut(&topic) else { continue };
            let changes =
                difference(keys, |key| before.item(topic, key), |key| self.snapshot.item(topic, key));
            let part = encode_items(&changes.put, &changes.removed);
            if part.is_empty() {
                continue;
            }
            state.encoded = None;
            state
                .subscribers
                .iter()
                .for_each(|node| updates.entry(*node).or_default().add_shared(part.clone()));
            if topic == Topic::Nodes {
                sent_nodes.extend(changes.put.iter().map(AssignmentItem::key));
            }
        }
        sent_nodes
    }

    /// Returns the keys of own items, including those that concern several nodes.
    fn own_keys(&self, mut keys: ChangedKeys) -> BTreeMap<NodeId, Keys> {
        for network in std::mem::take(&mut keys.networks) {
            for node in self.topics.get(&Topic::Network(network)).into_iter().flat_map(|it| &it.subscribers) {
                keys.of_node(*node).insert(ItemKey::Network(network));
            }
        }
        if keys.has_node_settings {
            self.subscriptions.keys().for_each(|node| _ = keys.of_node(*node).insert(ItemKey::Node(*node)));
        }
        keys.own
    }

    /// Adds a subscriber to a topic, and returns all its items.
    fn join(&mut self, node: NodeId, topic: Topic) -> Bytes {
        let state = self.topics.entry(topic).or_default();
        state.subscribers.insert(node);
        state
            .encoded
            .get_or_insert_with(|| encode_items(&self.snapshot.items(topic, &self.index), &[]))
            .clone()
    }

    fn leave(&mut self, node: NodeId, topic: Topic) {
        let Some(state) = self.topics.get_mut(&topic) else { return };
        state.subscribers.remove(&node);
        if state.subscribers.is_empty() {
            self.topics.remove(&topic);
        }
    }
}

impl Update {
    fn add_shared(&mut self, part: Bytes) {
        if !part.is_empty() {
            self.affects_networks = true;
            self.parts.push(part);
        }
    }

    fn add_own(&mut self, mut items: Assignment, templates: &mut EncodedTemplates) {
        self.affects_networks |= items.affects_networks();
        self.has_stopping_tasks |= items.has_stopping_tasks();
        for item in items.put.extract_if(.., |item| matches!(item, AssignmentItem::TaskTemplate(_))) {
            let has_logins =
                matches!(&item, AssignmentItem::TaskTemplate(it) if !it.registry_logins.is_empty());
            self.parts.push(
                templates
                    .entry((item.key(), has_logins))
                    .or_insert_with(|| encode_items(&[item], &[]))
                    .clone(),
            );
        }
        self.parts.extend(Some(encode_items(&items.put, &items.removed)).filter(|part| !part.is_empty()));
    }
}

/// Compares the items with these keys.
fn difference(
    keys: &Keys,
    before: impl Fn(ItemKey) -> Option<AssignmentItem>,
    after: impl Fn(ItemKey) -> Option<AssignmentItem>,
) -> Assignment {
    let mut difference = Assignment { sequence: 1, ..Assignment::default() };
    for &key in keys {
        match (before(key), after(key)) {
            (Some(AssignmentItem::Task(old)), Some(AssignmentItem::Task(new)))
                if is_equivalent(&old, &new) => {}
            (old, new) if old == new => {}
            (_, Some(new)) => difference.put.push(new),
            (_, None) => difference.removed.push(key),
        }
    }
    difference
}
