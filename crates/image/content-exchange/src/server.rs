//! The gRPC service from which other nodes read content.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use image::{Content, Digest};
use tokio::sync::watch;
use tonic::{Request, Response, Status};
use wire::pb;
use wire::pb::content_store_server::{self, ContentStoreServer};

use crate::chunk::Encoder;
use crate::provider::ContentProvider;

/// The time for which a call of an unknown node waits: the leader may name this node to a new one before it has told
/// this one.
const NEW_NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// The content of this node.
pub(crate) struct ContentServer {
    pub providers: Arc<[Box<dyn ContentProvider>]>,
    /// The ids of the nodes of the cluster. A removed node has a valid certificate until that expires.
    pub nodes: watch::Receiver<BTreeSet<String>>,
}

impl ContentServer {
    pub(crate) fn service(self) -> ContentStoreServer<Self> {
        ContentStoreServer::new(self)
    }

    async fn require_cluster_node(&self, node_id: &str) -> Result<(), Status> {
        let mut nodes = self.nodes.clone();
        let known = tokio::time::timeout(NEW_NODE_TIMEOUT, nodes.wait_for(|nodes| nodes.contains(node_id)));
        if matches!(known.await, Ok(Ok(_))) { Ok(()) } else { Err(unknown_node(node_id)) }
    }

    async fn find(&self, digest: Digest) -> Option<Content> {
        for provider in self.providers.iter() {
            if let Some(content) = provider.read(digest).await {
                return Some(content);
            }
        }
        None
    }
}

#[tonic::async_trait]
impl content_store_server::ContentStore for ContentServer {
    type ReadStream = Pin<Box<dyn Stream<Item = Result<pb::ContentChunk, Status>> + Send>>;

    async fn read(&self, request: Request<pb::ReadRequest>) -> Result<Response<Self::ReadStream>, Status> {
        let node_id = identity::require_node(&request)?.node_id;
        self.require_cluster_node(&node_id).await?;
        let mut encoder = Encoder::new(request.get_ref());
        let digest = Digest::from_bytes(&request.into_inner().digest)
            .ok_or_else(|| Status::invalid_argument("a digest has 32 bytes"))?;
        let content = self.find(digest).await;
        let Content { size_bytes, stream } =
            content.ok_or_else(|| Status::not_found(format!("this node does not have {digest}")))?;
        let size =
            stream::iter([Ok(pb::ContentChunk { data: Bytes::new(), size_bytes, decompressed_bytes: 0 })]);
        let nodes = self.nodes.clone();
        let chunks = stream.map(move |chunk| match chunk {
            _ if !nodes.borrow().contains(&node_id) => Err(unknown_node(&node_id)),
            Ok(data) => Ok(encoder.encode(data)),
            Err(error) => Err(Status::internal(error.to_string())),
        });
        Ok(Response::new(Box::pin(size.chain(chunks))))
    }
}

fn unknown_node(node_id: &str) -> Status {
    Status::permission_denied(format!(
        "node {node_id} was removed from the cluster, or this node has not yet received it from a manager"
    ))
}
