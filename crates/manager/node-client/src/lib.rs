//! The way in which a manager calls a node: a request to its Engine API, over a connection that its agent opens.
//!
//! * [`NodeClient`] has a method for each call, with one file per subject. Routes and controllers use it.
//! * [`VolumeClient`] has the calls with which `control` moves, restores and binds volumes.
//!
//! It authorizes nothing. A node trusts its managers, so a route checks its user before it calls a node.

mod archived_log;
pub mod backup;
mod client;
mod connector;
mod container;
mod dockerd;
mod error;
mod host_paths;
mod image;
mod lines;
mod load;
mod log_excerpt;
mod network;
mod problem;
mod project_delivery;
mod responses;
mod standby;
mod swarm;
mod takeover;
mod usage;
mod volume;
mod volume_move;
mod volume_transfer;

pub use archived_log::ArchivedLines;
pub use client::NodeClient;
pub use error::Error;
pub use host_paths::HostPathCache;
pub use load::LoadStream;
pub use usage::USAGE_TIMEOUT;
pub use volume::{Archive, INCONSISTENCY_HEADER};
pub use volume_move::{VolumeClient, operation_kind};
pub use volume_transfer::VolumeTransfer;
