//! The objects of a stack, in the format of the Engine API.

use std::collections::BTreeMap;

use engine_json::{NetworkCreate, SecretKind, ServiceSpec};

use crate::build::Build;
use crate::location::{Location, Problem};
use crate::project_mounts::ProjectMounts;
use crate::secret_content::SecretContent;

/// The label with the name of the stack that an object belongs to.
pub const NAMESPACE_LABEL: &str = "com.docker.stack.namespace";
/// The label with the image name of a service, as it is written in the compose file.
pub const IMAGE_LABEL: &str = "com.docker.stack.image";

/// The objects of a stack.
#[derive(Debug, Clone, PartialEq)]
pub struct Stack {
    pub name: String,
    /// The networks that its services are attached to.
    pub networks: Vec<Network>,
    /// The secrets that its services use.
    pub secrets: Vec<Secret>,
    /// The configs that its services use.
    pub configs: Vec<Secret>,
    /// The services, sorted by name.
    pub services: Vec<Service>,
    /// The images to build, each after those that it needs.
    pub builds: Vec<Build>,
    /// The `image` of each service that has a `build`, also if builds are skipped.
    pub buildable_images: Vec<String>,
    /// What follows a failed release: `pause` or `rollback`. Without it, the cluster decides.
    pub failure_action: Option<String>,
    pub project_mounts: ProjectMounts,
    /// The location of each object that the files define, used or not, by its name in the cluster.
    pub definitions: BTreeMap<(ObjectKind, String), Location>,
    /// The warnings of the conversion, in addition to those of the project.
    pub warnings: Vec<Problem>,
    /// The lines `NAME=VALUE` of env files whose value is not literal, each with its result.
    pub interpreted_variables: std::collections::BTreeSet<(String, String)>,
}

impl Stack {
    /// Returns the location at which the files define an object.
    pub fn definition(&self, kind: ObjectKind, name: &str) -> Option<&Location> {
        self.definitions.get(&(kind, name.to_owned()))
    }

    /// Returns a message about an object, prefixed with its location.
    pub fn message(&self, kind: ObjectKind, name: &str, text: &str) -> String {
        self.definition(kind, name).map_or_else(|| text.to_owned(), |at| at.problem(text).to_string())
    }
}

/// The kinds of objects that a stack has in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectKind {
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
}

impl From<SecretKind> for ObjectKind {
    fn from(kind: SecretKind) -> Self {
        match kind {
            SecretKind::Secret => Self::Secret,
            SecretKind::Config => Self::Config,
        }
    }
}

/// A network of a stack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Network {
    /// Its name in the cluster.
    pub name: String,
    /// The request that creates it; `None` if it is external.
    pub create: Option<NetworkCreate>,
}

/// A secret or a config of a stack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Secret {
    /// Its name in the cluster.
    pub name: String,
    /// The content; `None` if it is external.
    pub content: Option<SecretContent>,
}

/// A service of a stack.
#[derive(Debug, Clone, PartialEq)]
pub struct Service {
    /// The spec, with networks by name, and without secrets and configs, whose ids are not known yet.
    pub spec: ServiceSpec,
    pub secrets: Vec<FileReference>,
    pub configs: Vec<FileReference>,
}

/// A secret or a config as a file in a service's containers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileReference {
    /// Its name in the cluster.
    pub name: String,
    /// The name of its file.
    pub file: String,
    /// The user that owns the file.
    pub uid: String,
    /// The group that owns the file.
    pub gid: String,
    pub mode: u32,
}

impl Service {
    /// Returns `true` if the file specifies the number of replicas. Otherwise, a manual scale is preserved.
    pub fn has_replicas(&self) -> bool {
        self.spec.mode.replicated.is_none_or(|mode| mode.replicas.is_some())
    }
}
