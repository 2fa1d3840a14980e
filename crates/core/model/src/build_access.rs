//! The effects of builds that need authorization.

use crate::Ulimit;

/// An effect of a build outside of its containers.
#[derive(Debug, Clone, Copy)]
pub enum BuildAccess<'a> {
    /// Connects a step to a network; empty for the default.
    Network(&'a str),
    /// Runs steps outside of the cgroup of builds.
    CgroupParent,
    Ulimit(&'a Ulimit),
    /// Makes the daemon fetch a URL or a repository.
    Download,
    /// Assigns this name to an image.
    Tag(&'a str),
    /// Lists or prunes the caches of all builds.
    ManageCache,
}
