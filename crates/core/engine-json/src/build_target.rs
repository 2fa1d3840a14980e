//! The node and the restrictions of builds, an extension to Docker's API.

use serde::{Deserialize, Serialize};

/// The response of `GET /drover/builder`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BuildTarget {
    /// The id of the node that builds; empty for the host that has answered.
    #[serde(rename = "NodeID")]
    pub node_id: String,
    pub node_name: String,
    /// Whether the restrictions of the role `deploy` apply.
    pub restricted: bool,
}

impl BuildTarget {
    /// The request header with the stack of a build.
    pub const STACK_HEADER: &'static str = "x-drover-stack";
    /// The request header with the name or id of the node that builds.
    pub const NODE_HEADER: &'static str = "x-drover-build-node";
}
