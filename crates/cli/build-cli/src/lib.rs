//! The client of builds: the command `build` ([`Arguments`], [`run`]), and the builds of a stack ([`build_stack`]).
//! [`image`] has the other commands on images.
//!
//! A build is a `POST /build` with the classic output, which scripts read. Beside it runs a session of BuildKit's
//! protocol, on which the daemon asks for changed files, secrets, SSH agents and credentials, and delivers exported
//! files. A daemon without sessions gets the context as an archive.
//!
//! It executes no Dockerfile, and offers the daemon no files but those that the user has named.

mod archive;
mod build;
mod command;
mod context;
mod display;
pub mod image;
mod image_names;
mod lfs;
mod output;
mod placement;
mod request;
mod session;
mod sources;
mod stack;
mod values;

pub use command::{Arguments, run};
pub use lfs::{is_lfs_pointer, lfs_pointers};
pub use placement::Placement;
pub use sources::digest_of_sources;
pub use stack::{BuildLog, BuiltImage, TagMode, build_stack, inspect_images};
