//! The local image store: pulls, pushes, loads, saves and removes container images, and keeps their layers unpacked.
//!
//! An [`ImageStore`] manages the images in one root directory. An [`Image`] has the defaults for its containers, and
//! the layer directories that overlayfs merges into their root file system.
//!
//! Content is read from other nodes of the cluster ([`Peers`]) before it is downloaded from a registry.
//!
//! Each layer is unpacked only once, verified against its digests during the transfer, and shared by all images that
//! contain it. The crate does not mount or run anything, and is independent of containers and the cluster.

mod backup;
mod build_cache;
mod byte_stream;
mod cluster_tags;
mod commit;
mod config;
mod container_pins;
mod descriptor;
mod disk;
mod distribution;
mod embedded;
mod error;
mod eviction;
mod file_download;
mod image;
mod image_archive;
mod image_gc;
mod image_source;
mod import;
mod index;
mod inventory;
mod layer_blob;
mod layers;
mod load;
mod parent_directories;
mod parent_image;
mod peers;
mod progress;
mod project_archive;
mod pull;
mod push;
mod remove;
mod repo_digests;
mod save;
mod service_images;
mod shared_libraries;
mod store;
mod tag_publication;
mod tag_times;
mod tar_split;
mod timestamp;
mod unpack;
mod usage;

pub use backup::{BlobReader, ImageBlobs};
pub use build_cache::{BuildCacheUsage, CachedStep};
pub use byte_stream::{ByteStream, Content};
pub use commit::{LayerTransfer, PinnedLayer, StagedImage};
pub use config::Config;
pub use distribution::DistributionInfo;
pub use error::{Error, ErrorKind};
pub use eviction::EvictionClass;
pub use image::Image;
pub use image_gc::{BuildDirectory, BuildFiles, EvictionPlan, ImageNeeds, Watermark};
pub use import::ImportOptions;
pub use inventory::{Inventory, TaggedImage};
pub use load::{LoadedImage, NameFilter};
pub use model::ProjectArchive;
pub use peers::{ContentRequest, ContentSource, Fallback, NoLeader, NoPeers, NoRequest, Peers};
pub use progress::{Progress, ProgressDetail, ProgressReporter, PushResult};
pub use registry_client::Config as RegistryConfig;
pub use registry_client::LocalRegistry;
pub use registry_client::image_config::{Healthcheck, HistoryEntry, ImageConfig};
pub use registry_client::manifest::Descriptor;
pub use registry_client::{
    Auth, ConfigBuilder, Digest, Digester, EMBEDDED_REPOSITORY, FileDownload, FileDownloadError,
    ImageContent, InsecureRegistry, Login, Mirror, Platform, Reference, join_path, shell_command,
};
pub use remove::{Force, ImageUse, LabelFilter, PruneFilter, PruneResult, PruneScope, Removed};
pub use store::ImageStore;
pub use unpack::{Limits, decompress};
pub use usage::{ImageUsage, Usage};

/// The errors that [`Error`] wraps.
pub mod errors {
    pub use crate::disk::Error as DiskError;
    pub use crate::image_archive::Error as ArchiveError;
    pub use crate::index::Error as IndexError;
    pub use crate::unpack::Error as UnpackError;
    pub use registry_client::Error as RegistryError;
    pub use registry_client::errors::*;
    pub use registry_client::manifest::Error as DocumentError;
}
