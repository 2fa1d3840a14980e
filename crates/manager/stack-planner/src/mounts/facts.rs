//! What the cluster and the client have at the sources of a project's mounts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use engine_json::{
    LocalPath, Mount, NodePaths, PathKind, PathStatus, ProjectMount, Risk, ServiceSpec, StackProject,
};
use image_reference::ProjectArchive;
use store::View;

use super::names::Names;
use super::nodes::eligible_nodes;
use crate::planner::Planner;
use crate::services::ServiceChange;

/// The input of the decisions.
pub(super) struct Facts {
    pub names: Names,
    pub sources: Vec<Source>,
    /// All nodes; none if the user may not mount host paths.
    pub nodes: Vec<NodePaths>,
    /// The names of the volumes that nodes have.
    pub volumes: BTreeSet<String>,
    /// The record of the stack.
    pub project: StackProject,
    /// The running services that are neither in the files nor pruned.
    pub orphans: BTreeSet<String>,
    /// The project volumes that running services mount, with the values of their source labels.
    pub mounted_volumes: BTreeMap<String, String>,
    /// The running services, by name.
    pub services: BTreeMap<String, RunningService>,
    pub bindings: Vec<HostBinding>,
    /// The services and targets of all mounts of the files.
    pub targets: BTreeSet<(String, PathBuf)>,
}

/// A host path, and a node to which it is bound.
pub(super) struct HostBinding {
    pub name: String,
    pub node_id: String,
}

#[derive(Default)]
pub(super) struct RunningService {
    /// By target.
    pub mounts: BTreeMap<PathBuf, Running>,
    pub sources: model::ProjectPaths,
    /// The source labels of its project volumes, by target.
    pub archives: BTreeMap<PathBuf, String>,
    /// The targets of the read-only mounts.
    pub read_only: BTreeSet<PathBuf>,
    /// The targets of the bind mounts that create a missing source.
    pub creating: BTreeSet<PathBuf>,
    /// See [`Source::is_single`].
    pub is_single: bool,
}

/// The facts about one mount.
#[derive(Clone)]
pub(super) struct Source {
    pub mount: ProjectMount,
    /// What the client has at the source.
    pub kind: PathKind,
    /// The digest of a small file, or of a small directory that is mounted with `:ro`.
    pub digest: Option<String>,
    /// Set if the service is one that a host path can bind to a node.
    pub is_single: bool,
    /// The ids of the nodes that match the placement of the service.
    pub eligible: BTreeSet<String>,
}

/// What a running service mounts.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Running {
    HostPath(PathBuf),
    Uploaded(ProjectArchive),
    Volume(String),
}

impl Source {
    /// Returns `true` if the service can create files in the source.
    pub(super) fn is_writable_directory(&self) -> bool {
        !self.mount.is_read_only && matches!(self.kind, PathKind::Directory | PathKind::Missing)
    }
}

impl Facts {
    /// Returns what the running service mounts at the same target.
    pub(super) fn running(&self, source: &Source) -> Option<&Running> {
        self.services.get(&source.mount.service)?.mounts.get(Path::new(&source.mount.target))
    }

    pub(super) fn runs_with(&self, source: &Source, path: &Path) -> bool {
        matches!(self.running(source), Some(Running::HostPath(old)) if old == path)
    }

    pub(super) fn has_volume(&self, name: &str) -> bool {
        self.volumes.contains(name) || self.mounted_volumes.contains_key(name)
    }

    /// Returns the nodes that match the placement of a service, or all nodes if none does yet.
    pub(super) fn eligible(&self, source: &Source) -> Vec<&NodePaths> {
        let is_eligible =
            |node: &&NodePaths| source.eligible.is_empty() || source.eligible.contains(&node.node_id);
        self.nodes.iter().filter(is_eligible).collect()
    }
}

pub(super) fn status(node: &NodePaths, path: &Path) -> PathStatus {
    node.paths.get(&*path.to_string_lossy()).cloned().unwrap_or_default()
}

/// Returns `true` if a node has answered that it has a path.
pub(super) fn has(node: &NodePaths, path: &Path) -> bool {
    !matches!(status(node, path).kind, PathKind::Missing | PathKind::Unknown)
}

/// Returns `true` if a node has answered that it does not have a path.
pub(super) fn lacks(node: &NodePaths, path: &Path) -> bool {
    status(node, path).kind == PathKind::Missing
}

/// Returns `true` if a node has content at a source that the client does not have.
pub(super) fn has_other_content(node: &NodePaths, source: &Source) -> bool {
    let status = status(node, &source.mount.source);
    status.has_content && (status.digest.is_none() || status.digest != source.digest)
}

/// Returns the path that is to `new` what `path` is to `old`.
pub(super) fn rebase(path: &Path, old: &Path, new: &Path) -> Option<PathBuf> {
    Some(new.components().chain(path.strip_prefix(old).ok()?.components()).collect())
}

pub(super) fn overlaps(a: &Path, b: &Path) -> bool {
    a.starts_with(b) || b.starts_with(a)
}

pub(super) fn mounts_of(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    spec.task_template.container_spec.iter().flat_map(|container| &container.mounts)
}

/// Returns the written paths of a stack, and the archives that its project volumes are to have.
pub fn stack_project(view: &View, stack: &str, salt: String) -> StackProject {
    let record = control::stack_record(view, stack);
    let sources = view.project_sources(view.services_of_stack(stack));
    let sources =
        sources.into_iter().map(|(volume, source)| (volume.to_owned(), source.to_owned())).collect();
    let failed = view.services_of_stack(stack).flat_map(|service| view.failed_project_sources(service));
    let origins = &record.deployments.origins;
    let files = origins.last().map(|origin| origin.files.clone()).unwrap_or_default();
    let mut other_services = BTreeMap::new();
    for name in view.services_of_stack(stack).map(|service| &service.spec.name) {
        let origin = origins.iter().find(|origin| origin.services.contains(name));
        let own = origin.map(|origin| origin.files.clone()).unwrap_or_default();
        // A further file, such as one for debugging, extends the same deployment.
        let is_related =
            files.is_empty() || (origin.is_some() && (own.starts_with(&files) || files.starts_with(&own)));
        if !is_related {
            other_services.insert(name.clone(), own);
        }
    }
    StackProject {
        salt,
        paths: record.paths.into_iter().map(Into::into).collect(),
        sources: Some(sources),
        failed_sources: failed.map(str::to_owned).collect(),
        files,
        other_services,
        has_services: view.services_of_stack(stack).next().is_some(),
    }
}

/// Returns the facts without those of the nodes.
pub(super) fn gather(planner: &Planner<'_>, changes: &[ServiceChange<'_>], removed: &[String]) -> Facts {
    let (view, project, running) = (planner.view, &planner.request.project, &planner.current.services);
    let specs: BTreeMap<&String, &ServiceSpec> = changes.iter().map(|it| (&it.spec.name, &it.spec)).collect();
    let mut sources = Vec::new();
    for mount in &project.mounts {
        let Some(spec) = specs.get(&mount.service) else { continue };
        let LocalPath { kind, digest, is_database: _ } =
            project.paths.get(&mount.source).cloned().unwrap_or_default();
        // A file that several replicas mount is configuration.
        let binds_several = kind != PathKind::File;
        let eligible = eligible_nodes(view, spec.task_template.placement.as_ref());
        sources.push(Source {
            mount: mount.clone(),
            kind,
            digest: digest.filter(|_| kind == PathKind::File || mount.is_read_only),
            is_single: is_single(spec) || binds_several && keeps_one_copy(spec),
            eligible: eligible.iter().map(|node| node.id.to_string()).collect(),
        });
    }
    let mounted = running.iter().flat_map(|service| mounts_of(&service.spec));
    let labeled = |mount: &Mount| Some((mount.source.clone(), source_label(mount)?));
    let targets = specs
        .values()
        .flat_map(|spec| mounts_of(spec).map(|mount| (spec.name.clone(), PathBuf::from(&mount.target))));
    let names = running.iter().map(|service| service.spec.name.clone());
    let copies = control::volume_copies(view);
    let bound = copies.iter().filter(|copy| model::is_host_directory(copy.name));
    Facts {
        orphans: names.filter(|name| !specs.contains_key(name) && !removed.contains(name)).collect(),
        project: stack_project(view, planner.stack, planner.observed.salt.clone()),
        names: Names::new(planner.stack, &project.dir, &project.mounts),
        sources,
        nodes: Vec::new(),
        volumes: copies.iter().map(|copy| copy.name.to_owned()).collect(),
        mounted_volumes: mounted.filter_map(labeled).collect(),
        services: running.iter().map(|it| (it.spec.name.clone(), running_service(&it.spec))).collect(),
        bindings: bound
            .map(|it| HostBinding { name: it.name.to_owned(), node_id: it.node.id.to_string() })
            .collect(),
        targets: targets.collect(),
    }
}

/// Returns `true` if the several replicas of a service are bound to one node.
fn keeps_one_copy(spec: &ServiceSpec) -> bool {
    let accepted = Risk::accepted_in(&spec.labels);
    super::has_several_replicas(spec)
        && !accepted.contains(&Risk::SeparateCopies)
        && !accepted.contains(&Risk::SplitDirectory)
        && spec.task_template.placement.as_ref().is_none_or(|placement| placement.max_replicas == 0)
}

pub(super) fn is_single(spec: &ServiceSpec) -> bool {
    spec.mode.global.is_none()
        && spec.mode.global_job.is_none()
        && spec.mode.replicated.and_then(|mode| mode.replicas).is_none_or(|replicas| replicas <= 1)
        && spec.autoscale_bounds().is_none_or(|bounds| bounds.max <= 1)
        && !spec.labels.contains_key(label::VOLUMES.name)
}

pub(super) fn is_job(spec: &ServiceSpec) -> bool {
    spec.mode.replicated_job.is_some() || spec.mode.global_job.is_some()
}

pub(super) fn running_service(spec: &ServiceSpec) -> RunningService {
    RunningService {
        is_single: is_single(spec),
        archives: mounts_of(spec)
            .filter_map(|it| Some((PathBuf::from(&it.target), source_label(it)?)))
            .collect(),
        read_only: mounts_of(spec).filter(|it| it.read_only).map(|it| PathBuf::from(&it.target)).collect(),
        creating: mounts_of(spec)
            .filter(|it| it.bind_options.as_ref().is_some_and(|options| options.create_mountpoint))
            .map(|it| PathBuf::from(&it.target))
            .collect(),
        mounts: mounts_of(spec).filter_map(|it| Some((PathBuf::from(&it.target), classify(it)?))).collect(),
        sources: model::ServiceLabels::from(spec.labels.clone()).extensions().project_paths.clone(),
    }
}

fn source_label(mount: &Mount) -> Option<String> {
    Some(model::Mount::try_from(mount.clone()).ok()?.project_source()?.to_owned())
}

fn classify(mount: &Mount) -> Option<Running> {
    match mount.kind.as_str() {
        "" | "bind" => Some(Running::HostPath(PathBuf::from(&mount.source))),
        "image" => ProjectArchive::parse(&mount.source).map(Running::Uploaded),
        "volume" if !mount.source.is_empty() => Some(Running::Volume(mount.source.clone())),
        _ => None,
    }
}
