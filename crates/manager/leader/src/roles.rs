//! Promotion and demotion: grants nodes the roles in their specs.
//!
//! The spec contains the desired role immediately. A manager to be demoted first leaves the Raft group and gets its
//! new role afterwards, since it must not lose its manager certificate while its vote counts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use consensus::{Member, MemberError, Proposer, UpdateError};
use model::{Node, NodeId, Role};
use store::{Change, View};

/// The minimum interval between two checks. While tasks start, views change much faster than roles.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The pause after a failed step.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The next step towards a node's desired role.
#[derive(Debug, Clone, PartialEq)]
enum RoleChange {
    /// Removes the node from the Raft group, and grants the role.
    Leave { node: Node, raft_id: u64 },
    /// Grants the role.
    Grant(Node),
}

#[derive(Debug, thiserror::Error)]
enum RoleChangeError {
    #[error(transparent)]
    Leave(#[from] MemberError),
    #[error(transparent)]
    Grant(#[from] UpdateError),
}

/// Reconciles roles while this manager is the leader, until Raft has stopped.
pub async fn reconcile_roles(proposer: Proposer) {
    let (mut views, mut statuses) = (proposer.views(), proposer.statuses());
    let mut reported_error = String::new();
    loop {
        let view = views.borrow_and_update().clone();
        let status = statuses.borrow_and_update().clone();
        if status.stopped.is_some() {
            return;
        }
        let due = if status.is_leader() { role_changes(&view, &status.members) } else { Vec::new() };
        let mut failed = String::new();
        for step in due {
            if let Err(error) = apply(&proposer, step).await {
                failed = error.to_string();
            }
        }
        let pause = if failed.is_empty() { CHECK_INTERVAL } else { RETRY_BACKOFF };
        if failed != reported_error {
            if !failed.is_empty() {
                tracing::warn!(error = %failed, "could not change the role of a node, retrying");
            }
            reported_error = failed;
        }
        tokio::time::sleep(pause).await;
        if reported_error.is_empty() {
            tokio::select! {
                changed = views.changed() => if changed.is_err() { return },
                changed = statuses.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// Returns the required removals from the Raft group and changes of roles.
fn role_changes(view: &View, members: &[Member]) -> Vec<RoleChange> {
    let of = |member: &Member| Some((member.node_id.parse::<NodeId>().ok()?, member.raft_id));
    let members: BTreeMap<NodeId, u64> = members.iter().filter_map(of).collect();
    let step = |node: &Node| match (node.spec.role, members.get(&node.id)) {
        (Role::Worker, Some(raft_id)) => {
            Some(RoleChange::Leave { node: with_desired_role(node), raft_id: *raft_id })
        }
        (desired_role, _) if node.role != desired_role => Some(RoleChange::Grant(with_desired_role(node))),
        (Role::Worker, None) | (Role::Manager, _) => None,
    };
    let ids: BTreeSet<NodeId> = view.managers().map(|node| node.id).chain(members.keys().copied()).collect();
    ids.into_iter().filter_map(|id| step(view.node(id)?)).collect()
}

fn with_desired_role(node: &Node) -> Node {
    Node { role: node.spec.role, ..node.clone() }
}

async fn apply(proposer: &Proposer, step: RoleChange) -> Result<(), RoleChangeError> {
    match step {
        RoleChange::Leave { node, raft_id } => {
            proposer.raft().remove_member(raft_id).await?;
            tracing::info!(node = %node.id, "removed from the Raft group");
            // Granted immediately, since the removed node asks for its new role as soon as it notices.
            grant(proposer, node).await
        }
        RoleChange::Grant(node) => grant(proposer, node).await,
    }
}

async fn grant(proposer: &Proposer, node: Node) -> Result<(), RoleChangeError> {
    let (id, role) = (node.id, node.role.as_str());
    match proposer.propose(vec![Change::Put(node.into())]).await {
        Ok(_) => tracing::info!(node = %id, role, "changed the role of a node"),
        // The node was written concurrently; the next iteration uses the new view.
        Err(UpdateError::Conflict(_)) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use consensus::MemberRole;
    use testkit::notation::{id_bits, parse};

    use super::*;

    /// Returns the next steps for three nodes. Each is described by its desired role, its role and optionally its
    /// membership in the Raft group, such as `manager worker in`.
    fn next(nodes: &str) -> String {
        let mut view = parse("node a | node b | node c");
        let mut members = Vec::new();
        for (name, states) in ["a", "b", "c"].into_iter().zip(nodes.split('|')) {
            let states: Vec<&str> = states.split_whitespace().collect();
            let role = |role_name: &str| if role_name == "manager" { Role::Manager } else { Role::Worker };
            let mut node = (**view.node(NodeId::from_bits(id_bits(name))).unwrap()).clone();
            (node.spec.role, node.role) = (role(states[0]), role(states[1]));
            if states.contains(&"in") {
                let (node_id, address) = (node.id.to_string(), String::new());
                let raft_id = members.len() as u64;
                members.push(Member {
                    raft_id,
                    node_id,
                    address,
                    role: MemberRole::Voter,
                    is_reachable: true,
                });
            }
            view.apply_unchecked(&Change::Put(node.into()));
        }
        let name = |id: NodeId| ["a", "b", "c"].into_iter().find(|name| id_bits(name) == id.bits()).unwrap();
        let describe = |step| match step {
            RoleChange::Leave { node, raft_id: _ } => format!("{} leaves", name(node.id)),
            RoleChange::Grant(node) => format!("{} is a {}", name(node.id), node.role.as_str()),
        };
        role_changes(&view, &members).into_iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn demoted_manager_leaves_the_raft_group_before_it_becomes_a_worker() {
        let cases = [
            ("manager manager in | manager manager in | worker worker", ""),
            ("manager manager in | manager worker | worker worker", "b is a manager"),
            ("manager manager in | manager manager | worker worker", ""),
            ("manager manager in | worker manager in | worker worker", "b leaves"),
            ("manager manager in | worker manager | worker worker", "b is a worker"),
            // It was demoted before it had joined the group, and joined nevertheless.
            ("manager manager in | worker worker in | worker worker", "b leaves"),
            (
                "worker manager in | manager worker | worker manager",
                "a leaves, b is a manager, c is a worker",
            ),
        ];

        for (nodes, expected) in cases {
            assert_eq!(next(nodes), expected, "{nodes}");
        }
    }
}
