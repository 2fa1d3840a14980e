//! Content of other nodes.

use std::io;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream::BoxStream;
use image_reference::Digest;

/// The content of a blob, in chunks.
pub type ByteStream = BoxStream<'static, io::Result<Bytes>>;

/// A blob or manifest. That of another node need not be verified: the registry does that.
pub struct BlobContent {
    /// The size of the blob, which clients expect before its content.
    pub size_bytes: u64,
    pub stream: ByteStream,
}

/// Access to the blobs and manifests of other nodes.
#[async_trait]
pub trait Peers: Send + Sync {
    /// Fetches a blob or manifest that this node lacks. Returns `None` if no node has it.
    ///
    /// If the registry only needs to know that the content exists, it drops the stream without reading it.
    async fn fetch(&self, digest: Digest) -> Option<BlobContent>;

    /// Returns a manifest that this node has outside of its registry, as it has pulled the image.
    async fn pulled_manifest(&self, _digest: Digest) -> Option<BlobContent> {
        None
    }

    /// Waits until other nodes can fetch the content that this node has now.
    async fn announce(&self);
}

/// The peers of a host without a cluster, which never have any content.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoPeers;

#[async_trait]
impl Peers for NoPeers {
    async fn fetch(&self, _digest: Digest) -> Option<BlobContent> {
        None
    }

    async fn announce(&self) {}
}
