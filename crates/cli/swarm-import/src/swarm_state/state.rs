//! The objects of a swarm.

use std::fmt;

use serde_json::Value;

use crate::view::View;

/// The cluster state. Each list of objects is sorted by id.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    pub nodes: Vec<Object>,
    pub services: Vec<Object>,
    /// The tasks. Their specs have only the image, mounts and networks.
    pub tasks: Vec<Object>,
    /// The networks with their assigned subnets, including the predefined `host` and `bridge`.
    pub networks: Vec<Object>,
    /// The settings of the swarm, without keys and tokens.
    pub clusters: Vec<Object>,
    /// The secrets, with their content in `Spec.Data`.
    pub secrets: Vec<Object>,
    pub configs: Vec<Object>,
    /// The cluster volumes (CSI). Local volumes are not part of the cluster state.
    pub volumes: Vec<Object>,
    /// The applied changes beyond the recorded commit index, except those of tasks: `create secret password`.
    /// That index is written late, so these are usually committed.
    pub unconfirmed: Vec<String>,
}

/// A node, service or other object.
#[derive(Clone, Default, PartialEq)]
pub struct Object {
    pub id: String,
    pub version: u64,
    /// The object as in the Engine API, without inserted defaults and most zero values. Its times sort as text.
    pub json: Value,
    /// The fields and values of the spec that this crate does not know: `Spec.TaskTemplate: field 77`.
    pub unknown: Vec<String>,
    /// The `X-Registry-Auth` of a service.
    pub registry_auth: Option<String>,
}

impl Object {
    /// Returns the name; that of a node is its host name, and that of a task its id.
    pub fn name(&self) -> &str {
        let object = self.json.object_view();
        let names = [object.description().hostname(), object.spec().name(), self.json.network_view().name()];
        names.into_iter().find(|name| !name.is_empty()).unwrap_or(&self.id)
    }
}

/// Omits the content, which may be secret.
impl fmt::Debug for Object {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}@{}", self.id, self.version)
    }
}
