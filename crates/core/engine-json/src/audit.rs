//! The audit log.

use serde::{Deserialize, Serialize};

use crate::Time;

/// A change, or an access to a container, that a client has requested.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AuditRecord {
    pub time: Time,
    /// The user of the client's process; empty for a client on another host.
    pub user: String,
    /// The process or the address of the client.
    pub source: String,
    /// The kind of object and the operation, such as `service update`.
    pub action: String,
    /// The name or id of the object, as the client wrote it; the id of a new object.
    pub object: String,
    /// The name of an object of the cluster, if `object` is its id.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The changed settings, the role of a new user, or the program of `exec`. Credentials are masked.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub details: String,
    /// The node that has the record, in a list of all managers' records.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node: String,
    /// The HTTP status; 0 if the daemon ended before its response.
    pub status: u16,
    /// The error, if there was one.
    pub error: String,
    /// The index of the cluster's log after a change of the cluster.
    pub log_index: Option<u64>,
}

impl AuditRecord {
    /// The header of a response for which all managers were asked.
    pub const MERGED_HEADER: &str = "drover-all-managers";
}
