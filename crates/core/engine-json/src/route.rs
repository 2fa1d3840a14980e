//! Routes of services, an extension to Docker's API.

use serde::{Deserialize, Serialize};

use crate::Time;

/// A route in a list.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RouteSummary {
    #[serde(rename = "URL")]
    pub url: String,
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    pub service_name: String,
    pub target_port: u16,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_expires_at: Option<Time>,
    /// What keeps the route from working, or makes it unsafe.
    pub problems: Vec<String>,
}
