//! Local volumes: directories that outlive the containers that mount them.
//!
//! [`Volumes`] creates, lists and removes volumes. Each [`Volume`] is a directory with its contents in `NAME/_data`
//! and its metadata in `NAME/volume.json`. Volumes with mount options, such as NFS, are reference-counted: they are
//! mounted by the first [`Volumes::acquire`] and unmounted by the last [`Volumes::release`]. Contents are populated,
//! exported and imported through the crate `archive`.
//!
//! Creation and removal are atomic, even if the daemon crashes. All methods block.
//!
//! This crate knows nothing of containers: a user of a volume is any string, and callers must prevent the removal of
//! volumes that stopped containers still need.

mod content;
mod disk;
mod error;
mod name;
mod options;
mod volume;
mod volumes;

pub use content::ImportMode;
pub use error::Error;
pub use model::VolumeInventory;
pub use volume::{ANONYMOUS_LABEL, CreateOptions, DRIVER, Unreadable, Volume};
pub use volumes::Volumes;
