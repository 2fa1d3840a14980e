//! The ID of a container.

use std::borrow::Borrow;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

/// The complete ID of a container, as opposed to the name or prefix by which a user refers to it.
///
/// It dereferences to its text, which is the key of the container's files, cgroup, namespace and volumes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display)]
#[serde(transparent)]
pub struct ContainerId(String);

impl ContainerId {
    /// Takes an ID that was generated or found on disk; [`Engine::id`](crate::Engine::id) resolves the input of users.
    ///
    /// Generated IDs have 64 hexadecimal digits. Others are accepted, so that a damaged container can be removed.
    pub fn new(id: impl Into<String>) -> ContainerId {
        ContainerId(id.into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Deref for ContainerId {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Borrow<str> for ContainerId {
    fn borrow(&self) -> &str {
        &self.0
    }
}
