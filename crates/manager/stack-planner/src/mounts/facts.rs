//! What the cluster and the client have at the sources of a project's mounts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use engine_json::{Mount, NodePaths, PathKind, PathStatus, ProjectMount, Risk, ServiceSpec, StackProject};
use image_reference::ProjectArchive;
use store::View;

use super::names::Names;
use super::nodes::eligible_nodes;
use crate::planner::Planner;
use crate::services::ServiceChange;

/// The input of the decisions, and of the checks of their results.
pub(super) struct Facts {
    pub names: Names,
    pub sources: Vec<Source>,
    /// All nodes; none if the user may not mount host paths. No decision depends on them.
    pub nodes: Vec<NodePaths>,
    /// The names of the volumes that nodes have.
    pub volumes: BTreeSet<String>,
    /// The record of the stack.
    pub project: StoredProject,
    /// The running services that are neither in the files nor pruned.
    pub orphans: BTreeSet<String>,
    /// The project volumes that running services mount, with the values of their source labels.
    pub mounted_volumes: BTreeMap<String, String>,
    /// The running services, by name.
    pub services: BTreeMap<String, RunningService>,
    /// The host paths that are bound, or that a label of the stack lists, with the ids of the nodes that they are bound to.
    pub host_directories: BTreeMap<PathBuf, BTreeSet<String>>,
    /// The services and targets of all mounts of the files.
    pub targets: BTreeSet<(String, PathBuf)>,
}

/// What the cluster knows about the files of a stack.
#[derive(Default)]
pub(super) struct StoredProject {
    /// The secret that clients put in the archives of the stack.
    pub salt: String,
    pub paths: Vec<model::WrittenPath>,
    /// The archives that the project volumes are to have, by the names of these.
    pub sources: BTreeMap<String, String>,
    /// The archives that were taken back, since an update with them has failed.
    pub failed_sources: BTreeSet<String>,
}

#[derive(Default)]
pub(super) struct RunningService {
    /// By target.
    pub mounts: BTreeMap<PathBuf, Running>,
    pub sources: model::ProjectPaths,
    /// The source labels of its project volumes, by target.
    pub archives: BTreeMap<PathBuf, String>,
    /// The targets of the bind mounts that create a missing source.
    pub creating: BTreeSet<PathBuf>,
    pub host_directories: BTreeSet<String>,
    /// The ids of the nodes of its tasks.
    pub nodes: BTreeSet<String>,
}

/// The facts about one mount.
#[derive(Clone)]
pub(super) struct Source {
    pub mount: ProjectMount,
    /// What the client has at the source.
    pub kind: PathKind,
    /// Set for a file that is empty, private or a database. Others are configuration, also without `:ro`.
    pub is_data_file: bool,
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

impl Facts {
    /// Returns what the running service mounts at the same target, unless the file has another source there.
    pub(super) fn running(&self, source: &Source) -> Option<&Running> {
        let (mount, service) = (&source.mount, self.services.get(&source.mount.service)?);
        let running = service.mounts.get(Path::new(&mount.target))?;
        let is_same = match (running, service.sources.0.get(&mount.target)) {
            (Running::HostPath(host), _) if *host == mount.source => true,
            (_, Some(named)) => *named == self.names.relative(&mount.source),
            // `docker` names no sources.
            (Running::HostPath(host), None) => {
                service.sources.0.is_empty() && self.names.is_in_other_checkout(&mount.source, host)
            }
            (Running::Uploaded(_) | Running::Volume(_), None) => false,
        };
        is_same.then_some(running)
    }

    pub(super) fn running_host_path(&self, source: &Source) -> Option<&Path> {
        let Running::HostPath(host) = self.running(source)? else { return None };
        Some(host)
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

fn stored_project(view: &View, stack: &str, salt: String) -> StoredProject {
    let sources = view.project_sources(view.services_of_stack(stack));
    let failed = view.services_of_stack(stack).flat_map(|service| view.failed_project_sources(service));
    StoredProject {
        salt,
        paths: safety::stack_record(view, stack).paths,
        sources: sources.into_iter().map(|(volume, source)| (volume.to_owned(), source.to_owned())).collect(),
        failed_sources: failed.map(str::to_owned).collect(),
    }
}

/// Returns the compose files from which the services of a stack come.
pub fn stack_project(view: &View, stack: &str) -> StackProject {
    let record = safety::stack_record(view, stack);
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
    let env_files = record.deployments.inputs.last().map(|it| it.named_env_files.clone()).unwrap_or_default();
    let has_services = view.services_of_stack(stack).next().is_some();
    StackProject { files, other_services, has_services, env_files }
}

/// Returns the facts without those of the nodes.
pub(super) fn gather(planner: &Planner<'_>, changes: &[ServiceChange<'_>], removed: &[String]) -> Facts {
    let (view, project, running) = (planner.view, &planner.request.project, &planner.current.services);
    let specs: BTreeMap<&String, &ServiceSpec> = changes.iter().map(|it| (&it.spec.name, &it.spec)).collect();
    let mut sources = Vec::new();
    for mount in &project.mounts {
        let Some(spec) = specs.get(&mount.service) else { continue };
        let local = project.paths.get(&mount.source).cloned().unwrap_or_default();
        let kind = local.kind;
        // A file that several replicas mount is configuration.
        let binds_several = kind != PathKind::File;
        let eligible = eligible_nodes(view, spec.task_template.placement.as_ref());
        sources.push(Source {
            mount: mount.clone(),
            kind,
            is_data_file: local.is_empty || local.is_private || local.is_sqlite,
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
    let copies = safety::volume_copies(view);
    let services: BTreeMap<String, RunningService> =
        running.iter().map(|it| (it.spec.name.clone(), running_service(view, &it.spec))).collect();
    let listed = services.values().flat_map(|service| &service.host_directories);
    let mut host_directories: BTreeMap<_, _> =
        listed.map(|path| (PathBuf::from(path), BTreeSet::new())).collect();
    // That some replica has written below `/srv` says nothing about the place of a project in it.
    let is_unrelated = |path: &str| {
        view.volume_binding(path).is_some_and(|binding| binding.is_written && binding.databases.is_empty())
            && sources.iter().all(|source| source.mount.source.as_os_str() != path)
    };
    for copy in copies.iter().filter(|copy| model::is_host_directory(copy.name)) {
        let path = PathBuf::from(copy.name);
        if host_directories.contains_key(&path) || !is_unrelated(copy.name) {
            host_directories.entry(path).or_default().insert(copy.node.id.to_string());
        }
    }
    Facts {
        orphans: names.filter(|name| !specs.contains_key(name) && !removed.contains(name)).collect(),
        project: stored_project(view, planner.stack, planner.observed.salt.clone()),
        names: Names::new(planner.stack, &project.dir, &project.mounts),
        sources,
        nodes: Vec::new(),
        volumes: copies.iter().map(|copy| copy.name.to_owned()).collect(),
        mounted_volumes: mounted.filter_map(labeled).collect(),
        services,
        host_directories,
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

fn running_service(view: &View, spec: &ServiceSpec) -> RunningService {
    let labels = model::ServiceLabels::from(spec.labels.clone());
    let tasks = view.service_by_name(&spec.name).into_iter().flat_map(|it| view.tasks_of_service(it.id));
    let running = tasks.filter(|task| task.desired_state == model::TaskState::Running);
    RunningService {
        nodes: running.filter_map(|task| Some(task.node?.to_string())).collect(),
        host_directories: labels.extensions().host_directories.paths().clone(),
        archives: mounts_of(spec)
            .filter_map(|it| Some((PathBuf::from(&it.target), source_label(it)?)))
            .collect(),
        creating: mounts_of(spec)
            .filter(|it| it.bind_options.as_ref().is_some_and(|options| options.create_mountpoint))
            .map(|it| PathBuf::from(&it.target))
            .collect(),
        mounts: mounts_of(spec).filter_map(|it| Some((PathBuf::from(&it.target), classify(it)?))).collect(),
        sources: labels.extensions().project_paths.clone(),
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
