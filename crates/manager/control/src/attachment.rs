//! Attachment of standalone containers to networks, requested by their nodes.
//!
//! An attachment is stored in the network object, not as a task without a service as in Swarm. The version check of that
//! object therefore detects the concurrent removal of the network, and a second container that takes the same address.

use std::time::Duration;

use allocator::{AttachError, AttachedContainer};
use consensus::Proposer;
use model::{Attachment, AttachmentId, Network, NetworkId, NodeId};
use store::{Change, View};
use tonic::{Code, Request, Response, Status};
use wire::pb;
use wire::pb::attachments_server::{self, AttachmentsServer};

use crate::{Error, error::ErrorKind, find};

/// The time a new network has to get its subnet.
const SUBNET_TIMEOUT: Duration = Duration::from_secs(5);

/// Attaches standalone containers to networks, on any manager.
#[derive(Clone)]
pub struct Attachments {
    proposer: Proposer,
}

impl Attachments {
    /// Creates the service with this manager's proposer.
    pub fn new(proposer: Proposer) -> Self {
        Self { proposer }
    }

    /// Returns the gRPC service.
    pub fn service(&self) -> AttachmentsServer<Self> {
        AttachmentsServer::new(self.clone())
    }

    /// Returns an attachable network by id, name or id prefix.
    pub async fn find(&self, name: &str) -> Result<Network, Error> {
        let view = self.proposer.read_linearizable().await.map_err(consensus::UpdateError::from)?;
        let network = find::network(&view, name)?;
        check_attachable(network, name)?;
        Ok(Network { attachments: Vec::new(), ..(**network).clone() })
    }

    /// Attaches a container to a network, and returns its endpoint.
    pub async fn attach(&self, id: NetworkId, container: AttachedContainer) -> Result<Attachment, Error> {
        self.wait_for_subnet(id).await?;
        let mut attachment = None;
        let attached = self.proposer.update(|view| {
            let network = view.network(id).ok_or_else(|| Error::not_found("network", &id.to_string()))?;
            if view.node(container.node).is_none() {
                return Err(Error::not_found("node", &container.node.to_string()));
            }
            check_attachable(network, &id.to_string())?;
            let next = allocator::attach(view, network, container.clone())?;
            attachment = next.attachments.last().cloned();
            Ok(if next == **network { Vec::new() } else { vec![Change::Put(next.into())] })
        });
        attached.await?;
        attachment
            .ok_or_else(|| Error::new(ErrorKind::Unavailable, "the network has changed too often meanwhile"))
    }

    /// Removes attachments of a node. This is idempotent: attachments that do not exist are ignored.
    pub async fn detach(&self, node: NodeId, ids: &[AttachmentId]) -> Result<(), Error> {
        let result = self.proposer.update(|view| Ok::<_, Error>(detach_changes(view, node, ids)));
        result.await.map(|_| ())
    }

    /// Waits until a new network has its subnet. If it times out, the attempt that follows fails with the reason.
    async fn wait_for_subnet(&self, id: NetworkId) -> Result<(), Error> {
        self.proposer.read_linearizable().await.map_err(consensus::UpdateError::from)?;
        let mut views = self.proposer.views();
        let is_ready = |view: &View| view.network(id).is_none_or(|network| network.subnet.is_some());
        let _timeout = self.proposer.raft().latency().timeout(SUBNET_TIMEOUT, views.wait_for(is_ready)).await;
        Ok(())
    }
}

/// Refuses networks that standalone containers cannot join. The error contains `name` as given by the caller, who may
/// not be allowed to know the network's name.
fn check_attachable(network: &Network, name: &str) -> Result<(), Error> {
    if !network.spec.attachable {
        let text = format!("network {name} not manually attachable");
        return Err(Error::new(ErrorKind::PermissionDenied, text));
    }
    Ok(())
}

fn detach_changes(view: &View, node: NodeId, ids: &[AttachmentId]) -> Vec<Change> {
    let is_detached = |attachment: &Attachment| attachment.node == node && ids.contains(&attachment.id);
    let left = view.networks_with_attachments().filter(|network| network.attachments.iter().any(is_detached));
    left.map(|network| {
        let mut network = (**network).clone();
        network.attachments.retain(|attachment| !is_detached(attachment));
        Change::Put(network.into())
    })
    .collect()
}

impl From<AttachError> for Error {
    fn from(error: AttachError) -> Self {
        let kind = match &error {
            AttachError::AddressOutOfSubnet(_) => ErrorKind::Invalid,
            AttachError::AddressInUse(_) => ErrorKind::AlreadyExists,
            AttachError::NoFreeAddress(_) => ErrorKind::FailedPrecondition,
        };
        Self::new(kind, error.to_string())
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Self {
        let code = match error.kind {
            ErrorKind::NotFound => Code::NotFound,
            ErrorKind::Invalid => Code::InvalidArgument,
            ErrorKind::FailedPrecondition => Code::FailedPrecondition,
            ErrorKind::PermissionDenied => Code::PermissionDenied,
            ErrorKind::AlreadyExists => Code::AlreadyExists,
            ErrorKind::Unimplemented => Code::Unimplemented,
            ErrorKind::OutOfSequence => Code::Aborted,
            ErrorKind::Unavailable => Code::Unavailable,
        };
        Self::new(code, error.message)
    }
}

#[tonic::async_trait]
impl attachments_server::Attachments for Attachments {
    async fn find(&self, request: Request<pb::FindNetworkRequest>) -> Result<Response<pb::Network>, Status> {
        calling_node(&request)?;
        let network = self.find(&request.into_inner().name).await?;
        Ok(Response::new((&network).into()))
    }

    async fn attach(&self, request: Request<pb::AttachRequest>) -> Result<Response<pb::Attachment>, Status> {
        let node = calling_node(&request)?;
        let pb::AttachRequest { network, id, container, names, address } = request.into_inner();
        let missing = || Status::invalid_argument("the request lacks an id");
        let network: NetworkId = network.ok_or_else(missing)?.into();
        let id: AttachmentId = id.ok_or_else(missing)?.into();
        let attached_container = AttachedContainer {
            id,
            node,
            container,
            names,
            address: address.map(std::net::Ipv4Addr::from_bits),
        };
        let attachment = self.attach(network, attached_container).await?;
        Ok(Response::new((&attachment).into()))
    }

    async fn detach(
        &self,
        request: Request<pb::DetachRequest>,
    ) -> Result<Response<pb::DetachResponse>, Status> {
        let node = calling_node(&request)?;
        let ids: Vec<AttachmentId> = request.into_inner().ids.into_iter().map(AttachmentId::from).collect();
        self.detach(node, &ids).await?;
        Ok(Response::new(pb::DetachResponse {}))
    }
}

pub(crate) fn calling_node<T>(request: &Request<T>) -> Result<NodeId, Status> {
    let peer = identity::require_node(request)?;
    peer.node_id.parse().map_err(|_| Status::internal("the certificate names no node id"))
}
