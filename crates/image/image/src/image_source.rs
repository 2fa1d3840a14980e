//! Where an image is pulled from: its manifest and configuration, from other nodes or from its registry.

use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::future::BoxFuture;
use model::{ProjectArchive, TagSource, TagUse};
use registry_client::image_config::ConfigFile;
use registry_client::manifest::{DOCUMENT_BYTES_MAX, Descriptor, Document, Manifest, parse_json};
use registry_client::{Auth, Digest, ManifestSearch, Platform, PullSource, Reference, Repository};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::error::Error;
use crate::inventory::TaggedImage;
use crate::peers::{self, ContentSource, Fallback};
use crate::store::{ImageStore, UnpackTasks, no_such_image};

/// The wait for the manifest of another node, which may hang while the registry answers.
const STORED_MANIFEST_TIMEOUT: Duration = Duration::from_secs(2);

/// An image that is being pulled.
pub(crate) struct ImageSource {
    pub(crate) registry: PullSource,
    /// The digest by which the image is known: that of the index if there is one, else of the manifest or, for images
    /// that were never in a registry, of the configuration.
    pub(crate) digest: Digest,
    pub(crate) index: Option<Bytes>,
    /// The manifest, which a later push sends unchanged.
    pub(crate) manifest: Option<Bytes>,
    pub(crate) id: Digest,
    pub(crate) config: Bytes,
    pub(crate) layers: Vec<LayerSource>,
    pub(crate) unpack_tasks: UnpackTasks,
    pub(crate) fallback: Option<NodeFallback>,
    /// `true` if an administrator has pulled a tag. Otherwise the manifest may be that of any user, and a blob counts as
    /// the content of its layer only after a download; a later push would publish a false one.
    pub(crate) is_manifest_trusted: bool,
}

/// The tag of a node that is used instead of that of the registry.
#[derive(Clone)]
pub(crate) struct NodeFallback {
    pub(crate) image: TaggedImage,
    pub(crate) registry_error: String,
}

/// A layer of an image that is being pulled.
pub(crate) struct LayerSource {
    pub(crate) diff_id: Digest,
    /// The blob in the registry, if the image has ever been in one.
    pub(crate) blob: Option<Descriptor>,
}

impl LayerSource {
    /// Returns the short digest by which clients know the layer.
    pub(crate) fn short_id(&self) -> String {
        self.blob.as_ref().map_or(self.diff_id, |blob| blob.digest).short()
    }
}

/// The top-level fields by which an image configuration differs from a manifest.
#[derive(Deserialize)]
struct DocumentKind {
    rootfs: Option<IgnoredAny>,
    #[serde(rename = "schemaVersion")]
    schema_version: Option<IgnoredAny>,
}

impl ImageStore {
    /// Finds the manifest and configuration of an image. A name without a digest is resolved by the registry; if that
    /// does not know it or cannot be reached, by the other nodes.
    pub(crate) fn resolve_source<'a>(
        &'a self,
        name: &'a Reference,
        auth: Option<&'a Auth>,
        platform: Option<&'a Platform>,
    ) -> BoxFuture<'a, Result<ImageSource, Error>> {
        // Boxed, so that the crates of callers get no copies of its code.
        Box::pin(async move {
            if name.is_reserved() {
                return Err(no_such_image(&name.familiar()));
            }
            let registry = PullSource::new(name, auth, self.registry_config());
            if let Some(digest) = name.digest() {
                let document = self.read_manifest(&registry, digest).await?;
                return self.resolve_document(registry, document, digest, platform).await;
            }
            match self.current_manifest(&registry).await {
                Ok((document, digest)) => self.resolve_document(registry, document, digest, platform).await,
                Err(error) => {
                    let known = self.known_tag(name, TagUse::Pull).await.unwrap_or_default();
                    let TagSource::Registry { fallback: Some(image) } = known.source(TagUse::Pull) else {
                        return Err(error);
                    };
                    let image = known.record(image);
                    tracing::info!(image = %name, %error, "using an image of another node instead of its registry");
                    let fallback = Some(NodeFallback { image, registry_error: error.to_string() });
                    let config = self.read_stored(image.id).await.ok_or_else(|| known.lost(error))?;
                    let source = self.resolve_document(registry, config, image.id, platform).await?;
                    Ok(ImageSource { fallback, ..source })
                }
            }
        })
    }

    /// Asks the registry for the manifest or index of a name. One that any node has is not downloaded again: Docker Hub
    /// counts `GET` against its quota, but not `HEAD`.
    pub(crate) async fn current_manifest(&self, registry: &PullSource) -> Result<(Bytes, Digest), Error> {
        registry.try_each(|repository| self.current_manifest_on(registry, repository), |_| false).await
    }

    fn current_manifest_on<'a>(
        &'a self,
        registry: &'a PullSource,
        repository: &'a Repository,
    ) -> BoxFuture<'a, Result<(Bytes, Digest), Error>> {
        // Boxed, so that the crates of callers get no copies of its code.
        Box::pin(async move {
            if let Some(digest) = repository.head_manifest().await
                && let Ok(Some(stored)) =
                    tokio::time::timeout(STORED_MANIFEST_TIMEOUT, self.read_stored(digest)).await
                && !is_image_config(&stored)
            {
                return Ok((stored, digest));
            }
            Ok(registry.get_manifest_from(repository, None).await?)
        })
    }

    /// Reads a manifest or configuration from this node or another, and verifies it. Finds none of a project archive.
    pub(crate) async fn read_stored(&self, digest: Digest) -> Option<Bytes> {
        self.read_stored_with(digest, Fallback::None).await
    }

    pub(crate) async fn read_stored_with(&self, digest: Digest, fallback: Fallback) -> Option<Bytes> {
        self.read_from_any_node(digest, fallback)
            .await
            .filter(|document| ProjectArchive::from_config(document).is_none())
    }

    pub(crate) async fn read_from_any_node(&self, digest: Digest, fallback: Fallback) -> Option<Bytes> {
        if let Some(document) = self.read_document(digest).await {
            return Some(document);
        }
        let mut request = peers::request(&*self.inner.config.peers, digest, fallback);
        loop {
            let mut stream = match request.next_source().await {
                ContentSource::Node(content) => content.stream,
                ContentSource::Registry | ContentSource::Missing => return None,
            };
            let mut document = Vec::new();
            while let Ok(Some(chunk)) = stream.try_next().await {
                document.extend_from_slice(&chunk);
                if document.len() as u64 > DOCUMENT_BYTES_MAX {
                    break;
                }
            }
            if Digest::of(&document) == digest {
                return Some(document.into());
            }
        }
    }

    pub(crate) async fn resolve_document(
        &self,
        registry: PullSource,
        document: Bytes,
        digest: Digest,
        platform: Option<&Platform>,
    ) -> Result<ImageSource, Error> {
        let name = registry.name().familiar();
        if is_image_config(&document) {
            return self.complete_source(registry, digest, None, None, document, platform);
        }
        let (index, manifest, config) = match Document::parse(&name, &document)? {
            Document::Manifest(manifest) => {
                let config = self.read_config(&registry, &manifest).await?;
                if manifest.is_artifact() && !is_image_config(&config) {
                    return Err(Error::Artifact { name, media_type: manifest.config.media_type });
                }
                (None, (manifest, document), config)
            }
            Document::Index(entries) => {
                let (manifest, config) = self.select_manifest(&registry, entries, platform).await?;
                (Some(document), manifest, config)
            }
        };
        self.complete_source(registry, digest, index, Some(manifest), config, platform)
    }

    async fn read_manifest(&self, registry: &PullSource, digest: Digest) -> Result<Bytes, Error> {
        match self.read_stored(digest).await {
            Some(manifest) => Ok(manifest),
            None => Ok(registry.get_manifest(Some(digest)).await?.0),
        }
    }

    async fn read_config(&self, registry: &PullSource, manifest: &Manifest) -> Result<Bytes, Error> {
        match self.read_stored(manifest.config.digest).await {
            Some(config) => Ok(config),
            None => Ok(registry.get_small_blob(&manifest.config).await?.into()),
        }
    }

    pub(crate) fn complete_source(
        &self,
        registry: PullSource,
        digest: Digest,
        index: Option<Bytes>,
        manifest: Option<(Manifest, Bytes)>,
        config: Bytes,
        platform: Option<&Platform>,
    ) -> Result<ImageSource, Error> {
        let name = registry.name().familiar();
        let parsed: ConfigFile = parse_json("image configuration", &config)?;
        let actual = parsed.platform();
        // An index has the platform beside the manifest, which was selected by it.
        if let Some(requested) = platform.filter(|requested| index.is_none() && !requested.can_run(&actual)) {
            let (requested, actual) = (requested.to_string(), actual.to_string());
            return Err(Error::PlatformMismatch { name, wanted: requested, actual });
        }
        let diff_ids = parsed.rootfs.diff_ids;
        self.check_layer_count(&name, diff_ids.len())?;
        let (blobs, manifest) = match manifest {
            Some((manifest, bytes)) => {
                (manifest.rootfs_layers(diff_ids.len()).into_iter().map(Some).collect(), Some(bytes))
            }
            None => (vec![None; diff_ids.len()], None),
        };
        if diff_ids.len() != blobs.len() {
            return Err(invalid_image(
                &name,
                "its manifest and configuration differ in their number of layers",
            ));
        }
        let layers = diff_ids.into_iter().zip(blobs).map(|(diff_id, blob)| LayerSource { diff_id, blob });
        let (layers, unpack_tasks) = (layers.collect(), UnpackTasks::default());
        // The id is a SHA-256 digest, whatever algorithm the manifest uses.
        let id = Digest::of(&config);
        Ok(ImageSource {
            registry,
            digest,
            index,
            manifest,
            id,
            config,
            layers,
            unpack_tasks,
            fallback: None,
            is_manifest_trusted: false,
        })
    }

    /// Returns the best manifest of an index, and its configuration.
    async fn select_manifest(
        &self,
        registry: &PullSource,
        entries: Vec<Descriptor>,
        platform: Option<&Platform>,
    ) -> Result<((Manifest, Bytes), Bytes), Error> {
        let platform = platform.cloned().unwrap_or_else(Platform::host);
        let mut search = ManifestSearch::new(&platform, entries);
        while let Some(entry) = search.next() {
            let bytes = self.read_manifest(registry, entry.digest).await?;
            match Document::parse(&registry.name().familiar(), &bytes)? {
                Document::Index(nested) => search.add(nested),
                Document::Manifest(manifest) if manifest.is_artifact() => {}
                Document::Manifest(manifest) => {
                    let config = self.read_config(registry, &manifest).await?;
                    let parsed: ConfigFile = parse_json("image configuration", &config)?;
                    if search.accepts(&entry, &parsed.platform()) {
                        return Ok(((manifest, bytes), config));
                    }
                }
            }
        }
        Err(Error::NoMatchingPlatform { platform: platform.to_string() })
    }

    pub(crate) fn check_layer_count(&self, name: &str, count: usize) -> Result<(), Error> {
        let layers_max = self.inner.config.limits.layers_max;
        if count > layers_max {
            return Err(invalid_image(
                name,
                &format!("it has {count} layers, more than the {layers_max} that can be stacked"),
            ));
        }
        Ok(())
    }
}

pub(crate) fn is_image_config(document: &[u8]) -> bool {
    let kind = serde_json::from_slice::<DocumentKind>(document);
    kind.is_ok_and(|kind| kind.rootfs.is_some() && kind.schema_version.is_none())
}

pub(crate) fn invalid_image(name: &str, reason: &str) -> Error {
    Error::InvalidImage { name: name.to_owned(), reason: reason.to_owned() }
}
