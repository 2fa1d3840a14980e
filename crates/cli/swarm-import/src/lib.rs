//! The plan of an import from Docker Swarm.
//!
//! * [`plan`] compares the state of a swarm with a [`Cluster`] of Drover, and converts its objects.
//! * A [`Group`] has the services that must be switched together, and the copies of their volumes.
//! * A [`Finding`] is a setting that changes, is ignored or is refused, or a [`Risk`] that the user must accept.
//!
//! Only [`swarm_state`], which reads the files of a manager of the swarm, does I/O.
//! `import-cli` fetches both states, adds the findings of a manager's dry run, and executes the plan.

mod advice;
mod dry_run;
pub mod edit;
mod finding;
mod firewall;
mod group;
mod image;
mod json;
mod network;
mod node;
mod object;
mod placement;
mod progress;
mod report;
mod risk;
mod secret;
mod service;
mod settings;
mod slot;
pub mod swarm_state;
pub mod task;
mod template;
mod time_zone;
mod traefik;
pub mod view;
mod volume;

use std::collections::BTreeMap;

use crate::swarm_state::State;
use serde_json::Value;

pub use finding::{Finding, Level};
pub use group::Group;
pub use model::Risk;
pub use node::Node;
pub use object::{Action, Kind, Object};
pub use service::{Service, has_ended, is_job, is_running};
pub use volume::backing::{Backing, Daemon, MountedStorage, Mounts, is_system_path};
pub use volume::selection::find_stray_copy;
pub use volume::{Replica, Volume};

/// The objects of a cluster of Drover, as its API returns them.
#[derive(Debug, Default)]
pub struct Cluster {
    /// The response of `GET /swarm`.
    pub settings: Value,
    pub nodes: Vec<Value>,
    pub networks: Vec<Value>,
    pub secrets: Vec<Value>,
    pub configs: Vec<Value>,
    pub services: Vec<Value>,
    /// The dockerd of each node on which one answers, by the id of the node in Drover.
    pub dockerds: BTreeMap<String, engine_json::import::Dockerd>,
}

/// The choices of the user.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// Imports completed jobs too, which runs them again.
    pub completed_jobs: bool,
}

/// What an import does. It has no `Debug`, since it holds secrets.
pub struct Plan {
    pub nodes: Vec<Node>,
    /// Networks, secrets and configs.
    pub objects: Vec<Object>,
    pub groups: Vec<Group>,
    /// The findings that belong to no object or group.
    pub findings: Vec<Finding>,
}

impl Plan {
    /// Returns the group with a stack of this name, or else with such a service.
    pub fn group(&self, name: &str) -> Option<&Group> {
        let has_service =
            |group: &&Group| group.services.iter().any(|it| it.name == name || it.swarm_id == name);
        let of_stack = self.groups.iter().find(|group| group.stacks.iter().any(|stack| stack == name));
        of_stack.or_else(|| self.groups.iter().find(has_service))
    }

    /// Returns a node by its id in Swarm.
    pub fn node(&self, swarm_id: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.swarm_id == swarm_id)
    }

    /// Returns the host name of a node, or its id if Swarm no longer has the node.
    pub fn hostname<'a>(&'a self, swarm_id: &'a str) -> &'a str {
        self.node(swarm_id).map_or(swarm_id, |node| &node.hostname)
    }
}

/// Plans the import of a swarm into a cluster, which may have imported parts of it before.
pub fn plan(state: &State, cluster: &Cluster, options: Options) -> Plan {
    let mut findings = settings::compare(state, cluster);
    let nodes = node::pair(state, cluster, &mut findings);
    let mut objects = network::convert_all(state, cluster);
    objects.extend(secret::convert_all(state, cluster));
    let mut plan = Plan { nodes, objects, groups: Vec::new(), findings };
    let services = service::convert_all(state, cluster, &plan, options);
    plan.groups = group::partition(state, &plan, services);
    plan.findings.extend(volume::selection::report_unused(&plan));
    plan
}

#[cfg(test)]
mod tests;
