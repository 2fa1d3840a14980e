//! Local volumes: directories that outlive the containers that mount them.
//!
//! [`Volumes`] creates, lists and removes volumes. Each [`Volume`] is a directory with its contents in `NAME/_data`
//! and its metadata in `NAME/volume.json`. Volumes with mount options, such as NFS, are reference-counted: they are
//! mounted by the first [`Volumes::acquire`] and unmounted by the last [`Volumes::release`]. Contents are populated,
//! exported and imported through the crate `archive`.
//!
//! A named volume has a random [`VolumeId`], which tells it from other copies of its name. [`Volumes::inventory`]
//! publishes the volumes for the cluster.
//!
//! Creation, import and removal are atomic, even if the daemon crashes. All methods block.
//!
//! This crate knows nothing of containers: a user of a volume is any string, and callers must prevent the removal of
//! volumes that stopped containers still need.

mod adoption;
mod anonymous;
mod content;
mod database_files;
mod delivery;
mod disk;
mod encryption;
mod error;
mod fingerprint;
mod first_owner;
pub mod host_directory;
mod host_path;
mod identity;
mod image_files;
mod import;
mod inactive_copy;
mod inventory;
mod io_priority;
mod late_mounts;
mod name;
mod network_storage;
mod options;
mod pending;
mod postgres_files;
mod private_files;
mod project;
mod provisional;
mod reading;
mod relocation;
mod rename;
mod retention;
mod slot;
mod staging_copy;
pub mod standby;
mod tombstones;
mod transfer;
mod usage;
mod volume;
mod volumes;

pub use anonymous::{Owner, Retention, TaskRecord};
pub use database_files::{is_directory_unchanged, is_sqlite_unchanged, sqlite_files};
pub use delivery::manifest::{ATTACHED_MANIFEST, AttachedManifest};
pub use delivery::{Delivery, ImageDelivery, OnConflict};
pub use disk::{StagingDir, find_mount};
pub use error::Error;
pub use host_path::PendingHostPath;
pub use image_files::has_same_files;
pub use import::{ImportMode, ImportOptions, Imported, InPlaceReason};
pub use io_priority::LowIoPriority;
pub use model::{CopyAction, VolumeId, VolumeInventory};
pub use name::check as check_name;
pub use network_storage::is_on_network_storage;
pub use pending::PendingVolume;
pub use postgres_files::postgres_files;
pub use reading::Reading;
pub use relocation::CopyProgress;
pub use slot::slot_directory;
pub use staging_copy::{StagingCopy, check_space};
pub use transfer::TransferPass;
pub use volume::{ANONYMOUS_LABEL, CreateOptions, DRIVER, RemovalCondition, Unreadable, Volume, VolumeState};
pub use volumes::Volumes;
