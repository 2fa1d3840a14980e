//! The fields of the responses of dockerd that an import reads.

use engine_json::Labels;
use serde::Deserialize;
use serde_json::Value;

/// The response of `GET /info`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct System {
    pub swarm: Membership,
}

/// The membership in a swarm.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Membership {
    #[serde(rename = "NodeID")]
    pub node_id: String,
}

/// An item of `GET /containers/json`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct ContainerSummary {
    pub names: Vec<String>,
    pub labels: Labels,
    #[serde(rename = "ImageID")]
    pub image_id: String,
    pub state: String,
    pub mounts: Vec<Mount>,
}

/// A mount of a container. Only volumes have a name.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Mount {
    pub name: Option<String>,
}

/// An item of `GET /images/json`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct ImageSummary {
    pub id: String,
    pub created: i64,
    pub repo_tags: Vec<String>,
    pub repo_digests: Vec<String>,
    /// Only with containerd's image store.
    pub manifests: Vec<ManifestSummary>,
}

/// A manifest of an image.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ManifestSummary {
    #[serde(rename = "ID")]
    pub id: String,
}

/// The response of `GET /containers/{name}/json`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct DockerContainer {
    pub image_manifest_descriptor: Option<Descriptor>,
}

/// A reference to a manifest.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Descriptor {
    pub digest: String,
}

/// The response of `GET /images/{name}/json`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct DockerImage {
    pub id: String,
    pub created: String,
    pub repo_tags: Vec<String>,
    pub repo_digests: Vec<String>,
}

/// The parts of that response that determine what a container runs. They are compared as a whole.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct ImageContent {
    pub architecture: String,
    pub config: Value,
    #[serde(rename = "RootFS")]
    pub root_fs: Value,
}

/// The response of `GET /volumes`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct VolumeList {
    pub volumes: Vec<DockerVolume>,
}

/// The response of `GET /volumes/{name}`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct DockerVolume {
    pub name: String,
    pub driver: String,
    pub mountpoint: String,
    pub labels: Labels,
    pub options: Labels,
}

/// The body of an error response.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Failure {
    #[serde(rename = "message")]
    pub message: String,
}
