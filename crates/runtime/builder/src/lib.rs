//! Builds images from Dockerfiles, in containers of this host.
//!
//! [`Builder::solve`] plans the stages, fetches the files that they read from the client's [`Session`], executes them
//! concurrently, and reports each step as an [`Event`]. Its [`BuildResult`] is exported as an image or as files.
//! Each instruction that can change files
//! runs in a container with the default isolation, whose writable layer becomes a layer of the image.
//!
//! Layers are cached by a digest over everything that a step depends on: the steps and files before it, the command with
//! its environment, and the content of copied files, but not their times. Steps see the real times of files.
//!
//! The syntax of Dockerfiles is that of the crate `dockerfile`. Repositories are fetched by the host's `git`.

mod base_image;
mod build;
mod build_args;
mod cache_directory;
mod cache_key;
mod container;
mod context;
mod copy;
mod copy_instruction;
mod download;
mod error;
mod execution;
mod export;
mod file_filter;
mod files;
mod git;
pub mod git_checkout;
mod limits;
mod mount;
mod mount_history;
mod mount_options;
mod mount_setup;
mod owner;
mod plan;
mod progress;
mod remote_context;
mod request;
mod restriction;
mod run;
mod run_instruction;
mod session;
mod sources;
mod ssh_agent;
mod stage;
mod step_cache;
mod tar_header;
mod transfer;

pub use ::image::{Auth, NameFilter, Platform, Reference};
pub use build::Builder;
pub use cache_directory::CacheMountUsage;
pub use context::TextError;
pub use error::Error;

pub use export::{BuildResult, ExportTimes};
pub use files::ResultFiles;
pub use model::BuildAccess;
pub use progress::{ClassicEvent, Event, Outcome, StepId};
pub use request::{BuildRequest, ContextSource, NamedContext, NoCache, Protocol};
pub use restriction::{Refusal, Restriction};
pub use session::{ClientDirectory, FileFilter, Session, SessionError};
pub use stage::CACHE_KEY_PREFIX;
