//! A client for image registries, as specified by the OCI distribution specification, and the documents they serve.
//!
//! A [`Reference`] is the name of an image, a [`Digest`] identifies content, and a [`Repository`] downloads and uploads
//! manifests and blobs. Downloads are verified against their digest while they are streamed. Interrupted transfers are
//! resumed, and stalled ones are aborted after a timeout. A [`PullSource`] tries mirrors before the registry, and a
//! [`ManifestSearch`] finds the image for a platform in an index.
//!
//! [`manifest`] and [`image_config`] read documents leniently; [`oci`] and [`ImageContent`] write them with `oci-spec`.
//!
//! A [`FileDownload`] reads a file from any other HTTP server, for builds.
//!
//! The crate stores nothing on disk, and does not unpack layers.

mod anonymous_fallback;
mod auth;
mod certificates;
mod challenge;
mod config;
mod config_builder;
mod connection;
mod download;
mod error;
mod file_download;
pub mod image_config;
mod image_content;
mod insecure_registry;
mod local_registry;
mod login;
pub mod manifest;
mod manifest_search;
mod mirror;
pub mod oci;
mod platform;
mod pull_source;
mod rate_limit;
mod repository;
mod request_error;
mod retry;
mod stall_detector;
mod tag_list;
mod token;
mod upload;

pub use auth::Auth;
pub use config::Config;
pub use config_builder::{ConfigBuilder, join_path, shell_command};
pub use download::Download;
pub use error::{Access, Error};
pub use file_download::{FileDownload, FileDownloadError};
pub use image_content::ImageContent;
pub use image_reference::{Digest, Digester, Reference, RegistryLocation};
pub use insecure_registry::InsecureRegistry;
pub use local_registry::LocalRegistry;
pub use login::{Login, login};
pub use manifest_search::ManifestSearch;
pub use mirror::Mirror;
pub use platform::Platform;
pub use pull_source::{EMBEDDED_REPOSITORY, PullSource};
pub use rate_limit::RateLimits;
pub use repository::Repository;
pub use upload::{Blob, BlobSource};

/// The errors of parsing references, platforms and change instructions.
pub mod errors {
    pub use crate::config_builder::Error as ChangeError;
    pub use crate::platform::ParseError as PlatformParseError;
    pub use image_reference::ReferenceError;
}
