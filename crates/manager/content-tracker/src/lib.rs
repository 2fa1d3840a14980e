//! The leader's index of image content: which node has which manifests, configurations, layers and registry blobs.
//!
//! * [`ContentTracker`] serves the sessions of nodes.
//! * `tracker` decides from which node content is read, so that each blob is downloaded from its registry only once.
//! * `tag_conversion` writes the tags that nodes report into the log of a cluster that was migrated from format 4.
//!
//! The index is only in memory: nodes report their content again to a new leader. Nodes transfer the content among
//! themselves, and verify it by its digest.

mod holders;
mod relay;
mod service;
mod tag_conversion;
mod tracker;

pub use service::ContentTracker;
