//! Other nodes, whose content is used before that of registries.

use std::collections::BTreeMap;
use std::fmt::Debug;

use async_trait::async_trait;
use model::{ResolvedImage, TagChange, TagLookup};
use registry_client::{Digest, Reference};

use crate::byte_stream::Content;

/// Access to the images of other nodes.
#[async_trait]
pub trait Peers: Debug + Send + Sync {
    /// Asks for content: a manifest, an image configuration or an uncompressed layer.
    fn request(&self, digest: Digest, fallback: Fallback) -> Box<dyn ContentRequest>;

    /// Returns `true` if the session with the leader has changed since the last call.
    fn take_session_change(&self) -> bool {
        false
    }

    /// Returns what the log says about a name, or `None` outside of a cluster.
    async fn look_up_tag(&self, _name: &Reference) -> Result<Option<TagLookup>, NoLeader> {
        Ok(None)
    }

    /// Writes changes of this node's tags to the log. Returns the names that do not mean the image of their change, or
    /// `None` outside of a cluster.
    async fn publish_tags(
        &self,
        _tags: &BTreeMap<String, TagChange>,
    ) -> Result<Option<Vec<String>>, NoLeader> {
        Ok(None)
    }

    /// Records the answer of a registry. Returns `false` if the name has got another meaning since its lookup.
    async fn record_resolution(&self, _name: &Reference, _resolved: ResolvedImage) -> Result<bool, NoLeader> {
        Ok(true)
    }

    /// Waits until other nodes can find the images that this host has now. Returns `false` if no leader answers.
    async fn announce(&self) -> bool;
}

/// An error returned when the tags of other nodes are unknown.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the cluster has no reachable leader, and another node may have a newer image with this tag")]
pub struct NoLeader;

/// Asks other nodes for content, unless their protocol cannot name it: it has only SHA-256.
pub(crate) fn request(peers: &dyn Peers, digest: Digest, fallback: Fallback) -> Box<dyn ContentRequest> {
    if digest.is_sha256() { peers.request(digest, fallback) } else { Box::new(NoRequest(fallback)) }
}

/// What this host does if no other node has the content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fallback {
    /// It downloads the content from its registry. Other nodes that need it wait, and then get it from here.
    Registry,
    /// It has no other source. If a node with the content or the leader does not answer, it tries again for a limited time.
    Retry,
    /// It tries each node once.
    None,
}

/// A request for content. Dropping it ends it.
#[async_trait]
pub trait ContentRequest: Send {
    /// Returns the source to use. If it is called again, the previous source has failed.
    async fn next_source(&mut self) -> ContentSource;

    /// Announces that this host has the content now.
    fn complete(self: Box<Self>);
}

/// The source of requested content.
pub enum ContentSource {
    /// Another node. The content is not verified yet.
    Node(Content),
    /// No node has the content, and this host should download it.
    Registry,
    /// No node has the content.
    Missing,
}

/// The peers of a host without a cluster.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoPeers;

#[async_trait]
impl Peers for NoPeers {
    fn request(&self, _digest: Digest, fallback: Fallback) -> Box<dyn ContentRequest> {
        Box::new(NoRequest(fallback))
    }

    async fn announce(&self) -> bool {
        false
    }
}

/// A request that no other node answers.
#[derive(Debug)]
pub struct NoRequest(pub Fallback);

#[async_trait]
impl ContentRequest for NoRequest {
    async fn next_source(&mut self) -> ContentSource {
        match self.0 {
            Fallback::Registry => ContentSource::Registry,
            Fallback::Retry | Fallback::None => ContentSource::Missing,
        }
    }

    fn complete(self: Box<Self>) {}
}
