//! The plan of a deployment, and its result; an extension to Docker's API.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::{Difference, ObjectKind, PinnedImage, Release, ServiceRisk, SourceQuery};

/// The response of `POST /drover/stacks/{name}/plan`. Its texts are lines for the user.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackPlan {
    /// If present, there is no plan yet: the client adds the answers to its request, and repeats it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queries: Option<ClientQueries>,
    /// If there are any, the plan has nothing else but its warnings.
    pub refusals: Vec<String>,
    /// The services that cannot be deployed without their builds.
    pub missing_builds: Vec<String>,
    /// The names whose builds are skipped, since their registry provides the image.
    pub pulled_images: BTreeSet<String>,
    /// The results of the builds that another checkout has made of the same sources.
    pub reused_images: BTreeMap<String, PinnedImage>,
    pub warnings: Vec<String>,
    /// The names that registries have not resolved, each with the image that a service keeps instead.
    pub unresolved_images: BTreeSet<(String, Option<String>)>,
    /// It changes with any object of the stack.
    pub index: String,
    pub steps: Vec<PlanStep>,
    /// What changes, in the terms of a compose file, and without the values of variables.
    pub changes: Vec<String>,
    /// The next runs of new and changed schedules.
    pub schedules: Vec<String>,
    /// The risks that are neither accepted nor refused.
    pub risks: Vec<ServiceRisk>,
    /// The effects that are never refused, then `risks` with the advice on them.
    pub notes: Vec<String>,
    /// The warnings, notes and names of unresolved images that the previous deployment had too, including those of the
    /// request and of its release. A deployment does not print them.
    pub repeated: BTreeSet<String>,
    /// The archives of the client that the deployment needs, with their paths in the project.
    pub archives: BTreeMap<String, String>,
    /// If there are any, the client has them made first, and then asks for the plan again.
    pub adoptions: Vec<crate::PlannedAdoption>,
    /// The latest release that has succeeded and names its commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running: Option<Release>,
}

impl StackPlan {
    pub fn effects(&self) -> PlanEffects {
        PlanEffects { changes: self.changes.clone(), archives: self.archives.keys().cloned().collect() }
    }
}

/// The parts of a [`StackPlan`] on which a client acts. A simultaneous deployment can change them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PlanEffects {
    changes: Vec<String>,
    archives: Vec<String>,
}

/// What only the client can find out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ClientQueries {
    /// The names to resolve with the client's credentials.
    pub images: BTreeSet<String>,
    pub sources: BTreeSet<SourceQuery>,
    /// The secret to put in archives.
    pub salt: String,
    /// The active format of the cluster, from which clients derive that of archives.
    pub format: u32,
    /// The paths that are mounted where an image keeps its database.
    pub database_paths: Vec<PathBuf>,
    /// The archives that the services have of these `sources`; null for a volume whose archive is unknown.
    pub running_archives: BTreeMap<PathBuf, Option<String>>,
    /// The paths whose data is to be found.
    pub data: BTreeSet<PathBuf>,
    /// The sources that volumes have adopted, with the times. Their archives lack the untracked files from before.
    pub adopted: BTreeMap<PathBuf, i64>,
    /// The files that nodes have in host paths, by source. Some of them may be deleted in the project.
    pub extra_files: BTreeMap<PathBuf, BTreeSet<String>>,
    /// The archives whose entries are needed.
    pub files: BTreeSet<String>,
    /// The compose files of earlier deployments that the request lacks, by their paths in the project.
    pub compose_files: BTreeSet<String>,
}

/// What a deployment does with one object.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PlanStep {
    pub action: PlanAction,
    pub kind: ObjectKind,
    pub name: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<Difference>,
    /// The image, routes, ports and volumes of a new service, a line for each kind.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<String>,
    /// The tasks that are replaced. Present if there are `fields`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restarts: Option<Vec<String>>,
    /// The order, pace and failure action with which they are replaced, as a phrase.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub rollout: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub project_mounts: Vec<PlannedMount>,
    /// This and the following fields are those of a [`crate::DryRunResult`], if a forecast was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<BTreeMap<String, u64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<BTreeMap<String, u64>>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub placement_unknown: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The risks and notes of the write, which [`StackPlan::notes`] has too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

impl PlanStep {
    pub fn new(action: PlanAction, kind: ObjectKind, name: &str) -> Self {
        Self { action, kind, name: name.to_owned(), ..Self::default() }
    }
}

/// The action of a [`PlanStep`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PlanAction {
    Create,
    Update,
    #[default]
    Keep,
    Remove,
}

impl PlanAction {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Keep => "keep",
            Self::Remove => "remove",
        }
    }
}

/// What a mount of the project becomes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PlannedMount {
    /// The path in the project.
    pub source: String,
    pub target: String,
    pub description: String,
    /// The files that differ from those that the service has.
    pub changes: Vec<String>,
}

/// The response of `POST /drover/stacks/{name}/deploy`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackDeployment {
    /// The networks, secrets and configs that were written.
    pub written: Vec<PlanStep>,
    pub release: Release,
    pub warnings: Vec<String>,
    /// Those that the files no longer define, if the request prunes. One that is kept has the reason as its warning.
    pub pruned: Vec<PlanStep>,
}
