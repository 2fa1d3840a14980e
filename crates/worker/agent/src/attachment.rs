//! Attachment of standalone containers to cluster networks, by requests to managers.

use std::net::Ipv4Addr;

use identity::AnyManager;
use model::{Attachment, AttachmentId, Network, NetworkId};
use tonic::transport::Channel;
use tonic::{Code, Response, Status};
use wire::pb;
use wire::pb::attachments_client::AttachmentsClient;

/// A client of the managers' attachment service.
#[derive(Clone)]
pub struct Attachments {
    managers: AnyManager,
}

/// A standalone container to be attached to a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachedContainer {
    /// A new id for this attachment.
    pub id: AttachmentId,
    pub container: String,
    /// The DNS names of the container, its own name first.
    pub names: Vec<String>,
    /// The requested address, if any.
    pub address: Option<Ipv4Addr>,
}

/// An error returned when managers refuse an attachment or none is reachable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct AttachError {
    /// `Unavailable` if no manager answered.
    pub code: Code,
    /// The message for the user.
    pub message: String,
}

impl Attachments {
    /// Creates a client of the managers.
    pub fn new(managers: AnyManager) -> Self {
        Self { managers }
    }

    /// Returns an attachable network by id, name or id prefix.
    pub async fn find(&self, name: &str) -> Result<Network, AttachError> {
        let request = pb::FindNetworkRequest { name: name.to_owned() };
        let send = |mut client: AttachmentsClient<Channel>| {
            let request = request.clone();
            async move { client.find(request).await }
        };
        decode(self.request(send).await?)
    }

    /// Attaches a container to a network, and returns its endpoint.
    pub async fn attach(
        &self,
        network: NetworkId,
        attached: AttachedContainer,
    ) -> Result<Attachment, AttachError> {
        let AttachedContainer { id, container, names, address } = attached;
        let request = pb::AttachRequest {
            network: Some(network.into()),
            id: Some(id.into()),
            container,
            names,
            address: address.map(Ipv4Addr::to_bits),
        };
        let send = |mut client: AttachmentsClient<Channel>| {
            let request = request.clone();
            async move { client.attach(request).await }
        };
        decode(self.request(send).await?)
    }

    /// Removes attachments. This is idempotent: attachments that do not exist are ignored.
    pub async fn detach(&self, ids: &[AttachmentId]) -> Result<(), AttachError> {
        let ids: Vec<pb::Id> = ids.iter().map(|id| (*id).into()).collect();
        let send = |mut client: AttachmentsClient<Channel>| {
            let ids = ids.clone();
            async move { client.detach(pb::DetachRequest { ids }).await }
        };
        self.request(send).await.map(|_| ())
    }

    async fn request<T, F>(&self, send: impl Fn(AttachmentsClient<Channel>) -> F) -> Result<T, AttachError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let response = self.managers.request(|channel| send(AttachmentsClient::new(channel))).await;
        response.map_err(|status| AttachError { code: status.code(), message: status.message().to_owned() })
    }
}

fn decode<P, M>(response: P) -> Result<M, AttachError>
where
    M: TryFrom<P, Error = wire::Error>,
{
    response.try_into().map_err(|error: wire::Error| AttachError {
        code: Code::Internal,
        message: format!("could not decode the answer of a manager: {error}"),
    })
}
