//! Authentication of callers, and authorization by the cluster state.

use consensus::Proposer;
use identity::Peer;
use model::{NodeId, Role};
use store::View;
use timing::SessionTiming;
use tonic::{Request, Status};

/// Returns the id of the calling node.
pub(crate) fn calling_node<T>(request: &Request<T>) -> Result<NodeId, Status> {
    id_of(&identity::require_node(request)?)
}

/// Refuses callers that are not managers any more. Their certificates state the manager role until they expire.
pub(crate) async fn check_manager(proposer: &Proposer, peer: Peer) -> Result<(), Status> {
    let id = id_of(&peer)?;
    // The view of this manager may not contain a recent promotion yet.
    if is_manager(&proposer.view(), id) || is_manager(&linearizable_view(proposer).await?, id) {
        return Ok(());
    }
    Err(Status::permission_denied(format!("node {id} is not a manager of this cluster")))
}

/// Returns a linearizable view, which contains all acknowledged writes. A manager that lags behind would tell a node
/// to stop tasks that another manager has just assigned.
pub(crate) async fn linearizable_view(proposer: &Proposer) -> Result<View, Status> {
    let latency = proposer.raft().latency();
    match latency.session_timeout(SessionTiming::read_timeout, proposer.read_linearizable()).await {
        Ok(Ok(view)) => Ok(view),
        Ok(Err(error)) => Err(Status::unavailable(error.to_string())),
        Err(_) => Err(Status::unavailable("this manager does not hear from a leader")),
    }
}

fn is_manager(view: &View, id: NodeId) -> bool {
    view.node(id).is_some_and(|node| node.role == Role::Manager)
}

fn id_of(peer: &Peer) -> Result<NodeId, Status> {
    peer.node_id.parse().map_err(|_| Status::internal("the certificate names no node id"))
}
