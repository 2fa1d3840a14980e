//! What the cluster and this computer have at the sources of a project's mounts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use client::{Context, Error, Route};
use compose::{ProjectMount, Stack};
use engine_json::container::{VolumeCopy, VolumeCopyList};
use engine_json::{
    ClusterInfo, HostPathQuery, HostPaths, HostPathsRequest, Mount, NodePaths, PathKind, PathStatus, Risk,
    Service, ServiceSpec, StackProject,
};
use http::StatusCode;
use image_reference::{Digest, ProjectArchive};

use super::names::Names;
use super::tree;
use crate::stack::state::StackState;

/// The number of paths or queries in one request, which is below the limit of a manager.
pub(super) const BATCH_SIZE: usize = 500;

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
    /// The bindings of host paths.
    pub bindings: Vec<VolumeCopy>,
    /// The services and targets of all mounts of the files.
    pub targets: BTreeSet<(String, PathBuf)>,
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
    /// See [`Source::is_single`].
    pub is_single: bool,
}

/// The facts about one mount.
#[derive(Clone)]
pub(super) struct Source {
    pub mount: ProjectMount,
    /// What this computer has at the source.
    pub kind: PathKind,
    /// The digest of a file that is mounted without `:ro`.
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

/// Returns `true` if a node has content at a source that this computer does not have.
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

pub(super) async fn gather(
    context: &Context,
    stack: &Stack,
    current: &StackState,
    removed: &[Service],
    cluster: &ClusterInfo,
) -> Result<Facts> {
    let names = Names::new(&stack.name, &stack.project_mounts.dir, &stack.project_mounts.mounts);
    let copies: VolumeCopyList = context.engine.get(Route::new("/drover/volumes")).await?;
    let (mut sources, mut queries) = (Vec::new(), Vec::new());
    for mount in &stack.project_mounts.mounts {
        let service = stack.services.iter().find(|service| service.spec.name == mount.service);
        let placement = service.and_then(|service| service.spec.task_template.placement.clone());
        queries.push(HostPathQuery { placement, paths: Vec::new() });
        let kind = tree::kind(&mount.source);
        // A file that several replicas mount is configuration.
        let binds_several = kind != PathKind::File && super::protects_volumes(cluster);
        sources.push(Source {
            mount: mount.clone(),
            kind,
            digest: file_digest(mount),
            is_single: service
                .is_some_and(|it| is_single(it, current) || binds_several && keeps_one_copy(it, current)),
            eligible: BTreeSet::new(),
        });
    }
    for (sources, queries) in sources.chunks_mut(BATCH_SIZE).zip(queries.chunks(BATCH_SIZE)) {
        for (source, nodes) in sources.iter_mut().zip(query(context, queries.to_vec()).await?) {
            source.eligible = nodes.into_iter().map(|node| node.node_id).collect();
        }
    }
    let mounted = current.services.iter().flat_map(|service| mounts_of(&service.spec));
    let labeled = |mount: &Mount| Some((mount.source.clone(), source_label(mount)?));
    let targets = stack.services.iter().flat_map(|service| {
        mounts_of(&service.spec).map(move |mount| (service.spec.name.clone(), PathBuf::from(&mount.target)))
    });
    let mut orphans: BTreeSet<String> = current.services.iter().map(|it| it.spec.name.clone()).collect();
    orphans.retain(|name| stack.services.iter().all(|it| it.spec.name != *name));
    orphans.retain(|name| removed.iter().all(|it| it.spec.name != *name));
    let mut facts = Facts {
        orphans,
        project: context.engine.get(Route::new(format!("/drover/stacks/{}/project", stack.name))).await?,
        names,
        sources,
        nodes: Vec::new(),
        volumes: copies.volumes.iter().map(|copy| copy.name.clone()).collect(),
        mounted_volumes: mounted.filter_map(labeled).collect(),
        services: current
            .services
            .iter()
            .map(|it| (it.spec.name.clone(), running_service(&it.spec)))
            .collect(),
        bindings: copies.volumes.into_iter().filter(|copy| model::is_host_directory(&copy.name)).collect(),
        targets: targets.collect(),
    };
    facts.nodes = ask_all_nodes(context, super::record::possible_paths(&facts)).await?;
    Ok(facts)
}

async fn ask_all_nodes(context: &Context, paths: BTreeSet<String>) -> Result<Vec<NodePaths>> {
    let mut nodes: BTreeMap<String, NodePaths> = BTreeMap::new();
    for paths in Vec::from_iter(paths).chunks(BATCH_SIZE) {
        let everywhere = HostPathQuery { placement: None, paths: paths.to_vec() };
        for mut node in query(context, vec![everywhere]).await?.into_iter().flatten() {
            let paths = std::mem::take(&mut node.paths);
            nodes.entry(node.node_id.clone()).or_insert(node).paths.extend(paths);
        }
    }
    Ok(nodes.into_values().collect())
}

pub(super) async fn query(context: &Context, queries: Vec<HostPathQuery>) -> Result<Vec<Vec<NodePaths>>> {
    let response: Result<HostPaths, Error> =
        context.engine.post(Route::new("/drover/host-paths"), &HostPathsRequest { queries }).await;
    match response {
        Err(Error::ErrorResponse { status: StatusCode::FORBIDDEN, .. }) => Ok(Vec::new()),
        response => Ok(response.context("ask the nodes for the paths of the project")?.results),
    }
}

fn file_digest(mount: &ProjectMount) -> Option<String> {
    let metadata = mount.source.metadata().ok()?;
    if mount.is_read_only || !metadata.is_file() || metadata.len() > project_archive::BYTES_MAX {
        return None;
    }
    Some(Digest::of(&std::fs::read(&mount.source).ok()?).to_string())
}

/// Returns `true` if a cluster that protects volumes binds the several replicas of a service to one node.
fn keeps_one_copy(service: &compose::Service, current: &StackState) -> bool {
    let spec = &service.spec;
    let inherited =
        current.service(&spec.name).filter(|_| !spec.labels.contains_key(label::ACCEPT_RISKS.name));
    let accepted = Risk::accepted_in(&inherited.map_or(spec, |it| &it.spec).labels);
    super::has_several_replicas(service, current)
        && !accepted.contains(&Risk::SeparateCopies)
        && !accepted.contains(&Risk::SplitDirectory)
        && spec.task_template.placement.as_ref().is_none_or(|placement| placement.max_replicas == 0)
}

pub(super) fn is_single(service: &compose::Service, current: &StackState) -> bool {
    let spec = &service.spec;
    let scaled = current.service(&spec.name).filter(|_| !service.has_replicas()).map_or(spec, |it| &it.spec);
    is_single_spec(spec, scaled)
}

/// `scaled` has the number of replicas.
fn is_single_spec(spec: &ServiceSpec, scaled: &ServiceSpec) -> bool {
    spec.mode.global.is_none()
        && spec.mode.global_job.is_none()
        && scaled.mode.replicated.and_then(|mode| mode.replicas).is_none_or(|replicas| replicas <= 1)
        && spec.autoscale_bounds().is_none_or(|bounds| bounds.max <= 1)
        && !spec.labels.contains_key(label::VOLUMES.name)
}

pub(super) fn running_service(spec: &ServiceSpec) -> RunningService {
    RunningService {
        is_single: is_single_spec(spec, spec),
        archives: mounts_of(spec)
            .filter_map(|it| Some((PathBuf::from(&it.target), source_label(it)?)))
            .collect(),
        read_only: mounts_of(spec).filter(|it| it.read_only).map(|it| PathBuf::from(&it.target)).collect(),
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
