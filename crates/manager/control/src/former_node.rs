//! Former entries of hosts that left the cluster and joined it again, each time as a new node.
//!
//! The leader removes such an entry unless something would be lost with it. Nothing is copied to the new node: a node
//! reports its own hostname, so that anyone with a join token could obtain the labels of another node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{Availability, Node, NodeState, Role};
use store::View;

use crate::node::removal;
use crate::{Control, Error};

/// The minimum time between two searches for former entries.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The former entry of a host that has joined again.
#[derive(Debug)]
pub struct FormerNode<'a> {
    pub node: &'a Arc<Node>,
    /// The newest entry of the host.
    pub successor: &'a Arc<Node>,
    /// What would be lost with the entry, such as `label rack=a`.
    pub losses: Vec<String>,
}

impl FormerNode<'_> {
    /// Returns a warning for operators if the entry is kept until they act.
    pub fn warning(&self) -> Option<String> {
        let (name, id) = (self.successor.name(), self.node.id);
        let demotion =
            if is_manager(self.node) { format!("`drover node demote {id}` and ") } else { String::new() };
        (!self.losses.is_empty()).then(|| {
            format!(
                "WARNING: node {name} has joined again, and only its former entry {id} has: {}. Give the new node what \
                 it needs, or discard the entry with {demotion}`drover node rm {id}`.",
                self.losses.join(", ")
            )
        })
    }

    fn is_removable(&self) -> bool {
        self.losses.is_empty() && self.successor.status.state == NodeState::Ready
    }
}

/// Returns the nodes that are down and whose hosts have joined again.
pub fn former_nodes(view: &View) -> Vec<FormerNode<'_>> {
    let mut down = view.down_nodes().peekable();
    if down.peek().is_none() {
        return Vec::new();
    }
    let mut by_hostname: BTreeMap<&str, Vec<&Arc<Node>>> = BTreeMap::new();
    let addresses: BTreeSet<_> = view.down_nodes().map(|node| node.status.address).collect();
    for node in view.nodes().filter(|node| addresses.contains(&node.status.address)) {
        if let Some(description) = &node.description {
            by_hostname.entry(&description.hostname).or_default().push(node);
        }
    }
    down.filter_map(|node| {
        let namesakes = by_hostname.get(node.description.as_ref()?.hostname.as_str())?;
        let successors = namesakes.iter().copied().filter(|other| node.has_rejoined_as(other));
        let successor = successors.max_by_key(|other| other.meta.created_at)?;
        Some(FormerNode { node, successor, losses: losses(view, node, successor) })
    })
    .collect()
}

fn losses(view: &View, node: &Node, successor: &Node) -> Vec<String> {
    let (spec, new_spec) = (&node.spec, &successor.spec);
    let labels = spec.labels.iter().filter(|(key, _)| !new_spec.labels.contains_key(*key));
    let mut losses: Vec<String> = labels.map(|(key, value)| format!("label {key}={value}")).collect();
    if !spec.name.is_empty() && new_spec.name.is_empty() {
        losses.push(format!("name {}", spec.name));
    }
    if spec.availability != Availability::Active && spec.availability != new_spec.availability {
        losses.push(format!("availability {}", spec.availability.as_str()));
    }
    if is_manager(node) {
        losses.push("a place among the managers".to_owned());
    }
    // A bound copy counts although the successor has one of its name: the planner moves the binding if it is the same.
    let reported = node.description.iter().flat_map(|description| description.volumes.local());
    let missing = reported.map(|volume| &volume.name).filter(|name| !successor.has_volume(name));
    let bound = view.volume_bindings().filter(|binding| binding.copies.contains_key(&node.id));
    let volumes: BTreeSet<&String> = missing.chain(bound.map(|binding| &binding.name)).collect();
    losses.extend(volumes.into_iter().map(|name| format!("volume {name}")));
    let id = node.id.to_string();
    for service in view.services() {
        let mut constraints = service.spec.task.placement.iter().flat_map(|placement| &placement.constraints);
        if constraints.any(|constraint| constraint.contains(&id)) {
            losses.push(format!("the id in a constraint of service {}", service.spec.name));
        }
    }
    losses
}

pub(crate) fn is_manager(node: &Node) -> bool {
    node.role == Role::Manager || node.spec.role == Role::Manager
}

impl Control {
    /// Removes former entries with which nothing is lost while this manager is the leader, until Raft has stopped.
    pub async fn remove_former_nodes(self) {
        loop {
            let status = self.proposer.status();
            if status.stopped.is_some() {
                return;
            }
            // After an error, the next check tries again.
            let is_removed = status.is_leader() && self.remove_former_node().await.unwrap_or(false);
            if !is_removed {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        }
    }

    /// Removes one former entry, and returns `true` if there was one.
    async fn remove_former_node(&self) -> Result<bool, Error> {
        let changes = |view: &View| {
            let former = former_nodes(view).into_iter().find(FormerNode::is_removable)?;
            Some(removal(view, former.node, (self.clock)()))
        };
        if changes(&self.view()).is_none() {
            return Ok(false);
        }
        self.proposer.update(|view| Ok::<_, Error>(changes(view).unwrap_or_default())).await.map(|_| true)
    }
}
