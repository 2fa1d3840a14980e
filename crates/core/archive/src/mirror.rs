//! Copies of a tree that is being written to, which are brought up to date in passes.
//!
//! A [`Tracker`] finds the files that may have changed since its last pass, and gives them to a [`Destination`]: a
//! [`LocalCopy`], or the stream of a [`Sender`]. After a pass without writers, the copy equals the tree.

mod blocks;
mod local_copy;
mod stream;
mod tracker;

pub use local_copy::LocalCopy;
pub use stream::{Receiver, Sender};
pub use tracker::{
    Content, Destination, Exclusion, Pass, Summary, Tracker, Writers, settled_fingerprint, survey,
};

/// Is called for each file with 0, and for each block with its length. An error ends the pass as [`crate::Error::Write`].
pub type Progress<'a> = &'a dyn Fn(u64) -> std::io::Result<()>;
