//! The digest and the platforms of an image in its registry, to which services are pinned.

use std::collections::VecDeque;

use registry::image_config::ConfigFile;
use registry::manifest::{Descriptor, Document, OCI_CONFIG, media_type_of, parse_json};
use registry::{Auth, Digest, Platform, PullSource, Reference};

use crate::error::Error;
use crate::image_source::is_image_config;
use crate::store::ImageStore;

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
    /// Returns the digest of an image, and the platforms for which it is available. If the registry does not help, this
    /// is the id of the image on this node or another.
    pub async fn inspect_distribution(
        &self,
        name: &Reference,
        auth: Option<&Auth>,
    ) -> Result<DistributionInfo, Error> {
        let registry = PullSource::new(name, auth, self.registry_config());
        let error = match describe_in_registry(&registry).await {
            Ok(info) => return Ok(info),
            Err(error) => error,
        };
        if let Some(image) = self.find(&name.to_string()) {
            let (digest, platforms) = (image.id, vec![image.platform]);
            let media_type = OCI_CONFIG.to_owned();
            return Ok(DistributionInfo { media_type, digest, size_bytes: image.size_bytes, platforms });
        }
        let id = match name.digest() {
            Some(digest) => Some(digest),
            None => self.inner.config.peers.find_image(name).await,
        };
        let Some(id) = id else { return Err(error) };
        let config = self.read_from_nodes(id).await.filter(|bytes| is_image_config(bytes)).ok_or(error)?;
        let parsed: ConfigFile = parse_json("image configuration", &config)?;
        Ok(DistributionInfo {
            media_type: OCI_CONFIG.to_owned(),
            digest: id,
            size_bytes: config.len() as u64,
            platforms: vec![parsed.platform()],
        })
    }
}

async fn describe_in_registry(registry: &PullSource) -> Result<DistributionInfo, Error> {
    let (bytes, digest) = registry.get_manifest(None).await?;
    let platforms = platforms_of(registry, Document::parse(&registry.name().familiar(), &bytes)?).await?;
    let size_bytes = bytes.len() as u64;
    Ok(DistributionInfo { media_type: media_type_of(&bytes), digest, size_bytes, platforms })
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
