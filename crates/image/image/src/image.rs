//! Images as the store returns them.

use std::path::PathBuf;
use std::time::SystemTime;

use registry_client::image_config::{HistoryEntry, ImageConfig};
use registry_client::{Digest, Platform};

/// An image in the local store, with its unpacked layers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    /// The digest of the image configuration.
    pub id: Digest,
    /// References with a tag, in short form: `nginx:latest`.
    pub repo_tags: Vec<String>,
    /// References with a manifest digest: `nginx@sha256:…`.
    pub repo_digests: Vec<String>,
    /// Time of the build in RFC 3339; empty if the image has none.
    pub created: String,
    pub author: String,
    pub comment: String,
    /// The version of Docker that built the image, if recorded.
    pub docker_version: String,
    /// The required version of the operating system; empty for Linux.
    pub os_version: String,
    pub platform: Platform,
    /// The size of the files in all layers.
    pub size_bytes: u64,
    pub config: ImageConfig,
    /// Digests of the uncompressed layers, from the lowest to the topmost.
    pub diff_ids: Vec<Digest>,
    /// The size of the files in each layer, from the lowest to the topmost.
    pub layer_sizes_bytes: Vec<u64>,
    /// The last time a tag or digest was assigned on this host.
    pub tagged_at: Option<SystemTime>,
    /// The last time a new container or a build used the image, or the time at which it was added to the store.
    pub used_at: Option<SystemTime>,
    /// The directories of the unpacked layers, from the topmost to the lowest, for overlayfs's `lowerdir`. They are
    /// unique, and there is at least one. One of them may only have the metadata of directories.
    pub layers: Vec<PathBuf>,
    /// Ordered from the lowest layer to the topmost.
    pub history: Vec<HistoryEntry>,
}
