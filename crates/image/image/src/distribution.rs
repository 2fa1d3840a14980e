//! The digest and the platforms of an image in its registry, to which services are pinned.

use std::collections::VecDeque;

use model::{TagSource, TagUse};
use registry_client::image_config::ConfigFile;
use registry_client::manifest::{Descriptor, Document, OCI_CONFIG, media_type_of, parse_json};
use registry_client::{Auth, Digest, Platform, PullSource, Reference};

use crate::cluster_tags::KnownTag;
use crate::error::{Error, ErrorKind};
use crate::image_source::is_image_config;
use crate::store::{ImageStore, no_such_image};

/// Limit for the entries of an index that are downloaded because they name no platform.
const READS_MAX: usize = 16;

/// Metadata of an image in a registry, as in the Engine API's `/distribution/NAME/json`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DistributionInfo {
    /// The media type of the manifest or index.
    pub media_type: String,
    /// The digest of the manifest or index.
    pub digest: Digest,
    /// The size of the manifest or index.
    pub size_bytes: u64,
    pub platforms: Vec<Platform>,
}

impl ImageStore {
    /// Returns the digest of an image, and the platforms for which it is available. For an image that only nodes have,
    /// this is its id.
    pub async fn inspect_distribution(
        &self,
        name: &Reference,
        auth: Option<&Auth>,
    ) -> Result<DistributionInfo, Error> {
        if name.is_reserved() {
            return Err(no_such_image(&name.familiar()));
        }
        let known = if name.digest().is_none() {
            self.known_tag(name, TagUse::Pin).await
        } else {
            Ok(KnownTag::default())
        };
        // Without a leader, only a registry can tell what a tag means.
        let known = match known {
            Err(error) if self.own_tag(name).is_some_and(|own| !own.is_from_registry) => {
                return Err(error.into());
            }
            known => known.unwrap_or_default(),
        };
        let fallback = match known.source(TagUse::Pin) {
            TagSource::Nodes(image) => {
                return self
                    .describe_on_nodes(image.digest)
                    .await?
                    .ok_or_else(|| known.lost(no_such_image(&name.familiar())));
            }
            TagSource::Registry { fallback } => fallback,
        };
        let error =
            match self.describe_in_registry(&PullSource::new(name, auth, self.registry_config())).await {
                Ok(info) => return Ok(info),
                Err(error) => error,
            };
        let id = match (name.digest(), fallback) {
            (Some(digest), _) => self.find(&name.to_string()).map_or(digest, |image| image.id),
            (None, Some(image)) if lacks_tag(name, &error) => image.digest,
            (None, Some(image)) => {
                return Err(Error::UnresolvedTag { fallback: image.digest, source: Box::new(error) });
            }
            (None, None) => return Err(error),
        };
        self.describe_on_nodes(id).await?.ok_or_else(|| known.lost(error))
    }

    async fn describe_on_nodes(&self, id: Digest) -> Result<Option<DistributionInfo>, Error> {
        let Some(config) = self.read_stored(id).await.filter(|bytes| is_image_config(bytes)) else {
            return Ok(None);
        };
        let parsed: ConfigFile = parse_json("image configuration", &config)?;
        Ok(Some(DistributionInfo {
            media_type: OCI_CONFIG.to_owned(),
            digest: id,
            size_bytes: self.find(&id.to_string()).map_or(config.len() as u64, |image| image.size_bytes),
            platforms: vec![parsed.platform()],
        }))
    }

    async fn describe_in_registry(&self, registry: &PullSource) -> Result<DistributionInfo, Error> {
        let (bytes, digest) = self.current_manifest(registry).await?;
        let platforms = platforms_of(registry, Document::parse(&registry.name().familiar(), &bytes)?).await?;
        let size_bytes = bytes.len() as u64;
        Ok(DistributionInfo { media_type: media_type_of(&bytes), digest, size_bytes, platforms })
    }
}

/// Returns `true` if the error of a registry means that a tag is only a local name. Names without a registry belong to Docker Hub,
/// which denies access to repositories that do not exist, and which many hosts cannot reach.
fn lacks_tag(name: &Reference, error: &Error) -> bool {
    match error {
        Error::Registry(
            registry_client::Error::Unreachable { .. } | registry_client::Error::AccessDenied { .. },
        ) => name.registry() == "docker.io",
        error => error.kind() == ErrorKind::NotFound,
    }
}

/// Returns the platforms of a manifest or index. If not all can be determined, returns none, which excludes no node.
async fn platforms_of(registry: &PullSource, mut document: Document) -> Result<Vec<Platform>, Error> {
    let (mut platforms, mut unknown) = (Vec::new(), VecDeque::new());
    for _ in 0..READS_MAX {
        match document {
            Document::Index(entries) => {
                for entry in entries.into_iter().filter(Descriptor::may_be_image) {
                    match entry.known_platform() {
                        Some(platform) => platforms.push(platform),
                        None => unknown.push_back(entry.digest),
                    }
                }
            }
            Document::Manifest(manifest) if manifest.is_artifact() => {}
            Document::Manifest(manifest) => {
                let config = registry.get_small_blob(&manifest.config).await?;
                platforms.push(parse_json::<ConfigFile>("image configuration", &config)?.platform());
            }
        }
        let Some(next) = unknown.pop_front() else { return Ok(platforms) };
        document = Document::parse(&next.to_string(), &registry.get_manifest(Some(next)).await?.0)?;
    }
    Ok(Vec::new())
}
