//! `volume bind`: the choice of the copy that replicas use.

use std::time::Duration;

use model::{NodeId, NodeState, VolumeId};
use safety::node_name;
use store::View;

use crate::{Control, Error, ErrorKind, NodeVolumes, find};

/// The time for which a command waits until a node has reported a change of its volumes.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The arguments of [`Control::bind_volume`]. Nodes are given by name or id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BindRequest {
    pub name: String,
    pub node: String,
    /// The node whose replicas are meant; may be empty if one copy is bound.
    pub from: String,
    /// Whether replicas may leave their data behind.
    pub force: bool,
}

impl Control {
    /// Binds replicas to a node's copy of a volume, without copying or removing anything. Returns warnings that name the
    /// data which is left behind.
    pub async fn bind_volume(
        &self,
        nodes: &dyn NodeVolumes,
        request: &BindRequest,
    ) -> Result<Vec<String>, Error> {
        let view = self.linearizable_view().await?;
        let target = find::node(&view, &request.node)?;
        if target.status.state == NodeState::Ready && !model::is_host_directory(&request.name) {
            // The node may not have reported an import that has just finished.
            let status = nodes.status(target.id, &request.name).await?;
            self.wait_for_report(&request.name, target.id, status.map(|status| status.id)).await;
        }
        let mut warnings = Vec::new();
        let decide = |view: &View| {
            let (name, target) = (request.name.as_str(), find::node(view, &request.node)?);
            let from = match request.from.as_str() {
                "" => None,
                from => Some(find_owner(view, name, from)?),
            };
            let changes;
            (changes, warnings) = safety::bind(view, name, target, from, request.force)?;
            Ok::<_, Error>(changes)
        };
        self.proposer.update(decide).await?;
        Ok(warnings)
    }

    /// Waits a limited time until a node has reported the copy with this id, or none.
    pub(crate) async fn wait_for_report(&self, name: &str, node: NodeId, id: Option<VolumeId>) {
        let is_reported = |view: &View| {
            view.node(node).is_none_or(|node| node.volume(name).and_then(|volume| volume.id) == id)
        };
        let mut views = self.proposer.views();
        let limit = self.proposer.raft().latency().node_timeout(REPORT_TIMEOUT);
        let _is_late = tokio::time::timeout(limit, views.wait_for(is_reported)).await.is_err();
    }
}

/// Returns the node that `--from` names. Of several with that name, it is the one with a bound copy.
pub(crate) fn find_owner(view: &View, name: &str, text: &str) -> Result<NodeId, Error> {
    let bound = view.volume_binding(name).into_iter().flat_map(|binding| binding.copies.keys());
    match bound.filter(|node| node_name(view, **node) == text).collect::<Vec<_>>()[..] {
        [node] => Ok(*node),
        _ => Ok(find::node(view, text)?.id),
    }
}

pub(crate) fn refusal(message: String) -> Error {
    Error::new(ErrorKind::FailedPrecondition, message)
}
