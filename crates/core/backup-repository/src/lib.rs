//! Backup repositories in the format of restic, on S3 or in a directory.
//!
//! A [`Target`] has a marker file and several repositories. The passphrase opens all of them; a [`Repository`] has the
//! master key of one. [`Client`] runs each operation in a child process, which calls [`child_main`]: `rustic_core` has
//! threads that cannot be cancelled, and its memory grows with the repository.
//!
//! The crate does not decide what is saved or kept, and does not make a changing directory consistent.

mod child;
mod client;
mod error;
mod protocol;
mod snapshot;
mod storage;
mod target;

pub use child::main as child_main;
pub use client::{Client, OnProgress};
pub use error::{Error, ErrorKind};
pub use snapshot::{Inspection, Progress, SaveOptions, Snapshot, SnapshotListing, Subset};
pub use target::{Access, Bucket, Location, Repository, Secret, Target};

/// The argument with which the program of a [`Client`] must call [`child_main`].
pub const SUBCOMMAND: &str = "backup-repository";
/// The repository that every target has.
pub const CLUSTER_REPOSITORY: &str = "cluster";
