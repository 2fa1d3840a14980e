//! The index of nodes by their attributes, with which a join or a new service does not visit all nodes.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

use model::{DaemonPorts, Node, NodeId, NodeState, Role, Subnet};

use crate::View;
use crate::table::Set;

const FIRST_ID: NodeId = NodeId::from_bits(0);
const LAST_ID: NodeId = NodeId::from_bits(u128::MAX);

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct NodeIndex(Set<(Attribute, NodeId)>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Attribute {
    Manager,
    Down,
    NotReady,
    Restarting,
    Number(u32),
    HostNetwork(Subnet),
    /// A port beside those that every daemon reserves.
    ReservedPort(u16),
    RegistryPort(u16),
    Mirror(Arc<str>),
}

impl NodeIndex {
    pub(crate) fn update(&mut self, before: Option<&Node>, after: Option<&Node>) {
        let [before, after] = [before, after].map(|node| node.map(entries).unwrap_or_default());
        for entry in before.difference(&after) {
            self.0.remove(entry);
        }
        after.difference(&before).for_each(|entry| self.0.insert(entry.clone()));
    }

    /// Returns the distinct attributes from `first` on, each with the first node that has it.
    pub(crate) fn distinct_from(&self, first: Attribute) -> impl Iterator<Item = &(Attribute, NodeId)> {
        let next = |(attribute, _): &&(Attribute, NodeId)| self.0.after(&(attribute.clone(), LAST_ID));
        std::iter::successors(self.0.starting_at((first, FIRST_ID)).next(), next)
    }
}

fn entries(node: &Node) -> BTreeSet<(Attribute, NodeId)> {
    let DaemonPorts { reserved, registry, mirrors } = DaemonPorts::of_node(node);
    let host_networks = node.description.iter().flat_map(|description| &description.host_networks);
    let mut attributes: Vec<_> = host_networks.copied().map(Attribute::HostNetwork).collect();
    attributes.extend([node.role, node.spec.role].contains(&Role::Manager).then_some(Attribute::Manager));
    attributes.extend((node.status.state == NodeState::Down).then_some(Attribute::Down));
    attributes.extend((node.status.state != NodeState::Ready).then_some(Attribute::NotReady));
    attributes.extend(node.status.restart_deadline.map(|_| Attribute::Restarting));
    attributes.extend(node.number.map(Attribute::Number));
    attributes
        .extend(reserved.difference(&DaemonPorts::default().reserved).copied().map(Attribute::ReservedPort));
    attributes.extend(registry.map(Attribute::RegistryPort));
    attributes.extend(mirrors.into_iter().map(|mirror| Attribute::Mirror(mirror.into())));
    attributes.into_iter().map(|attribute| (attribute, node.id)).collect()
}

impl View {
    /// Returns the managers, ordered by id, with the nodes that are being promoted or demoted.
    pub fn managers(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes_with(Attribute::Manager)
    }

    /// Returns the nodes that are down, ordered by id.
    pub fn down_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes_with(Attribute::Down)
    }

    /// Returns the nodes in any state but `Ready`, ordered by id.
    pub fn unready_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes_with(Attribute::NotReady)
    }

    /// Returns the nodes whose daemons have announced a restart, ordered by id.
    pub fn restarting_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes_with(Attribute::Restarting)
    }

    /// Returns the numbers of nodes, ordered.
    pub fn node_numbers(&self) -> impl Iterator<Item = u32> {
        let entries = self.indexes.nodes.0.starting_at((Attribute::Number(0), FIRST_ID));
        entries.map_while(|(it, _)| if let Attribute::Number(number) = it { Some(*number) } else { None })
    }

    /// Returns the distinct networks of the nodes' hosts, ordered.
    pub fn host_networks(&self) -> impl Iterator<Item = Subnet> {
        let first = Attribute::HostNetwork(Subnet { base: Ipv4Addr::UNSPECIFIED, prefix: 0 });
        let entries = self.indexes.nodes.distinct_from(first);
        entries
            .map_while(|(it, _)| if let Attribute::HostNetwork(subnet) = it { Some(*subnet) } else { None })
    }

    fn nodes_with(&self, attribute: Attribute) -> impl Iterator<Item = &Arc<Node>> {
        let range = (attribute.clone(), FIRST_ID)..=(attribute, LAST_ID);
        self.indexes.nodes.0.range(range).filter_map(|(_, id)| self.node(*id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::node;

    #[test]
    fn index_follows_writes_and_removals() {
        let mut view = View::default();
        for id in 1..=3 {
            view.put(Node { number: Some(id), role: Role::Manager, ..node(id.into()) }.into());
        }
        let mut demoted = Node { number: Some(7), ..node(1) };
        demoted.status.state = NodeState::Down;

        view.put(demoted.into());
        view.remove(node(2).id.into());

        assert_eq!(Vec::from_iter(view.node_numbers()), [3, 7]);
        assert_eq!(Vec::from_iter(view.managers().map(|it| it.id)), [node(3).id]);
        assert_eq!(Vec::from_iter(view.down_nodes().map(|it| it.id)), [node(1).id]);
        assert_eq!(Vec::from_iter(view.registry_ports()), [DaemonPorts::REGISTRY_DEFAULT]);
    }
}
