//! The HTTP responses that the proxy of a node has received from each version of a service.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What a node is asked to report and to probe.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ResponseQuery {
    /// By the ids of services.
    pub services: BTreeMap<String, ServiceResponseQuery>,
}

/// The part of a [`ResponseQuery`] for one service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceResponseQuery {
    /// Versions of the task template.
    pub versions: Vec<u32>,
    /// The paths that are requested once from each of these versions. Later reports have the results.
    pub probes: Vec<String>,
}

/// The responses on one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ResponseReport {
    /// By the ids of services. Versions and services without responses are absent.
    pub services: BTreeMap<String, Vec<VersionResponses>>,
}

/// The responses of one version of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VersionResponses {
    pub version: u32,
    /// The attempts that have reached a replica, without probes.
    pub requests: u64,
    /// Of these, the ones with an error response, a timeout or a broken connection.
    pub errors: u64,
    /// The requests since the last success that have no result.
    pub open_requests: u32,
    /// The first and the latest samples of these attempts, oldest first.
    pub samples: Vec<ResponseSample>,
    /// The first and the latest probes, oldest first.
    pub probes: Vec<ResponseSample>,
}

/// The result of one attempt or probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ResponseSample {
    pub age_ms: u32,
    /// A hash of the client's address, the method and the path; the same on all nodes.
    pub source: u32,
    pub is_error: bool,
}
