//! The objects of a stack, in the format of the Engine API.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

pub use engine_json::ObjectKind;
pub use engine_json::equivalence::IMAGE_LABEL;
use engine_json::{
    ConfigReference, FileTarget, InputFile, NetworkCreate, SecretReference, ServiceSpec, VariableFacts,
};

use crate::build::Build;
use crate::location::{Location, Problem};
use crate::project_mounts::ProjectMounts;
use crate::secret_content::SecretContent;

/// The label with the name of the stack that an object belongs to.
pub const NAMESPACE_LABEL: &str = "com.docker.stack.namespace";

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
    /// The names of the services that only inactive profiles have.
    pub inactive_services: Vec<String>,
    /// The names of the replicated services without `restart`, `deploy`, ports and routes.
    pub plain_services: BTreeSet<String>,
    /// The images to build, each after those that it needs.
    pub builds: Vec<Build>,
    /// The `image` of each service that has a `build`, also if builds are skipped.
    pub buildable_images: Vec<String>,
    /// The names of the builds whose registry may provide the image instead.
    pub pullable_images: BTreeSet<String>,
    /// The default names of the images of services that have a `build` and no `image`.
    pub default_images: Vec<String>,
    /// What follows a failed release: `pause` or `rollback`. Without it, the cluster decides.
    pub failure_action: Option<String>,
    pub project_mounts: ProjectMounts,
    /// The `.env` of this computer, if stored variables replace it. Uploads and builds leave it out.
    pub replaced_env_file: Option<PathBuf>,
    /// The location of each object that the files define, used or not, by its name in the cluster.
    pub definitions: BTreeMap<(ObjectKind, String), Location>,
    /// The warnings of the conversion, in addition to those of the project.
    pub warnings: Vec<Problem>,
    /// The lines `NAME=VALUE` of env files whose value is not literal, each with its result.
    pub interpreted_variables: BTreeSet<(String, String)>,
    pub variables: VariableFacts,
    /// The env files, and the files of the secrets and configs that are in use, without their digests. They may be missing.
    pub input_files: BTreeMap<PathBuf, InputFile>,
    /// The secrets whose files are missing, and whose data is therefore empty, each with the error of reading it.
    pub missing_secrets: BTreeMap<String, String>,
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
    /// Returns the spec with its secrets and configs, which lack their ids.
    pub fn spec_with_references(&self) -> ServiceSpec {
        let target = |reference: &FileReference| {
            let FileReference { name: _, file, uid, gid, mode } = reference.clone();
            Some(FileTarget { name: file, uid, gid, mode })
        };
        let mut spec = self.spec.clone();
        let container = spec.task_template.container_spec.get_or_insert_default();
        for secret in &self.secrets {
            let (file, secret_name) = (target(secret), secret.name.clone());
            container.secrets.push(SecretReference { file, secret_id: String::new(), secret_name });
        }
        for config in &self.configs {
            let (file, config_name) = (target(config), config.name.clone());
            container.configs.push(ConfigReference {
                file,
                runtime: None,
                config_id: String::new(),
                config_name,
            });
        }
        spec
    }
}
