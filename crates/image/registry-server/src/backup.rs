//! The content of the registry, for backups. Its tags are part of the cluster state.

use std::io;

use futures_util::TryStreamExt;
use image_reference::Digest;
use registry_client::manifest::media_type_of;

use crate::blob_store::{BlobError, Lease};
use crate::content::Registry;
use crate::manifest::{References, Requirements};
use crate::peers::{BlobContent, ByteStream};

impl Registry {
    /// Returns the digests of a manifest and its blobs, without the manifests of an index. `None` if no node has it.
    pub async fn list_blobs(&self, digest: Digest) -> Result<Option<Vec<Digest>>, BlobError> {
        let Some(manifest) = self.read_manifest(digest).await? else { return Ok(None) };
        let mut listed = Requirements::of(&media_type_of(&manifest), &manifest).blobs;
        let References { blobs, foreign_blobs, manifests: _ } = References::find(&manifest);
        for blob in &blobs | &foreign_blobs {
            if !listed.contains(&blob) && self.open(blob, Lease::None).await?.is_some() {
                listed.insert(blob);
            }
        }
        Ok(Some(listed.into_iter().chain([digest]).collect()))
    }

    /// Reads a blob or manifest of this node.
    pub async fn local_blob(&self, digest: Digest) -> Result<Option<BlobContent>, BlobError> {
        self.blobs.stream(digest).await
    }

    /// Verifies and stores a blob or manifest unless this node has it, and offers it to other nodes.
    pub async fn restore_blob(&self, digest: Digest, content: ByteStream) -> io::Result<()> {
        if self.blobs.read(digest, Lease::Renew).await.map_err(io::Error::other)?.is_none() {
            let mut chunks =
                self.store_while_reading(digest, content, Lease::Renew).await.map_err(io::Error::other)?;
            while chunks.try_next().await?.is_some() {}
            self.peers.announce().await;
        }
        Ok(())
    }
}
