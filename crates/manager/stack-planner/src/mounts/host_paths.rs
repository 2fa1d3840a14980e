//! The checks that nodes have the host paths of a stack, and that these have the edits of the project.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use engine_json::{
    FileAction, GitStatus, NodePaths, PathKind, ProjectFile, ProjectFileKind, ProjectMount, ServiceSpec,
    SourceContent,
};

use super::MountMessage;
use super::conversion::Converter;
use super::decision::writes;
use super::facts::{Source, has, lacks, mounts_of, overlaps, status};
use super::host_directories::bound_nodes;
use super::nodes::node_names;

impl<'p> Converter<'p, '_> {
    /// `bindings` are the nodes to which the deployment binds host paths.
    pub(super) fn check_host_paths(&mut self, spec: &ServiceSpec, bindings: &BTreeMap<String, String>) {
        for (source, decision) in self.decisions_of(&spec.name) {
            let Some(host) = decision.host_path() else { continue };
            let nodes = self.possible_nodes(source, bindings);
            let mut options =
                mounts_of(spec).filter(|it| it.target == source.mount.target).flat_map(|it| &it.bind_options);
            if !options.any(|it| it.create_mountpoint) {
                self.warnings.extend(missing_path(&source.mount, host, &nodes));
            }
            if self.follows_project(source, host) {
                self.check_edits(source, host, nodes);
            }
        }
    }

    /// Returns the nodes that match the placement of a service, and have its bound host paths.
    fn possible_nodes(&self, source: &Source, bindings: &BTreeMap<String, String>) -> Vec<&'p NodePaths> {
        let (facts, mut bound) = (self.facts, Vec::new());
        for path in self.decisions_of(&source.mount.service).into_iter().filter_map(|it| it.1.host_path()) {
            bound.extend(bound_nodes(facts, path));
            bound.extend(
                bindings.iter().filter(|(dir, _)| overlaps(Path::new(dir), path)).map(|(_, node)| node),
            );
        }
        let mut nodes = facts.eligible(source);
        nodes.retain(|node| !source.is_single || bound.is_empty() || bound.contains(&&node.node_id));
        nodes
    }

    /// Returns `true` if the author expects the files of this checkout in a host path. With `x-ship: false`, that holds only
    /// for a path of another checkout which no service writes.
    fn follows_project(&self, source: &Source, host: &Path) -> bool {
        let path = &source.mount.source;
        let around = || self.decisions.iter().filter(|it| path.starts_with(&it.0.mount.source));
        let is_explicit = around().any(|it| it.0.mount.upload == Some(false));
        source.mount.is_relative && (!is_explicit || host != path && !around().any(writes))
    }

    /// Refuses the deployment if a node that runs the service lacks a file of the project, or has another version of it.
    fn check_edits(&mut self, source: &Source, host: &Path, mut nodes: Vec<&NodePaths>) {
        let running = self.facts.services.get(&source.mount.service).map(|it| &it.nodes);
        let own = self.own_nodes(&source.mount.source, host);
        nodes.retain(|node| !own.contains(node));
        // The status of a path is also unknown to a user who may not read it.
        nodes.retain(|node| {
            status(node, host).kind != PathKind::Unknown
                && running.is_none_or(|ids| ids.is_empty() || ids.contains(&node.node_id))
        });
        if nodes.is_empty() || !matches!(source.kind, PathKind::File | PathKind::Directory) {
            return;
        }
        let packed = self.source(&source.mount.source, SourceContent::ExistingVolume);
        let Some(files) = packed.and_then(|it| it.archive.as_ref()).and_then(|it| self.files(it)) else {
            return;
        };
        for node in nodes {
            let edits = self.edits(source, files, node, host);
            if !edits.is_empty() {
                let names = format::abridged(edits.iter().map(|it| self.facts.names.relative(it)).collect());
                let text = format!(
                    "your version of {} cannot arrive, since the stack keeps the host path {} on node {}: set \
                     `bind: {{x-ship: true}}` to deliver your files and keep its data, or mount the absolute path",
                    names.join(", "),
                    host.display(),
                    node.node
                );
                return self.refuse(source, &text);
            }
        }
    }

    /// Returns the files that Git does not ignore, and that a host path lacks in this version.
    fn edits(
        &mut self,
        source: &Source,
        files: &[ProjectFile],
        node: &NodePaths,
        host: &Path,
    ) -> Vec<PathBuf> {
        let key = (node.node_id.clone(), host.display().to_string());
        let Some(plan) = self.planner.observed.host_files.get(&key) else {
            self.planner.queries.nodes.host_files.insert(key, files.to_vec());
            return Vec::new();
        };
        let actions: BTreeMap<&String, FileAction> =
            plan.changes.iter().map(|it| (&it.path, it.action)).collect();
        let edited = files.iter().filter(|file| {
            file.kind != ProjectFileKind::Directory
                && file.git_status != Some(GitStatus::Ignored)
                && matches!(actions.get(&file.path), Some(FileAction::Add | FileAction::Conflict))
        });
        let root = &source.mount.source;
        let paths = edited
            .map(|file| if source.kind == PathKind::File { root.clone() } else { root.join(&file.path) });
        paths.filter(|path| !self.planner.request.project.compose_files.contains(path)).collect()
    }
}

/// Returns the warning about those of the nodes that lack a host path.
pub(super) fn missing_path(mount: &ProjectMount, host: &Path, nodes: &[&NodePaths]) -> Option<MountMessage> {
    let missing = node_names(nodes.iter().copied().filter(|node| lacks(node, host)))?;
    let remedy = match node_names(nodes.iter().copied().filter(|node| has(node, host))) {
        Some(owners) => format!("create it there, or add a placement constraint for a node that has it ({owners})"),
        None if mount.is_relative => "create it there or, for the files of this computer, set `bind: {x-ship: true}`".to_owned(),
        None if mount.is_read_only => {
            "create it there, remove the mount, or set `bind: {create_host_path: true}` for an empty directory".to_owned()
        }
        None => format!(
            "for new data, write `NAME:{}` and add NAME under `volumes` at the top; or create the path on one node, \
             and add a placement constraint",
            mount.target
        ),
    };
    let (host, service) = (host.display(), &mount.service);
    let text =
        format!("the host path {host} is missing on {missing}, where tasks of {service} fail: {remedy}");
    Some(MountMessage::new(mount, &text))
}
