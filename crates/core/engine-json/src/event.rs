//! Events of this host and of the cluster.

use serde::{Deserialize, Serialize};

use crate::Labels;
use crate::omitempty::empty;

/// An event.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Event {
    /// The legacy field of the action, for containers and images.
    pub status: String,
    /// The legacy field of the id, for containers and images.
    pub id: String,
    /// The image, for containers.
    pub from: String,
    /// The kind of object, such as `service`.
    #[serde(rename = "Type")]
    #[serde_with(skip_apply)]
    pub kind: String,
    /// The action, such as `create`.
    #[serde(rename = "Action")]
    #[serde_with(skip_apply)]
    pub action: String,
    #[serde(rename = "Actor")]
    #[serde_with(skip_apply)]
    pub actor: Actor,
    /// `swarm` or `local`.
    pub scope: String,
    /// Seconds since 1970.
    pub time: i64,
    /// Nanoseconds since 1970.
    #[serde(rename = "timeNano")]
    pub time_nano: i64,
}

/// The object of an event.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Actor {
    #[serde(rename = "ID")]
    pub id: String,
    /// Further properties of the object, such as its name.
    pub attributes: Labels,
}
