//! The leader's index of image content: which node has which manifests, configurations, layers and registry blobs.
//!
//! * [`ContentTracker`] serves the sessions of nodes.
//! * `tracker` decides from which node content is read, so that each blob is downloaded from its registry only once.
//! * `conversion` writes the tags of nodes into the log of a cluster that does not have them yet.
//!
//! The index is only in memory: nodes report their content again to a new leader. Nodes transfer the content among
//! themselves, and verify it by its digest.

mod conversion;
mod disconnected;
mod holders;
mod relay;
mod service;
mod tracker;

pub use service::ContentTracker;
