//! The sources of bind mounts that nodes have; an extension to Docker's API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Placement;

/// The absolute paths that a service with this placement would mount.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct HostPathQuery {
    pub placement: Option<Placement>,
    pub paths: Vec<String>,
}

/// The body of `POST /drover/host-paths/node`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodePathsRequest {
    pub paths: Vec<String>,
}

/// The paths of a query on one node.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct NodePaths {
    /// The name of the node.
    pub node: String,
    pub node_id: String,
    /// Set if the node is ready and active.
    pub available: bool,
    pub paths: BTreeMap<String, PathStatus>,
}

/// What a node has at a path, after following symbolic links.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PathStatus {
    pub kind: PathKind,
    pub storage: PathStorage,
    /// Set for a file that is not empty, and for a directory with anything but directories in it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_content: bool,
    /// Set if that content is more than the files that a Git checkout tracks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_data: bool,
    /// The same only for the same file or directory of the same computer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
}

/// The type of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PathKind {
    /// The node is down, or has not answered.
    #[default]
    Unknown,
    Missing,
    File,
    Directory,
    /// A socket, a pipe or a device.
    Other,
}

/// The kind of file system that a path is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PathStorage {
    #[default]
    Unknown,
    Local,
    /// One that other nodes may mount too.
    Network,
}
