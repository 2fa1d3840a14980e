//! Reading of OCI and Docker manifests, indexes and descriptors.
//!
//! The types of `oci-spec` serve only for [writing](crate::oci), because they reject descriptors without a media type or
//! a size, which this client does not need.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

use crate::Digest;
use crate::platform::Platform;

pub const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
pub const OCI_INDEX: &str = "application/vnd.oci.image.index.v1+json";
pub const OCI_CONFIG: &str = "application/vnd.oci.image.config.v1+json";
pub const OCI_LAYER_TAR: &str = "application/vnd.oci.image.layer.v1.tar";
pub const DOCKER_MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
pub const DOCKER_CONFIG: &str = "application/vnd.docker.container.image.v1+json";
pub const DOCKER_LIST: &str = "application/vnd.docker.distribution.manifest.list.v2+json";

/// Limit for the size of a manifest, index or configuration. Most registries reject manifests above 4 MiB.
pub const DOCUMENT_BYTES_MAX: u64 = 8 << 20;

/// An OCI descriptor: a reference to content by its digest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Descriptor {
    #[serde(default)]
    pub media_type: String,
    pub digest: Digest,
    #[serde(default)]
    pub size: u64,
    /// Other locations of the content.
    #[serde(default, deserialize_with = "null_is_default", skip_serializing_if = "Vec::is_empty")]
    pub urls: Vec<String>,
    /// Optional in the entries of an index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<PlatformJson>,
    #[serde(default, deserialize_with = "null_is_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl Descriptor {
    /// Creates a descriptor without platform and annotations.
    pub fn new(media_type: &str, digest: Digest, size: u64) -> Self {
        let (urls, annotations) = (Vec::new(), BTreeMap::new());
        Self { media_type: media_type.into(), digest, size, urls, platform: None, annotations }
    }

    /// Returns `true` if this entry of an index may lead to an image. Attestations and unknown media types do not.
    pub fn may_be_image(&self) -> bool {
        let is_known =
            matches!(self.media_type.as_str(), "" | OCI_MANIFEST | OCI_INDEX | DOCKER_MANIFEST | DOCKER_LIST);
        let is_attestation = self.annotations.contains_key("vnd.docker.reference.type")
            || self.platform.as_ref().is_some_and(|platform| platform.os == "unknown");
        is_known && !is_attestation
    }

    /// Returns the platform of this entry of an index, unless it is absent or empty.
    pub fn known_platform(&self) -> Option<Platform> {
        self.platform.as_ref().map(PlatformJson::platform).filter(Platform::is_known)
    }
}

/// A platform in the JSON format of an index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlatformJson {
    #[serde(default)]
    pub architecture: String,
    #[serde(default)]
    pub os: String,
    /// The variant of the architecture, such as `v8`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variant: Option<String>,
}

impl PlatformJson {
    /// Converts it to a [`Platform`].
    pub fn platform(&self) -> Platform {
        Platform {
            os: self.os.clone(),
            architecture: self.architecture.clone(),
            variant: self.variant.clone().filter(|text| !text.is_empty()),
        }
    }
}

impl From<&Platform> for PlatformJson {
    fn from(platform: &Platform) -> Self {
        let Platform { os, architecture, variant } = platform.clone();
        Self { architecture, os, variant }
    }
}

/// An image manifest or an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Document {
    Manifest(Manifest),
    /// An index (Docker: manifest list) of manifests for several platforms.
    Index(Vec<Descriptor>),
}

/// The manifest of one image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Manifest {
    pub config: Box<Descriptor>,
    /// Ordered from the lowest layer to the topmost.
    pub layers: Vec<Descriptor>,
}

impl Manifest {
    /// Returns `true` for artifacts, such as signatures and Helm charts. Old tools wrote no or a generic media type.
    pub fn is_artifact(&self) -> bool {
        let media_type = self.config.media_type.as_str();
        !matches!(media_type, "" | "application/octet-stream" | OCI_CONFIG | DOCKER_CONFIG)
    }

    /// Returns the layers of the root file system, of which the configuration lists `count`. If the manifest has more,
    /// those of unknown media types are ignored.
    pub fn rootfs_layers(self, count: usize) -> Vec<Descriptor> {
        let is_layer = |layer: &Descriptor| {
            let prefixes = ["application/vnd.oci.image.layer.", "application/vnd.docker.image.rootfs."];
            prefixes.iter().any(|prefix| layer.media_type.starts_with(prefix))
        };
        if self.layers.len() > count {
            self.layers.into_iter().filter(is_layer).collect()
        } else {
            self.layers
        }
    }
}

/// An error of parsing a manifest, index or configuration.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The document is not valid JSON, or lacks required fields.
    #[error("parse {what}: {reason}")]
    Syntax {
        /// The name of the document.
        what: String,
        reason: String,
    },
    /// The document has an unsupported format, such as schema version 1.
    #[error(
        "{what} is not an image manifest or index (media type {media_type:?}, schema {schema}); push the image again with a current tool"
    )]
    UnsupportedFormat {
        /// The name of the document.
        what: String,
        media_type: String,
        schema: u64,
    },
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AnyDocument {
    #[serde(default)]
    schema_version: u64,
    #[serde(default)]
    media_type: String,
    config: Option<Box<Descriptor>>,
    layers: Option<Vec<Descriptor>>,
    #[serde(default, deserialize_with = "index_entries")]
    manifests: Option<Vec<Descriptor>>,
}

/// Deserializes the entries of an index. Those with digests of other algorithms are skipped, as the rest may be usable.
fn index_entries<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<Descriptor>>, D::Error> {
    let Some(entries) = Option::<Vec<serde_json::Value>>::deserialize(deserializer)? else { return Ok(None) };
    let has_other_algorithm = |entry: &serde_json::Value| {
        let digest = entry["digest"].as_str().and_then(|digest| digest.split_once(':'));
        digest.is_some_and(|(algorithm, _)| !matches!(algorithm, "sha256" | "sha512"))
    };
    let usable = entries.into_iter().filter(|entry| !has_other_algorithm(entry));
    usable.map(serde_json::from_value).collect::<Result<_, _>>().map(Some).map_err(serde::de::Error::custom)
}

impl Document {
    /// Parses a manifest or index. They are distinguished by their fields, since some tools write a wrong media type.
    pub fn parse(description: &str, bytes: &[u8]) -> Result<Self, Error> {
        let any: AnyDocument = parse_json(description, bytes)?;
        let AnyDocument { schema_version, media_type, config, layers, manifests } = any;
        match (schema_version, config, layers, manifests) {
            (2, Some(config), Some(layers), None) => Ok(Self::Manifest(Manifest { config, layers })),
            (2, None, None, Some(manifests)) => Ok(Self::Index(manifests)),
            (schema, _, _, _) => {
                Err(Error::UnsupportedFormat { what: description.to_owned(), media_type, schema })
            }
        }
    }
}

/// Returns the media type in a manifest or index, or the OCI media type if it has none. Returns an empty string if it
/// is invalid.
pub fn media_type_of(bytes: &[u8]) -> String {
    let Ok(any) = serde_json::from_slice::<AnyDocument>(bytes) else { return String::new() };
    match (any.media_type.as_str(), any.manifests) {
        ("", Some(_)) => OCI_INDEX.to_owned(),
        ("", None) => OCI_MANIFEST.to_owned(),
        (written, _) => written.to_owned(),
    }
}

/// Parses a JSON document. `description` names it in errors.
pub fn parse_json<T: for<'de> Deserialize<'de>>(description: &str, bytes: &[u8]) -> Result<T, Error> {
    let syntax =
        |error: serde_json::Error| Error::Syntax { what: description.to_owned(), reason: error.to_string() };
    serde_json::from_slice(bytes).map_err(syntax)
}

/// Deserializes `null` as the default value. Go programs write it for empty lists and maps.
pub fn null_is_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::<T>::deserialize(deserializer)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_manifest_formats_are_refused() {
        let first_schema = br#"{"schemaVersion":1,"name":"x","fsLayers":[]}"#;
        assert!(matches!(
            Document::parse("x", first_schema),
            Err(Error::UnsupportedFormat { schema: 1, .. })
        ));
        assert!(matches!(Document::parse("x", b"{"), Err(Error::Syntax { .. })));
        assert!(matches!(
            Document::parse("x", br#"{"schemaVersion":2}"#),
            Err(Error::UnsupportedFormat { .. })
        ));
    }
}
