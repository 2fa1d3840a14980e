//! Packing, unpacking and copying of file trees as tar, confined to a root directory.
//!
//! All operations start at a [`Root`]: [`Root::stat`] describes a path, [`Root::pack`] writes a tree as tar,
//! [`Root::unpack`] extracts an archive, and [`Root::copy`] copies a tree to another root without an archive. Trees and
//! archives may be hostile, and trees may change during the operation. [`TarReader`] reads an archive entry by entry,
//! for callers that extract it themselves.
//!
//! Paths are resolved by [`platform`], on Linux with `openat2(2)`: symbolic links cannot lead out of the root. Tree walks
//! do not follow links at all. `/proc` is not needed, so that this also works on a thread inside a container's mount
//! namespace.
//!
//! The crate never follows magic links, never opens devices or named pipes, and does not handle compression. All
//! functions block.

mod copy;
mod entry;
mod error;
mod extract;
mod layer;
#[cfg(target_os = "linux")]
pub mod mirror;
mod pack;
#[cfg(target_os = "linux")]
pub mod path_resolution;
pub mod platform;
mod reader;
mod root;
#[cfg(target_os = "linux")]
mod staging;
mod stat;
mod unpack;
mod walk;
mod writer;
mod xattrs;

pub use copy::CopyOptions;
pub use entry::{Entry, EntryKind};
pub use error::Error;
pub use layer::LayerSink;
pub use pack::{MountPolicy, PackOptions, TopEntry};
pub use reader::{NoObserver, Observer, TarReader, TrailingData};
pub use root::Root;
pub use stat::Stat;
pub use unpack::{Owner, Replace, TopMetadata, UnpackOptions};
