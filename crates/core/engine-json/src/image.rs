//! Images in the Engine API.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::omitempty::empty;
use crate::{ApiVersion, Healthcheck, Labels, Time};

/// An image in a list.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImageSummary {
    /// Number of containers that use it; -1 if they were not counted.
    pub containers: i64,
    /// The build time in seconds since 1970.
    pub created: i64,
    /// The id, a digest.
    pub id: String,
    /// Labels of its configuration.
    pub labels: Option<Labels>,
    /// The image of this host to which it adds one step, as a commit does.
    pub parent_id: String,
    /// Names with digests.
    pub repo_digests: Vec<String>,
    /// Names with tags.
    pub repo_tags: Vec<String>,
    /// Bytes that it shares with other images; -1 if they were not computed.
    pub shared_size: i64,
    /// Bytes on disk.
    pub size: i64,
    /// The same as `size`, before API 1.44.
    #[serde(skip_serializing_if = "empty")]
    pub virtual_size: Option<i64>,
    /// The index or manifest to which its names refer.
    #[serde(skip_serializing_if = "empty")]
    pub descriptor: Option<Descriptor>,
    /// Only if requested.
    #[serde(skip_serializing_if = "empty")]
    pub manifests: Vec<ImageManifest>,
}

/// The details of an image.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImageInspect {
    /// The id, a digest.
    pub id: String,
    /// Names with tags.
    pub repo_tags: Vec<String>,
    /// Names with digests.
    pub repo_digests: Vec<String>,
    /// The image of this host to which it adds one step, as a commit does.
    pub parent: String,
    /// The comment of its build.
    pub comment: String,
    /// The build time in its configuration.
    #[serde(skip_serializing_if = "empty")]
    pub created: String,
    /// The version of Docker that built it, if recorded.
    pub docker_version: String,
    pub author: String,
    /// The default configuration of its containers.
    pub config: Option<ImageConfig>,
    pub architecture: String,
    #[serde(skip_serializing_if = "empty")]
    pub variant: String,
    pub os: String,
    /// Bytes on disk.
    pub size: i64,
    /// The same as `size`, before API 1.44.
    #[serde(skip_serializing_if = "empty")]
    pub virtual_size: Option<i64>,
    pub graph_driver: GraphDriver,
    #[serde(rename = "RootFS")]
    pub root_fs: RootFs,
    /// Properties that the daemon adds.
    pub metadata: BTreeMap<String, String>,
    /// The index or manifest to which its names refer.
    #[serde(skip_serializing_if = "empty")]
    pub descriptor: Option<Descriptor>,
    /// Only if requested.
    #[serde(skip_serializing_if = "empty")]
    pub manifests: Vec<ImageManifest>,
}

/// The storage driver of an image or container, and its directories.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct GraphDriver {
    /// The directories by their role, such as `LowerDir`.
    pub data: Option<Labels>,
    pub name: String,
}

/// The manifest of an image for one platform.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImageManifest {
    /// The digest of the manifest.
    #[serde(rename = "ID")]
    pub id: String,
    pub descriptor: Descriptor,
    /// Set if this host has all its content.
    pub available: bool,
    pub size: ManifestSize,
    /// Always `image`: attestations are not stored.
    pub kind: String,
    pub image_data: ManifestImage,
}

/// The disk usage of a manifest's content, in bytes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ManifestSize {
    /// The manifest, the configuration and the packed layers, as they are transferred.
    pub content: i64,
    /// What is on disk, where layers are only stored unpacked.
    pub total: i64,
}

/// The image that a manifest describes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ManifestImage {
    pub platform: OciPlatform,
    /// The ids of the containers that use it.
    pub containers: Vec<String>,
    pub size: UnpackedSize,
}

/// The size of an image's layers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UnpackedSize {
    /// Bytes.
    pub unpacked: i64,
}

/// The default configuration of an image's containers.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImageConfig {
    #[serde(skip_serializing_if = "empty")]
    pub user: String,
    /// Ports it listens on.
    #[serde(skip_serializing_if = "empty")]
    pub exposed_ports: BTreeMap<String, crate::EmptyObject>,
    /// `KEY=value` pairs.
    pub env: Vec<String>,
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    #[serde(skip_serializing_if = "empty")]
    pub healthcheck: Option<Healthcheck>,
    /// Mount points of volumes.
    #[serde(skip_serializing_if = "empty")]
    pub volumes: BTreeMap<String, crate::EmptyObject>,
    /// The working directory.
    pub working_dir: String,
    pub labels: Option<Labels>,
    #[serde(skip_serializing_if = "empty")]
    pub stop_signal: String,
    /// The shell of its build.
    #[serde(skip_serializing_if = "empty")]
    pub shell: Vec<String>,
    /// Instructions for builds that start from it.
    #[serde(skip_serializing_if = "empty")]
    pub on_build: Vec<String>,
}

/// The layers of an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RootFs {
    /// Always `layers`.
    #[serde(rename = "Type")]
    pub kind: String,
    /// Digests of the uncompressed layers, lowest first.
    #[serde(skip_serializing_if = "empty")]
    pub layers: Vec<String>,
}

impl Default for RootFs {
    fn default() -> Self {
        Self { kind: "layers".into(), layers: Vec::new() }
    }
}

/// An item of an image removal; exactly one field is set.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DeletedImage {
    /// A removed name.
    pub untagged: String,
    /// A removed image or layer.
    pub deleted: String,
}

/// The result of removing unused images.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImagesPruned {
    pub images_deleted: Vec<DeletedImage>,
    /// Freed bytes.
    pub space_reclaimed: u64,
    /// An extension of Drover: what could not be pruned, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A step in the build history of an image.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImageHistory {
    pub comment: String,
    /// Seconds since 1970.
    pub created: i64,
    /// The command of the step.
    pub created_by: String,
    /// The image, or `<missing>`.
    pub id: String,
    /// Bytes that the step added.
    pub size: i64,
    /// The tags of the image.
    pub tags: Option<Vec<String>>,
}

/// The image that a tag of the cluster means on one architecture.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ClusterTag {
    /// The short form, such as `shop:1`.
    pub name: String,
    /// Such as `amd64`.
    pub architecture: String,
    /// The id of the image.
    pub image: String,
    /// The name of the node that has set the tag, or its id if it was removed.
    pub node: String,
    pub tagged_at: Time,
    /// The names of the nodes that have the image, among those that answer.
    pub holders: Vec<String>,
}

/// The digest and the platforms of an image in a registry.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Distribution {
    /// The manifest to which the name refers.
    pub descriptor: Descriptor,
    pub platforms: Vec<OciPlatform>,
    /// Set if the dockerd of the host has a newer image of the tag.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// A descriptor of content in a registry, as in OCI.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Descriptor {
    pub media_type: String,
    pub digest: String,
    /// Bytes.
    pub size: i64,
    /// The platform of a manifest.
    #[serde(skip_serializing_if = "empty")]
    pub platform: Option<OciPlatform>,
}

/// A platform as in OCI: `linux`, `amd64`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OciPlatform {
    pub architecture: String,
    pub os: String,
    #[serde(skip_serializing_if = "empty")]
    pub variant: String,
}

impl ImageSummary {
    /// Returns the build time.
    pub fn created_at(&self) -> Time {
        model::Timestamp(self.created.saturating_mul(1_000_000_000)).into()
    }

    /// Adds what clients of an earlier API version expect, and removes what it does not have.
    pub fn adapt_to(&mut self, version: ApiVersion) {
        if version < ApiVersion::new(1, 43) && self.repo_tags.is_empty() && self.repo_digests.is_empty() {
            self.repo_tags.push("<none>:<none>".to_owned());
            self.repo_digests.push("<none>@<none>".to_owned());
        }
        self.virtual_size = (version < ApiVersion::new(1, 44)).then_some(self.size);
        self.descriptor.take_if(|_| version < ApiVersion::new(1, 48));
    }
}

impl ImageInspect {
    /// Adds what clients of an earlier API version expect, and removes what it does not have.
    pub fn adapt_to(&mut self, version: ApiVersion) {
        self.virtual_size = (version < ApiVersion::new(1, 44)).then_some(self.size);
        self.descriptor.take_if(|_| version < ApiVersion::new(1, 48));
    }
}

impl GraphDriver {
    /// Describes an overlayfs with these lower directories, topmost first.
    pub fn overlay(layers: &[PathBuf]) -> Self {
        let lower: Vec<_> = layers.iter().map(|layer| layer.display().to_string()).collect();
        Self { data: Some([("LowerDir".to_owned(), lower.join(":"))].into()), name: "overlay2".to_owned() }
    }
}
