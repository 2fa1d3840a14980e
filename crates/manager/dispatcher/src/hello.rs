//! The description that a node sends: what is stored of it, and when it is stored again.

use std::net::IpAddr;

use model::{Node, NodeDescription, NodeId, TunnelKey, TunnelStatus};
use store::View;
use tonic::{Status, Streaming};
use wire::pb;

use crate::report_batcher::Report;

/// More keys than a node needs. Each new one is compared with those of all nodes.
const KEYS_MAX: usize = 16;

/// The first message of a session, which the agent repeats only after a change.
pub(crate) struct Hello {
    node: NodeId,
    /// Boxed, because the future of a session has room for each value that is passed to an `async fn`.
    description: Box<NodeDescription>,
    address: Option<IpAddr>,
    pub size_bytes: usize,
}

impl Hello {
    /// Reads the first message of a session.
    pub async fn receive(node: NodeId, incoming: &mut Streaming<pb::AgentMessage>) -> Result<Self, Status> {
        match incoming.message().await?.and_then(|first| first.kind) {
            Some(pb::agent_message::Kind::Hello(hello)) => Self::parse(node, hello),
            Some(_) | None => Err(Status::invalid_argument("the session does not start with hello")),
        }
    }

    pub fn parse(node: NodeId, hello: pb::Hello) -> Result<Self, Status> {
        let size_bytes = wire::size_of(&hello);
        let description = hello
            .description
            .ok_or_else(|| Status::invalid_argument("hello lacks the node's description"))?;
        let description = description
            .try_into()
            .map_err(|error: wire::Error| Status::invalid_argument(error.to_string()))?;
        let address = match hello.address.as_str() {
            "" => None,
            text => {
                Some(text.parse().map_err(|_| Status::invalid_argument(format!("{text} is no address")))?)
            }
        };
        Ok(Self { node, description: Box::new(description), address, size_bytes })
    }

    pub fn to_report(&self) -> Report {
        Report::Hello { node: self.node, description: self.description.clone(), address: self.address }
    }

    /// Refuses a node that does not support the active format.
    pub fn check(&self, view: &View) -> Result<(), Status> {
        if let Err(error) = self.description.format_version().check_supports(view.format(), "this node") {
            return Err(Status::failed_precondition(error.to_string()));
        }
        Ok(())
    }

    /// Returns `true` if the stored description has another format version or tunnel than this one. The manager of an
    /// earlier session may have written its report late.
    pub fn needs_repeat(&self, view: &View) -> bool {
        let Some(node) = view.node(self.node) else { return false };
        let Some(stored) = node.description.as_deref() else { return false };
        let reported = self.description.tunnel.as_ref();
        stored.format_version() != self.description.format_version()
            || (reported != node.tunnel() && tunnel_to_store(view, node, reported) != stored.tunnel)
    }
}

fn has_tunnels(view: &View) -> bool {
    view.cluster().is_some_and(|cluster| cluster.encryption.is_some())
}

/// Returns the status of a node's tunnel after a report.
pub(crate) fn tunnel_to_store(
    view: &View,
    node: &Node,
    reported: Option<&TunnelStatus>,
) -> Option<TunnelStatus> {
    let Some(mut status) = reported.cloned() else {
        // A daemon that has just started does not know its tunnel yet. Its peers must keep its key.
        return node.tunnel().filter(|_| has_tunnels(view)).cloned();
    };
    status.unreachable.truncate(TunnelStatus::UNREACHABLE_MAX);
    let has_key = |node: &Node, key: &TunnelKey| {
        node.tunnel().is_some_and(|tunnel| tunnel.keys.values().any(|own| own == key))
    };
    if status.keys.len() > KEYS_MAX {
        status.keys.clear();
        status.error = format!("it reports more than {KEYS_MAX} keys");
    }
    // WireGuard identifies peers by their keys, so that a copy would disconnect its owner. The other key is kept, since
    // a replacement waits for it.
    status.keys.retain(|_, key| {
        if has_key(node, key) {
            return true;
        }
        let Some(owner) = view.nodes().find(|other| has_key(other, key)) else { return true };
        status.error = format!(
            "it reports the key of {}: run 'drover swarm update --rotate-data-path-keys'",
            owner.name()
        );
        false
    });
    Some(status)
}

#[cfg(test)]
mod tests {
    use model::EncryptionPhase::Enforced;
    use testkit::encryption::{change_cluster, cluster_in, node};

    use super::*;

    #[test]
    fn key_is_kept_while_a_daemon_starts_and_dropped_after_encryption_has_ended() {
        let mut view = cluster_in(Enforced, "node a");
        let stored = node(&view, "a");
        let description = NodeDescription { tunnel: None, ..*stored.description.clone().unwrap() };
        let hello =
            Hello { node: stored.id, description: Box::new(description), address: None, size_bytes: 1 };
        assert_eq!(tunnel_to_store(&view, &stored, None).as_ref(), stored.tunnel());
        assert!(!hello.needs_repeat(&view));

        change_cluster(&mut view, |cluster| cluster.encryption = None);

        assert!(hello.needs_repeat(&view));
        assert_eq!(tunnel_to_store(&view, &stored, None), None);
    }

    #[test]
    fn version_is_stored_again_after_a_late_report_from_before_the_upgrade() {
        let view = testkit::notation::parse("node a format=6");
        let upgraded = testkit::notation::node("a format=7");

        let hello = Hello {
            node: upgraded.id,
            description: upgraded.description.unwrap(),
            address: None,
            size_bytes: 1,
        };

        assert!(hello.needs_repeat(&view));
    }

    #[test]
    fn key_of_another_node_is_not_stored() {
        let view = cluster_in(Enforced, "node a | node b");
        let (owner, other) = (node(&view, "a"), node(&view, "b"));
        let (mut reported, next_key) = (owner.tunnel().unwrap().clone(), (9, TunnelKey([9; 32])));
        reported.keys.extend([next_key]);

        let stored = tunnel_to_store(&view, &other, Some(&reported)).unwrap();

        assert_eq!(stored.keys, [next_key].into());
        assert!(stored.error.starts_with("it reports the key of a:"), "{stored:?}");
        assert_eq!(tunnel_to_store(&view, &owner, owner.tunnel()).as_ref(), owner.tunnel());
    }
}
