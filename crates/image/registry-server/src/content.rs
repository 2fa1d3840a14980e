//! The registry of a node, and access to its content wherever it is.

use std::fs::File;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use image_reference::{Digest, RepositoryName};
use tokio::sync::{Mutex, RwLock};
use tokio_util::io::ReaderStream;

use crate::audit::Audit;
use crate::blob_links::BlobLinks;
use crate::blob_store::{BlobError, BlobStore, Lease};
use crate::limits::Limits;
use crate::manifest::MANIFEST_BYTES_MAX;
use crate::peers::{BlobContent, ByteStream, Peers};
use crate::tags::Tags;
use crate::upload::Upload;
use crate::write_guard::WriteGuard;

const READ_BUFFER_BYTES: usize = 256 << 10;

/// The registry of a node. Clones share the same state.
#[derive(Clone)]
pub struct Registry {
    pub(crate) blobs: BlobStore,
    pub(crate) tags: Arc<dyn Tags>,
    pub(crate) peers: Arc<dyn Peers>,
    /// Manifests are added with read access, and blobs deleted with write access. Otherwise, a blob could disappear
    /// after the manifest was checked.
    pub(crate) blob_deletion: Arc<RwLock<()>>,
    /// Held during a garbage collection.
    pub(crate) collection: Arc<Mutex<()>>,
    pub(crate) links: Arc<BlobLinks>,
    pub(crate) limits: Limits,
    /// Held from counting the uploads until a new one has started.
    pub(crate) upload_admission: Arc<Mutex<()>>,
    pub(crate) audit: Option<Arc<dyn Audit>>,
    pub(crate) write_guard: Option<Arc<dyn WriteGuard>>,
}

thread_safe::declare!(Registry {
    blobs,
    tags,
    peers,
    blob_deletion,
    collection,
    links,
    limits,
    upload_admission,
    audit,
    write_guard
});

/// A blob or manifest, on this node or another.
pub(crate) enum Content {
    Local { file: File, size_bytes: u64 },
    Peer(BlobContent),
}

impl Registry {
    /// Creates a registry from its parts.
    pub fn new(blobs: BlobStore, tags: Arc<dyn Tags>, peers: Arc<dyn Peers>) -> Self {
        let (blob_deletion, upload_admission) = (Arc::default(), Arc::default());
        Self {
            blobs,
            tags,
            peers,
            blob_deletion,
            collection: Arc::default(),
            links: Arc::default(),
            limits: Limits::default(),
            upload_admission,
            audit: None,
            write_guard: None,
        }
    }

    /// Replaces the default limits.
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Accepts only those writes over TCP that a guard allows.
    pub fn with_write_guard(self, guard: Arc<dyn WriteGuard>) -> Self {
        Self { write_guard: Some(guard), ..self }
    }

    /// Records pushes and deletions there.
    pub fn with_audit(self, audit: Arc<dyn Audit>) -> Self {
        Self { audit: Some(audit), ..self }
    }

    /// Returns the size of a blob, on this node or another, and renews its lease on this one.
    pub(crate) async fn find(&self, digest: Digest) -> Result<Option<u64>, BlobError> {
        Ok(self.open(digest, Lease::Renew).await?.map(|content| match content {
            Content::Local { file: _, size_bytes } => size_bytes,
            Content::Peer(content) => content.size_bytes,
        }))
    }

    /// Opens a blob on this node or another.
    pub(crate) async fn open(&self, digest: Digest, lease: Lease) -> Result<Option<Content>, BlobError> {
        match self.blobs.read(digest, lease).await? {
            Some((file, size_bytes)) => Ok(Some(Content::Local { file, size_bytes })),
            None => Ok(self.peers.fetch(digest).await.map(Content::Peer)),
        }
    }

    /// Copies a blob from another node unless this one has it. Returns `false` if no node has it.
    pub(crate) async fn copy_from_peers(&self, digest: Digest) -> Result<bool, BlobError> {
        let stream = match self.open(digest, Lease::Renew).await? {
            None => return Ok(false),
            Some(Content::Local { .. }) => return Ok(true),
            Some(Content::Peer(content)) => content.stream,
        };
        let mut chunks = self.store_while_reading(digest, stream, Lease::Renew).await?;
        while chunks.try_next().await.map_err(|source| BlobError::Copy { digest, source })?.is_some() {}
        Ok(true)
    }

    /// Reads a manifest. Returns `None` if no node has it.
    pub(crate) async fn read_manifest(&self, digest: Digest) -> Result<Option<Bytes>, BlobError> {
        if let Some(content) = self.blobs.stream(digest).await? {
            let read = collect_manifest(content.stream).await;
            return read.map(Some).map_err(|source| BlobError::ReadManifest { digest, source });
        }
        let content = match self.peers.pulled_manifest(digest).await {
            Some(content) => Some(content),
            None => self.peers.fetch(digest).await,
        };
        let Some(content) = content else { return Ok(None) };
        let received = collect_manifest(content.stream).await.ok();
        let Some(manifest) = received.filter(|manifest| Digest::of(manifest) == digest) else {
            tracing::warn!(%digest, "cannot read a manifest from another node");
            return Ok(None);
        };
        // The copy is optional, so that garbage is collected on a full disk.
        if let Err(error) = self.blobs.write(manifest.clone(), Lease::None).await {
            tracing::debug!(%digest, %error, "cannot store the manifest of another node");
        }
        Ok(Some(manifest))
    }

    /// Returns the message for content that is in a repository, but on no reachable node.
    pub(crate) async fn describe_missing(&self, repository: &RepositoryName, digest: Digest) -> String {
        let nodes = Vec::from_iter(self.tags.receivers(repository, digest).await).join(" or ");
        let node = if nodes.is_empty() { "the node".to_owned() } else { format!("node {nodes},") };
        format!(
            "no reachable node has {digest}: start {node} to which {repository} was pushed, or push the image again"
        )
    }

    /// Stores the content of another node while it is read.
    ///
    /// The last chunk follows only after the content was verified, so that a client never receives a complete blob with
    /// wrong content.
    pub(crate) async fn store_while_reading(
        &self,
        digest: Digest,
        source: ByteStream,
        lease: Lease,
    ) -> Result<ByteStream, BlobError> {
        let upload = self.blobs.start_upload().await?;
        let state = PeerDownload { digest, source, lease, upload: Some(upload), held_back: None };
        Ok(stream::try_unfold(state, PeerDownload::next).boxed())
    }
}

async fn collect_manifest(mut chunks: ByteStream) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.try_next().await? {
        bytes.extend_from_slice(&chunk);
        if bytes.len() > MANIFEST_BYTES_MAX {
            return Err(io::Error::other("it is longer than 4 MiB"));
        }
    }
    Ok(bytes.into())
}

/// Streams the next `size_bytes` of a file.
pub(crate) fn stream_file(file: File, size_bytes: u64) -> ByteStream {
    use tokio::io::AsyncReadExt;
    let rest = tokio::fs::File::from_std(file).take(size_bytes);
    ReaderStream::with_capacity(rest, READ_BUFFER_BYTES).boxed()
}

/// A download from another node that is stored and forwarded.
struct PeerDownload {
    digest: Digest,
    source: ByteStream,
    lease: Lease,
    /// `None` after the content was verified.
    upload: Option<Upload>,
    held_back: Option<Bytes>,
}

impl PeerDownload {
    async fn next(mut self) -> io::Result<Option<(Bytes, Self)>> {
        while let Some(upload) = self.upload.take() {
            let Some(chunk) = self.source.try_next().await? else {
                upload.commit(self.digest, self.lease).await.map_err(io::Error::other)?;
                break;
            };
            self.upload = Some(upload.append(chunk.clone()).await.map_err(io::Error::other)?);
            if let Some(previous) = self.held_back.replace(chunk) {
                return Ok(Some((previous, self)));
            }
        }
        Ok(self.held_back.take().map(|last| (last, self)))
    }
}
