//! Images and project archives as blobs, from which they are restored with the same digests.

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt};
use model::{ProjectArchive, TagChange};
use registry_client::image_config::ConfigFile;
use registry_client::manifest::{DOCUMENT_BYTES_MAX, Descriptor, Document, parse_json};
use registry_client::{Digest, Reference};

use crate::byte_stream::{self, ByteStream, Content};
use crate::error::Error;
use crate::image_source::{invalid_image, is_image_config};
use crate::layers::Pin;
use crate::peers::{self, ContentSource, Fallback};
use crate::progress::ProgressReporter;
use crate::store::{ImageStore, NewImage, run_blocking};

/// The limit for the documents of an image, whose indexes can be nested.
const DOCUMENTS_MAX: usize = 8;

/// The digests of the parts of an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageBlobs {
    /// The index and the manifest, if the image is known by them, and then the configuration.
    pub documents: Vec<Digest>,
    pub layers: Vec<Digest>,
}

/// A function that reads a blob from a backup.
pub type BlobReader<'a> = &'a (dyn Fn(Digest) -> ByteStream + Send + Sync);

impl ImageStore {
    /// Lists the parts of an image on any node. Of an index, it takes the first image that a node has.
    pub async fn list_blobs(&self, digest: Digest) -> Option<ImageBlobs> {
        let (mut candidates, mut documents) = (vec![digest], Vec::new());
        while documents.len() < DOCUMENTS_MAX {
            let digest = candidates.pop()?;
            let Some(document) = self.read_from_any_node(digest, Fallback::None).await else { continue };
            documents.push(digest);
            if is_image_config(&document) {
                let config: ConfigFile = parse_json("image configuration", &document).ok()?;
                return Some(ImageBlobs { documents, layers: config.rootfs.diff_ids });
            }
            candidates = match Document::parse("the manifest", &document).ok()? {
                Document::Manifest(manifest) => vec![manifest.config.digest],
                Document::Index(entries) => {
                    entries.into_iter().rev().filter(Descriptor::may_be_image).map(|it| it.digest).collect()
                }
            };
        }
        None
    }

    /// Reads content from this node or another. The reader has to verify the digest.
    pub async fn open_blob(&self, digest: Digest) -> Option<Content> {
        if let Some(content) = self.read_content(digest).await {
            return Some(content);
        }
        let mut request = peers::request(&*self.inner.config.peers, digest, Fallback::None);
        let ContentSource::Node(Content { size_bytes, stream }) = request.next_source().await else {
            return None;
        };
        // The request counts as a reader of the other node until the stream is dropped.
        Some(Content { size_bytes, stream: stream.inspect(move |_| _ = &request).boxed() })
    }

    /// Adds an image from its [`ImageBlobs::documents`], and offers it to other nodes. It reads only the blobs that this
    /// node lacks. A tag that has a meaning, here or in the cluster, keeps it.
    pub async fn restore(
        &self,
        name: &str,
        documents: &[Digest],
        mut tags: Vec<Reference>,
        read: BlobReader<'_>,
    ) -> Result<(), Error> {
        let mut contents = Vec::new();
        for digest in documents {
            contents.push(self.restore_document(name, *digest, read).await?);
        }
        let config = contents.pop().ok_or_else(|| invalid_image(name, "it has no configuration"))?;
        let (manifest, index) = (contents.pop(), contents.into_iter().next());
        let parsed: ConfigFile = parse_json("image configuration", &config)?;
        self.check_layer_count(name, parsed.rootfs.diff_ids.len())?;
        let mut pins = Vec::new();
        for layer in parsed.rootfs.diff_ids {
            pins.push(self.restore_layer(name, layer, read).await?);
        }
        tags.retain(|tag| !self.has_tag(tag));
        let mut references = tags.clone();
        if let Some(archive) = ProjectArchive::from_config(&config) {
            references.push(archive.reference().clone());
        } else if manifest.is_some() {
            references.push(name.parse::<Reference>()?.by_digest(documents[0]));
        }
        let images = self.clone();
        run_blocking(move || {
            let (id, manifest, index) = (Digest::of(&config), manifest.as_deref(), index.as_deref());
            images.register(NewImage { id, config: &config, manifest, index, references, pins })
        })
        .await?;
        self.inner.config.peers.announce().await;
        for tag in &tags {
            self.publish_tag(tag, TagChange::Offer, &ProgressReporter::none()).await;
        }
        Ok(())
    }

    async fn restore_document(
        &self,
        name: &str,
        digest: Digest,
        read: BlobReader<'_>,
    ) -> Result<Bytes, Error> {
        if let Some(document) = self.read_document(digest).await {
            return Ok(document);
        }
        let (mut stream, mut document) = (read(digest), Vec::new());
        while let Some(chunk) = stream.try_next().await.map_err(Error::ReadBackup)? {
            document.extend_from_slice(&chunk);
            if document.len() as u64 > DOCUMENT_BYTES_MAX {
                break;
            }
        }
        if digest.recompute(&document) != digest {
            return Err(invalid_image(name, "its content has another digest"));
        }
        Ok(document.into())
    }

    async fn restore_layer(&self, name: &str, diff_id: Digest, read: BlobReader<'_>) -> Result<Pin, Error> {
        let pin = self.inner.layers.pin(diff_id);
        let lock = self.inner.layers.fetch_lock(diff_id);
        let _guard = lock.lock().await;
        if self.inner.layers.get(diff_id).is_some() {
            return Ok(pin);
        }
        let ((sender, reader), mut stream) = (byte_stream::reader(), read(diff_id));
        let receiving = async move {
            while let Some(chunk) = stream.try_next().await? {
                if !sender.send(chunk).await {
                    break;
                }
            }
            sender.finish().await;
            std::io::Result::Ok(())
        };
        let (images, description) = (self.clone(), format!("layer {} of {name}", diff_id.short()));
        let unpacking = run_blocking(move || images.unpack_layer(reader, diff_id, &description, None));
        let (received, unpacked) = tokio::join!(receiving, unpacking);
        received.map_err(Error::ReadBackup)?;
        unpacked.map(|_| pin)
    }
}
