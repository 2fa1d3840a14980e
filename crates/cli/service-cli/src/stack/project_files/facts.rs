//! What the cluster and this computer have at the sources of a project's mounts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use client::{Context, Error, Route};
use compose::{ProjectMount, Stack};
use engine_json::container::VolumeCopyList;
use engine_json::{
    HostPathQuery, HostPaths, HostPathsRequest, Mount, NodePaths, PathKind, PathStatus, ServiceSpec,
};
use http::StatusCode;
use image_reference::ProjectArchive;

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
    /// The project volumes that running services mount, with the values of their source labels.
    pub mounted_volumes: BTreeMap<String, String>,
}

/// The facts about one mount.
pub(super) struct Source {
    pub mount: ProjectMount,
    /// What this computer has at the source.
    pub kind: PathKind,
    pub running: Option<Running>,
    /// The ids of the nodes that match the placement of the service.
    pub eligible: BTreeSet<String>,
}

/// What a running service mounts.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Running {
    HostPath(PathBuf),
    Shipped(ProjectArchive),
    Volume(String),
}

impl Source {
    /// Returns `true` if the service can create files in the source.
    pub(super) fn is_writable_directory(&self) -> bool {
        !self.mount.is_read_only && matches!(self.kind, PathKind::Directory | PathKind::Missing)
    }
}

impl Facts {
    /// Returns the nodes that match the placement of a service, or all nodes if none does yet.
    pub(super) fn eligible(&self, source: &Source) -> Vec<&NodePaths> {
        let is_eligible =
            |node: &&NodePaths| source.eligible.is_empty() || source.eligible.contains(&node.node_id);
        self.nodes.iter().filter(is_eligible).collect()
    }
}

pub(super) fn status(node: &NodePaths, path: &Path) -> PathStatus {
    node.paths.get(&*path.to_string_lossy()).copied().unwrap_or_default()
}

/// Returns `true` if a node has answered that it has a path.
pub(super) fn has(node: &NodePaths, path: &Path) -> bool {
    !matches!(status(node, path).kind, PathKind::Missing | PathKind::Unknown)
}

/// Returns `true` if a node has answered that it does not have a path.
pub(super) fn lacks(node: &NodePaths, path: &Path) -> bool {
    status(node, path).kind == PathKind::Missing
}

fn mounts_of(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    spec.task_template.container_spec.iter().flat_map(|container| &container.mounts)
}

pub(super) async fn gather(context: &Context, stack: &Stack, current: &StackState) -> Result<Facts> {
    let names = Names::new(&stack.name, &stack.project_mounts.dir, &stack.project_mounts.mounts);
    let copies: VolumeCopyList = context.engine.get(Route::new("/drover/volumes")).await?;
    let (mut sources, mut paths, mut queries) = (Vec::new(), BTreeSet::new(), Vec::new());
    for mount in &stack.project_mounts.mounts {
        let running = running_mount(mount, &names, stack, current)
            .map_or_else(|| bound_directory(mount, &names, &copies), classify);
        if let Some(Running::HostPath(path)) = &running {
            paths.insert(path.display().to_string());
        }
        paths.insert(mount.source.display().to_string());
        let service = stack.services.iter().find(|service| service.spec.name == mount.service);
        let placement = service.and_then(|service| service.spec.task_template.placement.clone());
        queries.push(HostPathQuery { placement, paths: Vec::new() });
        sources.push(Source {
            mount: mount.clone(),
            kind: tree::kind(&mount.source),
            running,
            eligible: BTreeSet::new(),
        });
    }
    for (sources, queries) in sources.chunks_mut(BATCH_SIZE).zip(queries.chunks(BATCH_SIZE)) {
        for (source, nodes) in sources.iter_mut().zip(query(context, queries.to_vec()).await?) {
            source.eligible = nodes.into_iter().map(|node| node.node_id).collect();
        }
    }
    let mut nodes: BTreeMap<String, NodePaths> = BTreeMap::new();
    for paths in Vec::from_iter(paths).chunks(BATCH_SIZE) {
        let everywhere = HostPathQuery { placement: None, paths: paths.to_vec() };
        for mut node in query(context, vec![everywhere]).await?.into_iter().flatten() {
            let paths = std::mem::take(&mut node.paths);
            nodes.entry(node.node_id.clone()).or_insert(node).paths.extend(paths);
        }
    }
    let mounted = current.services.iter().flat_map(|service| mounts_of(&service.spec));
    let labeled = |mount: &Mount| {
        let value = model::Mount::try_from(mount.clone()).ok()?.project_source()?.to_owned();
        Some((mount.source.clone(), value))
    };
    Ok(Facts {
        names,
        sources,
        nodes: nodes.into_values().collect(),
        volumes: copies.volumes.into_iter().map(|copy| copy.name).collect(),
        mounted_volumes: mounted.filter_map(labeled).collect(),
    })
}

pub(super) async fn query(context: &Context, queries: Vec<HostPathQuery>) -> Result<Vec<Vec<NodePaths>>> {
    let response: Result<HostPaths, Error> =
        context.engine.post(Route::new("/drover/host-paths"), &HostPathsRequest { queries }).await;
    match response {
        Err(Error::ErrorResponse { status: StatusCode::FORBIDDEN, .. }) => Ok(Vec::new()),
        response => Ok(response.context("ask the nodes for the paths of the project")?.results),
    }
}

/// Returns the mount of the running service at the same target. After a change of the target or of the service's name,
/// that is a bind mount of the same source that the files no longer have.
fn running_mount<'c>(
    mount: &ProjectMount,
    names: &Names,
    stack: &Stack,
    current: &'c StackState,
) -> Option<&'c Mount> {
    let own = current.service(&mount.service).and_then(|service| mount_at(&service.spec, &mount.target));
    let suffix = names.suffix(&mount.source);
    own.or_else(|| {
        current.services.iter().find_map(|service| {
            let desired = stack.services.iter().find(|desired| desired.spec.name == service.spec.name);
            let is_own = service.spec.name == mount.service && suffix.file_name().is_some();
            mounts_of(&service.spec).find(|old| {
                old.kind == "bind"
                    && Path::new(&old.source).ends_with(suffix)
                    && (is_own || old.target == mount.target)
                    && desired.is_none_or(|desired| mount_at(&desired.spec, &old.target).is_none())
            })
        })
    })
}

/// Returns the host directory to which a removed service is still bound, unless a project volume has replaced it.
fn bound_directory(mount: &ProjectMount, names: &Names, copies: &VolumeCopyList) -> Option<Running> {
    let (suffix, volume) = (names.suffix(&mount.source), names.volume(&mount.source));
    if suffix.file_name().is_none() || copies.volumes.iter().any(|copy| copy.name == volume) {
        return None;
    }
    let copy = copies.volumes.iter().find(|copy| {
        model::is_host_directory(&copy.name)
            && Path::new(&copy.name).ends_with(suffix)
            && copy.replicas.iter().any(|replica| replica.split('.').next() == Some(mount.service.as_str()))
    })?;
    Some(Running::HostPath(PathBuf::from(&copy.name)))
}

fn mount_at<'s>(spec: &'s ServiceSpec, target: &str) -> Option<&'s Mount> {
    mounts_of(spec).find(|mount| Path::new(&mount.target) == Path::new(target))
}

fn classify(mount: &Mount) -> Option<Running> {
    match mount.kind.as_str() {
        "" | "bind" => Some(Running::HostPath(PathBuf::from(&mount.source))),
        "image" => ProjectArchive::parse(&mount.source).map(Running::Shipped),
        "volume" if !mount.source.is_empty() => Some(Running::Volume(mount.source.clone())),
        _ => None,
    }
}
