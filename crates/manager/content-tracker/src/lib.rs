//! The leader's index of image content: which node has which manifests, configurations, layers and registry blobs.
//!
//! * [`ContentTracker`] serves the sessions of nodes.
//! * `tracker` decides from which node content is read, so that each blob is downloaded from its registry only once.
//! * `format4` has the tags and copies of clusters that do not have them in the log yet.
//!
//! The index is only in memory: nodes report their content again to a new leader. Nodes transfer the content among
//! themselves, and verify it by its digest.

mod format4;
mod holders;
mod relay;
mod service;
mod tracker;

pub use service::ContentTracker;
