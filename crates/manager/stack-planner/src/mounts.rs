//! The files of a project that its services mount.
//!
//! `facts` collects what the cluster and the client have, `decision` chooses what each mount becomes, and `conversion`
//! changes the specs, with the archives that `volume_source` chooses.

mod adoption;
mod conversion;
mod decision;
mod facts;
mod host_directories;
mod host_paths;
mod names;
mod nodes;
mod record;
mod volume_source;

use std::collections::{BTreeMap, BTreeSet};

use engine_json::{DeploymentFacts, PlannedMount, ProjectMount, ServiceSpec};

use self::conversion::Converter;
pub use self::facts::stack_project;
pub use self::nodes::eligible_nodes;
use crate::planner::Planner;
use crate::services::ServiceChange;

/// The maximum number of mounts. Decisions compare all pairs of them.
const MOUNTS_MAX: usize = 2000;

/// The part of a deployment that concerns the files of the project.
#[derive(Default)]
pub(crate) struct ProjectFiles {
    /// By the names of services.
    pub mounts: BTreeMap<String, Vec<PlannedMount>>,
    /// The ids of the nodes with the data of host paths that are not bound yet.
    pub bindings: BTreeMap<String, String>,
    /// See [`model::StackInput::host_files`].
    pub host_files: BTreeSet<u64>,
    /// A line for each source whose running archive stays in the place of missing files.
    pub kept_files: Vec<String>,
    risk_facts: DeploymentFacts,
}

impl ProjectFiles {
    /// Returns what is needed to find the risks of a deployment of these services.
    pub fn deployment<'s>(&self, specs: impl Iterator<Item = &'s ServiceSpec> + Clone) -> DeploymentFacts {
        DeploymentFacts {
            services: specs.clone().map(|spec| spec.name.clone()).collect(),
            written: specs
                .flat_map(facts::mounts_of)
                .filter(|mount| !mount.read_only)
                .filter_map(|mount| model::Mount::try_from(mount.clone()).ok()?.location())
                .collect(),
            ..self.risk_facts.clone()
        }
    }
}

/// A message about a mount.
#[derive(Debug)]
struct MountMessage {
    location: String,
    text: String,
}

impl MountMessage {
    fn new(mount: &ProjectMount, text: &str) -> Self {
        Self { location: mount.location.clone(), text: format::escape::line(text).into_owned() }
    }

    /// Returns the messages in the order of the files, each text once.
    fn lines(mut messages: Vec<Self>) -> Vec<String> {
        messages.sort_by(|a, b| format::natural::compare(&a.location, &b.location));
        let mut seen = BTreeSet::new();
        messages.retain(|message| seen.insert(message.text.clone()));
        messages.into_iter().map(|Self { location, text }| format!("{location}: {text}")).collect()
    }
}

impl Planner<'_> {
    /// Decides on the mounts of the project, and changes the specs accordingly.
    pub(crate) fn project_files(
        &mut self,
        changes: &mut [ServiceChange<'_>],
        removed: &[String],
    ) -> ProjectFiles {
        let project = &self.request.project;
        if project.mounts.len().max(project.host_paths.len()) > MOUNTS_MAX {
            self.output.refusals.push(format!("a stack can have at most {MOUNTS_MAX} mounts of a project"));
            return ProjectFiles::default();
        }
        if project.mounts.is_empty() && project.host_paths.is_empty() {
            return ProjectFiles::default();
        }
        let mut facts = facts::gather(self, changes, removed);
        let decisions = decision::decide(&facts);
        let Some(answers) = &self.observed.host_paths else {
            self.queries.nodes.host_paths = nodes::queries(&facts, &decisions, &project.host_paths, changes);
            return ProjectFiles::default();
        };
        let mut missing = Vec::new();
        if let Some((of_project, of_host_paths)) = answers.split_first() {
            facts.nodes.clone_from(of_project);
            for (mount, nodes) in project.host_paths.iter().zip(of_host_paths) {
                // The scheduler sends a single replica to a node that has the path.
                let path = mount.source.to_string_lossy();
                let is_found = nodes.iter().any(|node| facts::has(node, &mount.source))
                    || self.view.volume_binding(&path).is_some();
                let is_single =
                    changes.iter().any(|it| it.spec.name == mount.service && facts::is_single(&it.spec));
                if is_single && is_found && !model::is_system_path(&path) {
                    continue;
                }
                missing.extend(host_paths::missing_path(mount, &mount.source, &Vec::from_iter(nodes)));
            }
        }
        self.warn_of_mounts(missing);
        if decisions.is_empty() {
            return ProjectFiles::default();
        }
        Converter::new(self, &facts, &decisions, changes).convert_services(changes)
    }

    fn warn_of_mounts(&mut self, messages: Vec<MountMessage>) {
        self.output
            .warnings
            .extend(MountMessage::lines(messages).iter().map(|line| format!("warning: {line}")));
    }
}

/// Returns `true` for a replicated service that can have several replicas, and does not ask for volumes per node.
pub(crate) fn has_several_replicas(spec: &ServiceSpec) -> bool {
    spec.mode.global.is_none()
        && spec.mode.global_job.is_none()
        && !spec.labels.contains_key(label::VOLUMES.name)
        && !facts::is_single(spec)
}
