//! Both ends of `DiffCopy`, the protocol by which BuildKit transfers directories.
//!
//! The sender lists all entries, and the receiver requests the contents that it needs.
//!
//! * [`send`] offers a directory, [`send_files`] files in memory.
//! * [`mirror`] updates a kept copy, and requests only what has changed. [`merge`] writes into a directory of a user.
//!   [`read_files`] returns a few small files.
//!
//! Neither end trusts the other, and neither leaves its directory. Owners are not transferred. The crate makes no gRPC
//! calls: a [`Connection`] is any pair of packet streams. A transfer is canceled by dropping its future.

mod connection;
mod destination;
mod entry;
mod error;
mod index;
mod listing;
mod receive;
mod selection;
mod send;
mod source;

pub use connection::Connection;
pub use error::Error;
pub use listing::Limits;
pub use receive::{Mirrored, merge, mirror, read_files};
pub use send::{SendOptions, send, send_files};

/// The size of the parts in which this crate sends a content.
const CHUNK_BYTES: usize = 128 << 10;
/// Limit for symbolic links in a path, as in the kernel.
const SYMLINKS_MAX: usize = 40;
/// Limit for nested directories, as in archives.
const DEPTH_MAX: usize = 256;
