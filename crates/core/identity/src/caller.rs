//! Authentication and authorization of gRPC callers by their certificates.

use std::net::SocketAddr;

use tonic::{Code, Request, Status};

use crate::peer::Peer;
use crate::role::Role;
use crate::tls::Tls;

/// The gRPC status details that tell a node that it was removed from the cluster.
pub const NODE_REMOVED_DETAILS: &[u8] = b"removed";

/// The node that opened a connection; [`serve`](crate::serve) adds it to every request.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    /// The address the connection came from.
    pub(crate) remote: Option<SocketAddr>,
    /// The node, if it showed a certificate, which may have expired.
    pub(crate) peer: Option<Peer>,
    /// The server's end, which knows the revoked certificates.
    pub(crate) tls: Tls,
}

/// Returns the caller if it is a node of this cluster.
pub fn require_node<T>(request: &Request<T>) -> Result<Peer, Status> {
    require_valid(request, "a node's")
}

/// Returns the caller if it is a manager of this cluster.
pub fn require_manager<T>(request: &Request<T>) -> Result<Peer, Status> {
    let peer = require_valid(request, "a manager's")?;
    match peer.role {
        Role::Manager => Ok(peer),
        Role::Worker => Err(Status::permission_denied(format!(
            "this call needs a manager's certificate, and node {} showed a worker's",
            peer.node_id
        ))),
    }
}

fn require_valid<T>(request: &Request<T>, requirement: &str) -> Result<Peer, Status> {
    let peer = require_certificate(request, requirement)?;
    if peer.has_expired() {
        return Err(Status::permission_denied(format!(
            "this call needs {requirement} certificate, and that of node {} has expired",
            peer.node_id
        )));
    }
    Ok(peer)
}

/// Returns the caller if it showed a certificate that was not revoked; it may have expired, which is enough for renewing it.
pub(crate) fn require_certificate<T>(request: &Request<T>, requirement: &str) -> Result<Peer, Status> {
    let caller = request.extensions().get::<Caller>();
    let Some((caller, peer)) = caller.and_then(|caller| Some((caller, caller.peer.as_ref()?))) else {
        let remote = caller.and_then(|caller| caller.remote);
        let from = remote.map_or_else(|| "the caller".to_owned(), |remote| remote.to_string());
        return Err(Status::permission_denied(format!(
            "this call needs {requirement} certificate, and {from} showed none"
        )));
    };
    if caller.tls.is_revoked(&peer.node_id) {
        let text = format!(
            "node {} was removed from the cluster: run `swarm leave --force` on it, then join again",
            peer.node_id
        );
        return Err(Status::with_details(Code::PermissionDenied, text, NODE_REMOVED_DETAILS.into()));
    }
    Ok(peer.clone())
}
