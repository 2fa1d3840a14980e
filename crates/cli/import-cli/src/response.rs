//! The responses that the commands only read. Objects that they send back have the views of `swarm_import::view`.

use anyhow::Result;
use client::{EngineClient, Route};
use engine_json::Labels;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use swarm_import::task::Version;

/// Any object of a cluster.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Versioned {
    #[serde(rename = "ID")]
    pub id: String,
    pub version: Version,
    pub spec: Annotations,
}

/// The part that all specs have.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Annotations {
    pub labels: Labels,
}

/// The response of `GET /info`.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct System {
    pub name: String,
    pub swarm: Membership,
}

/// The membership in a swarm.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Membership {
    #[serde(rename = "NodeID")]
    pub node_id: String,
}

/// An item of `GET /nodes`.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ClusterNode {
    #[serde(rename = "ID")]
    pub id: String,
    pub spec: NodeSpec,
    pub description: Description,
    pub status: NodeStatus,
}

/// The settings of a node.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeSpec {
    pub role: String,
    pub availability: String,
    pub labels: Labels,
}

/// What a node reports about its host.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Description {
    pub hostname: String,
    pub platform: Platform,
    pub engine: Annotations,
}

/// The platform of a node.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Platform {
    #[serde(rename = "OS")]
    pub os: String,
    pub architecture: String,
}

/// The status of a node.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeStatus {
    pub state: String,
}

/// The response of `GET /drover/volumes`.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeCopies {
    pub volumes: Vec<VolumeCopy>,
}

/// A volume on one node of Drover.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeCopy {
    pub name: String,
    #[serde(rename = "NodeID")]
    pub node_id: Option<String>,
    pub node: String,
    pub status: String,
    pub replicas: Vec<String>,
}

/// Requests an object. As in Go, null is the zero value of a field.
pub async fn fetch<T: DeserializeOwned>(engine: &EngineClient, route: Route) -> Result<T> {
    Ok(engine_json::decode(&engine.get_raw(route).await?)?)
}

#[cfg(test)]
pub fn decode<T: DeserializeOwned>(json: serde_json::Value) -> T {
    serde_json::from_value(json).expect("the sample has the fields of its type")
}
