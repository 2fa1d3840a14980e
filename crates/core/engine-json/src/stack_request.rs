//! What a client knows about a stack that it plans or deploys; an extension to Docker's API.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::{
    NetworkCreate, PathKind, PlanEffects, Platform, ProjectFile, ReleaseRequest, SecretKind, SecretSpec,
    VariableFacts,
};

/// The body of `POST /drover/stacks/{name}/plan` and of `POST /drover/stacks/{name}/deploy`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackRequest {
    /// Its specs are those of the files: they refer to networks, secrets and configs by name.
    pub release: ReleaseRequest,
    /// The objects that the services use.
    pub networks: Vec<StackObject<NetworkCreate>>,
    pub secrets: Vec<StackObject<SecretSpec>>,
    pub configs: Vec<StackObject<SecretSpec>>,
    /// The file, line and column of each object that the files define, used or not, by [`ObjectKind::key`].
    pub definitions: BTreeMap<String, String>,
    /// The lines `NAME=VALUE` of env files whose value is not literal, each with its result.
    pub interpreted_variables: BTreeSet<(String, String)>,
    pub variables: VariableFacts,
    /// The secrets whose files the client lacks, each with the error to report if the cluster has no value either.
    pub missing_secrets: BTreeMap<String, String>,
    /// The lines that the client prints about the files.
    pub warnings: Vec<String>,
    pub images: StackImages,
    pub project: ProjectFacts,
    /// Absent if the files belong to no project, as on standard input.
    pub origin: Option<ProjectOrigin>,
    /// The answers to [`crate::ClientQueries::compose_files`]: the services of each file, or none if it may concern all.
    /// Null if the checkout lacks the file, or the request has it by another path.
    pub omitted_files: BTreeMap<String, Option<BTreeSet<String>>>,
    /// The services without `restart`, `deploy`, ports and routes. New ones stay stopped after an exit with 0.
    pub plain_services: BTreeSet<String>,
    /// Whether all objects that the files do not define are removed. If absent, only the services that the same files
    /// have defined before are removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prune: Option<bool>,
    pub accept_risks: Vec<String>,
    /// The index of an earlier plan, which the stack must still have.
    pub check_index: Option<String>,
    /// The effects of the plan that the client has shown and uploaded for. A deployment must have the same.
    pub expected: Option<PlanEffects>,
}

impl StackRequest {
    /// The maximum size of its JSON, which has all secrets and configs, and the entries of changed archives.
    pub const BYTES_MAX: usize = 64 << 20;
}

impl crate::ignored_fields::RequestBody for StackRequest {}

/// Where the compose files of a request come from. See [`model::StackOrigin`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProjectOrigin {
    pub project: String,
    pub files: Vec<String>,
    /// The services that the files define only in inactive profiles.
    pub inactive_services: Vec<String>,
}

/// A network, secret or config.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackObject<Spec: Default> {
    /// Its name in the cluster.
    pub name: String,
    /// Absent if it is external.
    pub spec: Option<Spec>,
}

/// The kinds of objects that a stack has in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ObjectKind {
    #[default]
    Service,
    Network,
    Secret,
    Config,
}

impl ObjectKind {
    /// Returns the name in the singular; with an `s`, it is the key in a compose file and the path in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Service => "service",
            Self::Network => "network",
            Self::Secret => "secret",
            Self::Config => "config",
        }
    }

    /// Returns the kind and the name of an object, such as `service shop_web`.
    pub fn key(self, name: &str) -> String {
        format!("{} {name}", self.as_str())
    }
}

impl From<SecretKind> for ObjectKind {
    fn from(kind: SecretKind) -> Self {
        match kind {
            SecretKind::Secret => Self::Secret,
            SecretKind::Config => Self::Config,
        }
    }
}

/// The images of a stack. Names have their short form.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackImages {
    pub resolve: ResolveImage,
    /// The `image` of each service that has a `build`.
    pub buildable: Vec<String>,
    /// The default names of built images. No registry is asked for them: without a build, services keep their image.
    pub default_names: Vec<String>,
    /// The results of the builds of this command; null for those that follow this plan.
    pub built: BTreeMap<String, Option<PinnedImage>>,
    /// The names of `built` whose registry may provide the image instead.
    pub pullable: BTreeSet<String>,
    /// Set if no build may be skipped.
    pub forces_builds: bool,
    /// This and `checkout` are those of a [`model::StackBuild`].
    pub sources: String,
    pub checkout: String,
    /// The pointers of Git LFS in the contexts of builds, by the names of their images.
    pub lfs_pointers: BTreeMap<String, Vec<PathBuf>>,
    /// The answers to [`crate::ClientQueries::images`]; null if the registry has failed.
    pub resolved: BTreeMap<String, Option<PinnedImage>>,
}

/// The deployments that resolve image tags to digests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ResolveImage {
    #[default]
    Always,
    /// If the file names another image than before.
    Changed,
    Never,
}

/// An image pinned to its digest.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PinnedImage {
    /// The name with the digest.
    pub image: String,
    /// The platforms that the image supports.
    pub platforms: Vec<Platform>,
}

/// The bind mounts of a stack, and what the client has at their sources. All paths are absolute.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProjectFacts {
    /// The directory of the first compose file.
    pub dir: PathBuf,
    pub compose_files: Vec<PathBuf>,
    /// The mounts for which a deployment decides where their files come from. Specs have them as host paths.
    pub mounts: Vec<ProjectMount>,
    /// The other bind mounts whose sources the nodes must have.
    pub host_paths: Vec<ProjectMount>,
    /// By the sources of `mounts`.
    pub paths: BTreeMap<PathBuf, LocalPath>,
    /// Set if the data in a node's own checkout replaces existing volumes.
    pub replaces_volumes: bool,
    /// The answers to [`crate::ClientQueries::data`].
    pub data: BTreeMap<PathBuf, crate::LocalData>,
    /// Those of [`crate::ClientQueries::extra_files`] that the checkout lacks, and that Git does not ignore.
    pub deleted_files: BTreeMap<PathBuf, BTreeSet<String>>,
    /// The answers to [`crate::ClientQueries::sources`].
    pub sources: Vec<PackedSource>,
    /// The pointers of Git LFS in those `sources`.
    pub lfs_pointers: BTreeSet<PathBuf>,
    /// The answers to [`crate::ClientQueries::files`].
    pub files: BTreeMap<String, Vec<ProjectFile>>,
}

/// A bind mount in a compose file.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProjectMount {
    /// The name of the service in the cluster.
    pub service: String,
    pub source: PathBuf,
    pub target: String,
    pub is_read_only: bool,
    /// Set if the source is written with a leading `.`, `~` or `$PWD`.
    pub is_relative: bool,
    /// The home directory, if the source is written with `~`.
    pub home: Option<PathBuf>,
    /// The value of `x-ship`; `false` also for a mount with propagation.
    pub upload: Option<bool>,
    /// Its file, line and column.
    pub location: String,
}

/// What the client has at a path.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LocalPath {
    pub kind: PathKind,
    /// Set for a file without content.
    pub is_empty: bool,
    /// Set for a file on which only its owner has permissions.
    pub is_private: bool,
    pub is_sqlite: bool,
    /// Set for a directory with the files of a database.
    pub is_database: bool,
    /// As in [`crate::PathStatus`].
    pub identity: Option<String>,
}

/// A path that the client is to pack.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SourceQuery {
    pub path: PathBuf,
    pub content: SourceContent,
}

/// The files that the archive of a path has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SourceContent {
    /// None: it is an empty directory.
    Empty,
    /// All, to be mounted as they are.
    ReadOnly,
    /// All, to fill a volume.
    NewVolume,
    /// Those that may be delivered to a volume, which excludes databases.
    ExistingVolume,
}

/// The answer to a [`SourceQuery`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct PackedSource {
    pub query: SourceQuery,
    pub kind: PathKind,
    /// Absent if a volume would get no files, and after an error.
    pub archive: Option<String>,
    /// The databases with which a new volume would be filled.
    pub databases: Vec<PathBuf>,
    pub omission: Option<Omission>,
    pub error: Option<String>,
}

/// The paths that the archive of a volume lacks, since they cannot be packed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Omission {
    pub paths: Vec<PathBuf>,
    pub reason: String,
}
