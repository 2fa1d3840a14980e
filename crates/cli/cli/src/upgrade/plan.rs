//! The decisions of an upgrade: the order of the nodes, and what prevents it.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::Node;
use engine_json::extension::RunningBinary;

/// The state of a node.
#[derive(Debug, Clone)]
pub(super) struct NodeState {
    pub node: Node,
    /// Its binary, or the reason why it has not answered; `None` if it was not asked.
    pub binary: Option<Result<RunningBinary, String>>,
}

/// Roles, in the order of an upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Worker,
    Follower,
    Leader,
}

impl NodeState {
    pub fn name(&self) -> &str {
        let hostname = &self.node.description.hostname;
        if hostname.is_empty() { &self.node.id } else { hostname }
    }

    pub fn role(&self) -> Role {
        match &self.node.manager_status {
            None => Role::Worker,
            Some(manager) if manager.leader => Role::Leader,
            Some(_) => Role::Follower,
        }
    }

    pub fn running(&self) -> Option<&RunningBinary> {
        self.binary.as_ref()?.as_ref().ok()
    }

    /// Checks that the node is ready and, as a manager, reachable and caught up.
    pub fn check_health(&self) -> Result<(), String> {
        if !is_ready(&self.node) {
            return Err(format!("its status is {}", self.node.status.state));
        }
        if let Some(Err(reason)) = &self.binary {
            return Err(format!("it does not answer: {reason}"));
        }
        match &self.node.manager_status {
            Some(manager) if manager.reachability != "reachable" => {
                Err(format!("its status as a manager is {}", manager.reachability))
            }
            Some(_) if !self.running().is_some_and(|binary| binary.caught_up) => {
                Err("it has not caught up with the log of the managers".into())
            }
            Some(_) | None => Ok(()),
        }
    }

    fn is_voter(&self) -> bool {
        self.node.manager_status.as_ref().is_some_and(|manager| manager.reachability != "unknown")
    }
}

pub(super) fn is_ready(node: &Node) -> bool {
    node.status.state == "ready"
}

/// Returns the ids of all nodes, except the former entries of hosts that have joined again.
pub(super) fn current_nodes(nodes: &[Node]) -> BTreeSet<String> {
    let ready: BTreeSet<&String> =
        nodes.iter().filter(|node| is_ready(node)).map(|node| &node.description.hostname).collect();
    let is_former = |node: &Node| node.status.state == "down" && ready.contains(&node.description.hostname);
    nodes.iter().filter(|node| !is_former(node)).map(|node| node.id.clone()).collect()
}

/// What the user has asked for.
#[derive(Debug, Clone, Default)]
pub(super) struct Plan {
    /// The digest of the new binary.
    pub digest: String,
    /// The ids of the nodes that are to have it.
    pub selected: BTreeSet<String>,
    /// The id of the manager that serves the command.
    pub serving: String,
    pub allows_quorum_loss: bool,
    pub overwrites_package: bool,
}

impl Plan {
    /// Returns the selected nodes in the order of the upgrade.
    ///
    /// Workers come first: a bad binary does the least harm there, and managers then offer nothing that workers lack.
    /// The leader follows the other managers, which saves elections. The manager that serves the command is the last,
    /// since the new binary may be a release that cannot serve it.
    pub fn order<'a>(&self, nodes: &'a [NodeState]) -> Vec<&'a NodeState> {
        let mut order: Vec<_> = nodes.iter().filter(|state| self.selected.contains(&state.node.id)).collect();
        order.sort_by_key(|state| (state.node.id == self.serving, state.role(), state.name()));
        order
    }

    /// Returns `true` if a node has answered that it runs another binary.
    pub fn is_outdated(&self, state: &NodeState) -> bool {
        state.running().is_some_and(|binary| binary.digest != self.digest)
    }

    /// Checks that the next node can be restarted. The error has a line for each obstacle.
    pub fn check(&self, nodes: &[NodeState]) -> Result<(), String> {
        let order = self.order(nodes);
        let refusals = order.iter().filter_map(|state| Some((state.name(), self.check_node(state).err()?)));
        let mut lines = group_by_reason(refusals);
        if order.iter().any(|state| state.is_voter() && self.is_outdated(state)) {
            lines.extend(self.check_quorum(nodes).err());
        }
        if lines.is_empty() { Ok(()) } else { Err(lines.join("\n")) }
    }

    fn check_node(&self, state: &NodeState) -> Result<(), String> {
        state
            .check_health()
            .map_err(|reason| format!("{reason}; repair it, or leave it out with --exclude"))?;
        let Some(binary) = state.running().filter(|_| self.is_outdated(state)) else { return Ok(()) };
        if binary.upgrade_disabled {
            return Err("its daemon has --remote-upgrade=false; upgrade it by hand, or use --exclude".into());
        }
        if binary.packaged && !self.overwrites_package {
            let path = &binary.path;
            return Err(format!("{path} belongs to a Debian package; use apt there, or --overwrite-package"));
        }
        Ok(())
    }

    fn check_quorum(&self, nodes: &[NodeState]) -> Result<(), String> {
        let voters = nodes.iter().filter(|state| state.is_voter());
        let (total, healthy) =
            (voters.clone().count(), voters.filter(|state| state.check_health().is_ok()).count());
        let (quorum, remaining) = (total / 2 + 1, healthy.saturating_sub(1));
        if remaining >= quorum || self.allows_quorum_loss {
            return Ok(());
        }
        Err(format!(
            "While a manager restarts, {remaining} of {total} would be available, and the quorum is {quorum}. Containers \
             keep running without it, but nothing can be changed or rescheduled. --allow-quorum-loss accepts that."
        ))
    }
}

/// Returns a line for each reason, with the names of its nodes.
pub(super) fn group_by_reason<'a>(refusals: impl Iterator<Item = (&'a str, String)>) -> Vec<String> {
    let mut names: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (name, reason) in refusals {
        names.entry(reason).or_default().push(name);
    }
    names.into_iter().map(|(reason, names)| format!("{}: {reason}", names.join(", "))).collect()
}

#[cfg(test)]
mod tests {
    use engine_json::ManagerStatus;

    use super::*;

    /// Parses nodes such as `m1 leader | m2 down | w1 new`. They are healthy and outdated unless a word says otherwise.
    fn nodes(text: &str) -> Vec<NodeState> {
        let parse = |text: &str| {
            let words: Vec<&str> = text.split_whitespace().collect();
            let has = |word| words.contains(&word);
            let mut node = Node { id: words.join("-"), ..Node::default() };
            node.description.hostname = words[0].into();
            node.status.state = if has("down") { "down" } else { "ready" }.into();
            let reachability =
                ["unreachable", "unknown"].into_iter().find(|word| has(word)).unwrap_or("reachable");
            let manager =
                ManagerStatus { leader: has("leader"), reachability: reachability.into(), addr: "".into() };
            node.manager_status = words[0].starts_with('m').then_some(manager);
            let binary = RunningBinary {
                digest: if has("new") { "new" } else { "old" }.into(),
                packaged: has("packaged"),
                upgrade_disabled: has("disabled"),
                caught_up: !has("behind"),
                ..RunningBinary::default()
            };
            NodeState { node, binary: Some(if has("silent") { Err("timeout".into()) } else { Ok(binary) }) }
        };
        text.split('|').map(parse).collect()
    }

    fn plan(nodes: &[NodeState]) -> Plan {
        let ids = || nodes.iter().map(|state| state.node.id.clone());
        Plan {
            digest: "new".into(),
            selected: ids().filter(|id| !id.contains("excluded")).collect(),
            serving: ids().find(|id| id.contains("serving")).unwrap_or_default(),
            ..Plan::default()
        }
    }

    #[test]
    fn workers_come_first_then_followers_the_leader_and_the_serving_manager() {
        for (cluster, expected) in [
            ("m1 leader serving | m3 | m2 | w2 | w1", "w1 w2 m2 m3 m1"),
            ("m1 serving | m2 leader | m3 | w1 excluded | w2", "w2 m3 m2 m1"),
        ] {
            let nodes = nodes(cluster);

            let order: Vec<&str> = plan(&nodes).order(&nodes).iter().map(|state| state.name()).collect();

            assert_eq!(order.join(" "), expected);
        }
    }

    #[test]
    fn obstacles_are_named() {
        for (cluster, expected) in [
            ("m1 | m2 | m3 | w1 down | w2 down", "w1, w2: its status is down"),
            ("m1 | m2 | m3 unreachable", "m3: its status as a manager is unreachable"),
            ("m1 | m2 | m3 behind", "m3: it has not caught up"),
            ("m1 | m2 | m3 behind excluded", "1 of 3 would be available, and the quorum is 2"),
            ("m1", "0 of 1 would be available"),
            ("m1 | m2 | m3 unknown excluded", "1 of 2 would be available"),
            ("m1 new | w1 silent", "w1: it does not answer"),
            ("m1 new | w1 disabled", "--remote-upgrade=false"),
            ("m1 new | w1 packaged", "--overwrite-package"),
        ] {
            let nodes = nodes(cluster);

            let error = plan(&nodes).check(&nodes).expect_err(cluster);

            assert!(error.contains(expected), "{cluster}: {error}");
        }
    }

    #[test]
    fn nodes_that_are_not_restarted_are_no_obstacle() {
        for cluster in [
            "m1 | m2 | m3 | w1 down excluded",
            "m1 | m2 | m3 disabled excluded",
            "m1 | m2 | m3 | m4 | m5 down unreachable excluded",
            "m1 new | w1",
            "m1 excluded | w1 | w2 new disabled packaged",
        ] {
            let nodes = nodes(cluster);

            assert_eq!(plan(&nodes).check(&nodes), Ok(()), "{cluster}");
        }
    }

    #[test]
    fn flags_accept_a_single_manager_and_a_packaged_binary() {
        let nodes = nodes("m1 packaged");

        let plan = Plan { allows_quorum_loss: true, overwrites_package: true, ..plan(&nodes) };

        assert_eq!(plan.check(&nodes), Ok(()));
    }

    #[test]
    fn former_entry_of_a_host_is_not_selected() {
        let nodes: Vec<Node> = nodes("w1 down | w1 | w2 down").into_iter().map(|state| state.node).collect();

        assert_eq!(current_nodes(&nodes), ["w1".to_owned(), "w2-down".to_owned()].into());
    }
}
