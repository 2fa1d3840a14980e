//! Events of this host and of the cluster.

use serde::{Deserialize, Serialize};

use crate::Labels;
use crate::omitempty::empty;

/// An event.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Event {
    /// The legacy field of the action, for containers and images.
    #[serde(skip_serializing_if = "empty")]
    pub status: String,
    /// The legacy field of the id, for containers and images.
    #[serde(skip_serializing_if = "empty")]
    pub id: String,
    /// The image, for containers.
    #[serde(skip_serializing_if = "empty")]
    pub from: String,
    /// The kind of object, such as `service`.
    #[serde(rename = "Type")]
    pub kind: String,
    /// The action, such as `create`.
    #[serde(rename = "Action")]
    pub action: String,
    #[serde(rename = "Actor")]
    pub actor: Actor,
    /// `swarm` or `local`.
    #[serde(skip_serializing_if = "empty")]
    pub scope: String,
    /// Seconds since 1970.
    #[serde(skip_serializing_if = "empty")]
    pub time: i64,
    /// Nanoseconds since 1970.
    #[serde(rename = "timeNano", skip_serializing_if = "empty")]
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
