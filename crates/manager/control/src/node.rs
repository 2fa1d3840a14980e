//! Changes and removal of nodes.

use std::sync::Arc;

use consensus::Member;
use model::{Availability, DrainMode, Node, NodeId, NodeSpec, NodeState, Role, Version};
use safety::volume_release;
use store::{Change, Key, Object, View};

use crate::{Control, Error, error::ErrorKind, find, version_check};

impl Control {
    /// Replaces the spec of a node, based on the version that the user has read.
    pub async fn update_node(&self, id: NodeId, version: Version, spec: NodeSpec) -> Result<(), Error> {
        let updated = self.proposer.update(|view| {
            let node = view.node(id).ok_or_else(|| Error::not_found("node", &id.to_string()))?;
            version_check::check(version, &node.meta, node.spec_based_on)?;
            // An earlier version of Drover may have stored an invalid value, which must not prevent a drain.
            if spec.labels != node.spec.labels {
                spec.public_addresses().map_err(model::Invalid::from)?;
            }
            if spec.role == Role::Worker && node.spec.role == Role::Manager {
                check_demotion(view, &self.proposer.status().members, id)?;
            }
            // A node that has reported nothing was checked at its admission.
            if let (Role::Worker, Role::Manager, Some(supported)) =
                (node.spec.role, spec.role, node.format_version())
            {
                crate::format::check_node(view, &format!("node {}", node.name()), supported)?;
            }
            Ok(spec_changes(view, node, spec.clone()))
        });
        updated.await.map(|_| ())
    }

    /// Removes a node. Its tasks become orphaned, and its certificate is revoked on every manager. Replicas stay bound
    /// to its copies. Returns warnings that name the data which is left behind.
    pub async fn remove_node(&self, name: &str, force: bool) -> Result<Vec<String>, Error> {
        let members = self.proposer.status().members;
        let now = (self.clock)();
        let mut warnings = Vec::new();
        let decide = |view: &View| {
            let node = find::node(view, name)?;
            check_not_member(view, &members, node)?;
            let volumes = volume_release::describe(view, node);
            if !force {
                check_removal(view, node, &volumes)?;
            }
            let warn = |volume| format!("data is left behind on node {}: {volume}", node.name());
            warnings = volumes.iter().map(warn).collect();
            Ok::<_, Error>(removal(view, node, now))
        };
        self.proposer.update(decide).await?;
        Ok(warnings)
    }
}

/// Returns the changes that replace the spec of a node.
///
/// A demotion also writes a remaining manager, unchanged. It then conflicts with a concurrent demotion of that one,
/// which would leave no manager (write skew).
fn spec_changes(view: &View, node: &Node, spec: NodeSpec) -> Vec<Change> {
    let is_demotion = spec.role == Role::Worker && node.spec.role == Role::Manager;
    let remains = |other: &&Arc<Node>| {
        other.id != node.id && other.role == Role::Manager && other.spec.role == Role::Manager
    };
    let remaining = view.nodes().find(remains).filter(|_| is_demotion).cloned();
    let drain_mode =
        if spec.availability == Availability::Drain { node.drain_mode } else { DrainMode::Immediate };
    let next = Node { spec, drain_mode, spec_based_on: node.meta.version, ..node.clone() };
    [Arc::new(next)].into_iter().chain(remaining).map(|node| Change::Put(node.into())).collect()
}

/// Refuses the removal of a Raft member.
pub(crate) fn check_not_member(view: &View, members: &[Member], node: &Node) -> Result<(), Error> {
    if members.iter().all(|member| member.node_id != node.id.to_string()) {
        return Ok(());
    }
    let namesakes = namesake_remedy(view, node).map(|remedy| format!("; or {remedy}")).unwrap_or_default();
    let message = format!(
        "node {} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before \
         removal{namesakes}",
        node.id
    );
    Err(Error::new(ErrorKind::FailedPrecondition, message))
}

/// Refuses the removal of a node that is ready, or that has the data of replicas.
fn check_removal(view: &View, node: &Node, volumes: &[String]) -> Result<(), Error> {
    let (name, has_volumes, volumes) = (node.name(), !volumes.is_empty(), volumes.join("; "));
    let not_down = format!("node {} is not down and can't be removed", node.id);
    let message = match (node.status.state == NodeState::Ready, namesake_remedy(view, node)) {
        (true, Some(remedy)) => format!("{not_down}: {remedy}"),
        (true, None) if has_volumes => format!(
            "{not_down}, and its removal would leave data behind: {volumes}. Move the volumes and remove the node \
             with `drover node retire {name}`, or remove it with --force"
        ),
        (true, None) => format!("{not_down}: stop its daemon first, or remove it with --force"),
        (false, _) if has_volumes => {
            let restore = match view.backup_target() {
                Some(_) => "`drover volume restore NAME`",
                None => "`drover volume import` and `drover volume bind`",
            };
            format!(
                "the removal of node {name} would leave data behind: {volumes}. The replicas return with the node. If \
                 its host has left the cluster, add it again with `drover node add` or `drover swarm join`, and move \
                 the volumes with `drover node retire`. If it is lost, restore each volume with {restore}, or remove \
                 the node with --force"
            )
        }
        (false, _) => return Ok(()),
    };
    Err(Error::new(ErrorKind::FailedPrecondition, message))
}

/// Names the other nodes with the name of this one that are down, which the user may have meant.
fn namesake_remedy(view: &View, node: &Node) -> Option<String> {
    let is_namesake = |other: &&Arc<Node>| {
        other.id != node.id && other.status.state == NodeState::Down && other.name() == node.name()
    };
    let ids: Vec<String> = view.nodes().filter(is_namesake).map(|other| other.id.to_string()).collect();
    (!ids.is_empty())
        .then(|| format!("remove the nodes of this name that are down by their ids: {}", ids.join(" ")))
}

/// Returns the changes that remove a node, orphan its tasks and revoke its certificate.
pub(crate) fn removal(view: &View, node: &Node, now: model::Timestamp) -> Vec<Change> {
    let mut changes = orphaned(view, node.id, now);
    changes.extend(volume_release::cancel_moves(view, node.id));
    if let Some(cluster) = view.cluster() {
        let mut cluster = (**cluster).clone();
        cluster.record_removed_node(node.id, now);
        changes.push(Change::Put(cluster.into()));
    }
    changes.push(Change::Delete(Key::Node(node.id), node.meta.version));
    changes
}

/// Refuses the demotion of a manager if the remaining ones would have no quorum.
pub(crate) fn check_demotion(view: &View, members: &[Member], id: NodeId) -> Result<(), Error> {
    let refuse = |message: String| Err(Error::new(ErrorKind::FailedPrecondition, message));
    let voters = members.iter().filter(|member| member.is_voter());
    let voters = voters.filter_map(|member| Some((view.node(member.node_id.parse().ok()?)?, member)));
    let (demoted, remaining): (Vec<_>, Vec<_>) = voters.partition(|(node, _)| node.id == id);
    if demoted.is_empty() {
        return Ok(());
    }
    // Managers whose demotion is in progress do not count.
    let remaining: Vec<_> =
        remaining.into_iter().filter(|(node, _)| node.spec.role == Role::Manager).collect();
    if remaining.is_empty() {
        return refuse(
            "attempting to demote the last manager of the swarm: promote another node first".into(),
        );
    }
    let needed = remaining.len() / 2 + 1;
    // A follower has a connection to the leader only, and knows the other members from the node statuses that the
    // leader wrote.
    let is_reachable =
        |(node, member): &&(&Arc<Node>, &Member)| member.is_reachable && node.status.state != NodeState::Down;
    let reachable = remaining.iter().filter(is_reachable).count();
    if reachable < needed {
        return refuse(format!(
            "can't remove member from the raft: this would result in a loss of quorum: of the {} managers left {needed} \
             must be reachable, and {reachable} {}",
            remaining.len(),
            if reachable == 1 { "is" } else { "are" }
        ));
    }
    Ok(())
}

fn orphaned(view: &View, node: NodeId, now: model::Timestamp) -> Vec<Change> {
    let live = view.tasks_on_node(node).filter(|task| !task.status.state.is_terminal());
    live.map(|task| {
        let mut task = (**task).clone();
        task.orphan(now, "Task belonged to a node that has been deleted");
        Change::Put(Object::from(task))
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use consensus::MemberRole;
    use testkit::notation::{id_bits, parse};

    use super::*;

    #[test]
    fn concurrent_demotions_of_the_last_two_managers_conflict() {
        let mut view = parse("node a manager | node b manager");
        let [first, second] = ["a", "b"].map(|name| {
            let node = view.node(NodeId::from_bits(id_bits(name))).unwrap();
            spec_changes(&view, node, NodeSpec { role: Role::Worker, ..node.spec.clone() })
        });
        let (index, now) = (view.index(), model::Timestamp(0));

        view.apply(index + 1, now, first).unwrap();
        let conflict = view.apply(index + 2, now, second).unwrap_err();

        assert!(matches!(conflict, store::Conflict::Stale { .. }), "{conflict}");
    }

    /// Each case: the managers with their state, the manager to demote, and the expected error.
    #[test]
    fn demotion_that_would_lose_quorum_is_refused() {
        let last = "attempting to demote the last manager of the swarm: promote another node first";
        let quorum = "loss of quorum: of the 2 managers left 2 must be reachable, and 1 is";
        let cases = [
            ("a", "a", last),
            ("a | b", "a", ""),
            ("a | b demoted", "a", last),
            ("a | b learns", "a", last),
            ("a | b learns", "b", ""),
            ("a | b | c", "a", ""),
            ("a | b | c down", "a", quorum),
            ("a | b | c silent", "a", quorum),
            ("a | b | c down", "c", ""),
            ("a | b | c | d down | e down", "a", "of the 4 managers left 3 must be reachable, and 2 are"),
            ("a | b", "w", ""),
        ];

        for (managers, demoted, refusal) in cases {
            let mut view = parse("node w");
            let mut members = Vec::new();
            for (raft_id, node_text) in (1..).zip(managers.split(" | ")) {
                let (name, state) = node_text.split_once(' ').unwrap_or((node_text, ""));
                let mut node = testkit::notation::node(&format!("{name} manager"));
                if state == "demoted" {
                    node.spec.role = Role::Worker;
                }
                if state == "down" {
                    node.status.state = NodeState::Down;
                }
                members.push(Member {
                    raft_id,
                    node_id: node.id.to_string(),
                    address: String::new(),
                    role: if state == "learns" { MemberRole::Learner } else { MemberRole::Voter },
                    is_reachable: state != "silent",
                });
                view.apply_unchecked(&Change::Put(node.into()));
            }

            let checked = check_demotion(&view, &members, NodeId::from_bits(id_bits(demoted)));

            let message = checked.err().map(|error| error.message).unwrap_or_default();
            assert!(
                message.ends_with(refusal) && message.is_empty() == refusal.is_empty(),
                "{managers}: {message}"
            );
        }
    }
}
