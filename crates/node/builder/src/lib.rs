//! Builds images from Dockerfiles, in containers of this host.
//!
//! [`Builder::build`] takes a build context and reports its progress as [`Output`]. Each instruction that can change
//! files runs in a container with the default isolation, whose writable layer becomes a layer of the image.
//!
//! Layers are cached by a digest over everything that a step depends on: the files below it, the command with its
//! environment, and the content of copied files, but not their times. Equal inputs produce equal images: files that a
//! step modifies get the time of the newest input at most, and the image has that time too.
//!
//! The syntax of Dockerfiles is that of the crate `dockerfile`. BuildKit's protocol is not implemented.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod build;
mod cache_directory;
mod cache_key;
mod container;
mod context;
mod copy;
mod download;
mod error;
mod limits;
mod mount;
mod owner;
mod plan;
mod remote_context;
mod request;
mod run;
mod sources;
mod stage;
mod tar_header;

pub use ::image::{Auth, Platform, Reference};
pub use build::Builder;
pub use error::Error;
use error::message;
pub use request::{BuildRequest, Output};
