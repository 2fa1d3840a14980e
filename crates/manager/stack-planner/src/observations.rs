//! What a manager has to find out for a plan, outside of the cluster state.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::{ClientQueries, DeliveryPlan, HostPathQuery, NodePaths, ProjectFile};
use model::Timestamp;

/// The input of a plan besides the state and the request.
#[derive(Debug, Clone, Default)]
pub struct Observations {
    pub now: Timestamp,
    /// The random number from which the ids of new objects are derived.
    pub seed: u128,
    /// The secret that the archives of the stack contain.
    pub salt: String,
    /// The answers to [`NodeQueries::host_paths`]. They are empty if the user may not mount host paths.
    pub host_paths: Option<Vec<Vec<NodePaths>>>,
    /// The answers to [`NodeQueries::deliveries`], with a plan for each copy of a volume.
    pub deliveries: BTreeMap<String, Vec<DeliveryPlan>>,
    /// The answers to [`NodeQueries::host_files`].
    pub host_files: BTreeMap<(String, String), DeliveryPlan>,
    /// The answers to [`NodeQueries::archives`].
    pub archives: BTreeMap<String, ArchiveStatus>,
}

/// What the cluster has of a project archive.
#[derive(Debug, Clone)]
pub enum ArchiveStatus {
    Present(Vec<ProjectFile>),
    Lost,
    Unknown,
}

/// The facts that a plan lacks. Their answers may lead to further queries.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Queries {
    pub client: ClientQueries,
    pub nodes: NodeQueries,
}

/// The [`Queries`] that nodes answer.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct NodeQueries {
    pub host_paths: Vec<HostPathQuery>,
    /// The entries of the archive that a volume would get, by the name of the volume.
    pub deliveries: BTreeMap<String, Vec<ProjectFile>>,
    /// The entries to compare with a host path, by the id of a node and that path.
    pub host_files: BTreeMap<(String, String), Vec<ProjectFile>>,
    pub archives: BTreeSet<String>,
}
