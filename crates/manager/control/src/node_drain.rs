//! The drain of a node before maintenance.

use std::time::Duration;

use consensus::Member;
use model::{Availability, DrainMode, FormatVersion, Node, NodeId, NodeSpec, NodeState, Timestamp};
use store::{Change, View};

use crate::{Control, Error, find};

/// The quorum of the managers while a host is off.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Quorum {
    Kept,
    /// It is lost, since the cluster has fewer than three managers.
    TooFewManagers,
    /// It is lost while the managers with these names are unreachable.
    Unreachable(Vec<String>),
}

impl Control {
    /// Drains a node, or changes the mode of its drain. `delay` is the time for which load balancers still use its host.
    pub async fn drain_node(&self, name: &str, drain_mode: DrainMode, delay: Duration) -> Result<(), Error> {
        let delay_end = (!delay.is_zero()).then(|| self.proposer.now().plus(delay));
        let decide = |view: &View| drain_changes(view, name, drain_mode, delay_end);
        self.proposer.update(decide).await.map(|_| ())
    }

    /// Returns the quorum while the host of a node is off.
    pub fn quorum_without(&self, view: &View, node: NodeId) -> Quorum {
        quorum_without(view, &self.proposer.status().members, node)
    }
}

pub(crate) fn drain_changes(
    view: &View,
    name: &str,
    drain_mode: DrainMode,
    delay_end: Option<Timestamp>,
) -> Result<Vec<Change>, Error> {
    let node = find::node(view, name)?;
    let drain_delay_end = if view.format() < FormatVersion::V7 {
        None
    } else if node.spec.availability == Availability::Drain {
        // A repeated command can only shorten the delay.
        node.drain_delay_end.min(delay_end)
    } else {
        delay_end
    };
    let spec = NodeSpec { availability: Availability::Drain, ..node.spec.clone() };
    let next =
        Node { spec, spec_based_on: node.meta.version, drain_mode, drain_delay_end, ..Node::clone(node) };
    Ok(vec![Change::Put(next.into())])
}

fn quorum_without(view: &View, members: &[Member], id: NodeId) -> Quorum {
    let voters = members.iter().filter(|member| member.is_voter());
    let needed = voters.clone().count() / 2 + 1;
    let (own, others): (Vec<_>, Vec<_>) = voters.partition(|member| member.node_id == id.to_string());
    let name_if_unreachable = |member: &&Member| {
        let node = member.node_id.parse().ok().and_then(|id| view.node(id));
        // A follower knows other followers only from the statuses that the leader wrote.
        let is_reachable =
            member.is_reachable && node.is_some_and(|node| node.status.state == NodeState::Ready);
        (!is_reachable).then(|| node.map_or_else(|| member.node_id.clone(), |node| node.name()))
    };
    let unreachable: Vec<String> = others.iter().filter_map(name_if_unreachable).collect();
    if own.is_empty() || others.len() - unreachable.len() >= needed {
        Quorum::Kept
    } else if others.len() < needed {
        Quorum::TooFewManagers
    } else {
        Quorum::Unreachable(unreachable)
    }
}

#[cfg(test)]
mod tests {
    use consensus::MemberRole;
    use testkit::notation::{id_bits, parse};

    use super::*;

    #[test]
    fn quorum_needs_a_majority_without_the_host() {
        let view = parse("node a | node b | node c | node d | node off down | node silent | node learner");
        let id = |name| NodeId::from_bits(id_bits(name));
        let member = |name| Member {
            raft_id: 1,
            node_id: id(name).to_string(),
            address: String::new(),
            role: if name == "learner" { MemberRole::Learner } else { MemberRole::Voter },
            is_reachable: name != "silent",
        };

        for (managers, expected) in [
            ("b", Quorum::Kept),
            ("a", Quorum::TooFewManagers),
            ("a b learner", Quorum::TooFewManagers),
            ("a b c", Quorum::Kept),
            ("a b off", Quorum::Unreachable(vec!["off".into()])),
            ("a b c silent", Quorum::Unreachable(vec!["silent".into()])),
            ("a b c d off", Quorum::Kept),
        ] {
            let members: Vec<_> = managers.split(' ').map(member).collect();

            assert_eq!(quorum_without(&view, &members, id("a")), expected, "{managers}");
        }
    }
}
