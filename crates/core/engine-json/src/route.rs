//! Routes of services, an extension to Docker's API.

use serde::{Deserialize, Serialize};

use crate::Time;

/// A route in a list.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RouteSummary {
    #[serde(rename = "URL")]
    pub url: String,
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    pub service_name: String,
    pub target_port: u16,
    pub weight: Option<u16>,
    pub certificate_expires_at: Option<Time>,
    /// What keeps the route from working, or makes it unsafe.
    pub problems: Vec<String>,
    /// Set if no replica has opened the target port yet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub port_closed: bool,
}

/// A route or a published port of a service, with the restrictions that are in effect.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct EntryPoint {
    /// A URL, or `PORT/PROTOCOL`.
    pub address: String,
    /// `route`, `ingress`, `host` or `host network`.
    pub kind: String,
    pub target_port: u16,
    /// The path that replicas get for that of the URL; empty for a port.
    pub target_path: String,
    pub restrictions: Vec<String>,
    pub bound_sets: Vec<String>,
    /// The other services with the same URL.
    pub shared_with: Vec<String>,
}

/// The response to a change of the settings of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SettingsUpdated {
    /// The routes that a change of option sets opens or closes.
    pub warnings: Vec<String>,
}
