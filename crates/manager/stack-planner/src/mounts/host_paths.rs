//! The checks that nodes have the host paths of a stack, and that these have the edits of the project.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engine_json::{
    DeliveryPlan, FileAction, GitStatus, NodePaths, PathKind, ProjectFile, ProjectFileKind, ProjectMount,
    Risk, RiskFinding, ServiceSpec, SourceContent,
};
use model::{NodeId, TaskState};

use super::MountMessage;
use super::conversion::Converter;
use super::decision::writes;
use super::facts::{Source, has, lacks, mounts_of, overlaps};
use super::host_directories::bound_nodes;
use super::nodes::node_names;
use crate::origin::digest;

impl<'p> Converter<'p, '_> {
    /// Returns `true` if a host path has an edit that the service does not run yet. `bindings` are the nodes to which the
    /// deployment binds host paths.
    pub(super) fn check_host_paths(
        &mut self,
        spec: &ServiceSpec,
        bindings: &BTreeMap<String, String>,
    ) -> bool {
        let mut is_outdated = false;
        for (source, decision) in self.decisions_of(&spec.name) {
            let Some(host) = decision.host_path() else { continue };
            let nodes = self.possible_nodes(source, bindings);
            let mut options =
                mounts_of(spec).filter(|it| it.target == source.mount.target).flat_map(|it| &it.bind_options);
            if !options.any(|it| it.create_mountpoint) {
                self.warnings.extend(missing_path(&source.mount, host, &nodes));
            }
            if self.follows_project(source, host)
                && matches!(source.kind, PathKind::File | PathKind::Directory)
            {
                is_outdated |= self.check_edits(source, host, &nodes) == Some(true);
            }
        }
        is_outdated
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

    /// Compares a source with its host path on the nodes of its service. An edit that is not there is a risk. Returns `true`
    /// if one is there, and is newer than the tasks.
    fn check_edits(&mut self, source: &Source, host: &Path, possible: &[&NodePaths]) -> Option<bool> {
        let (path, mut nodes) = (&source.mount.source, self.task_times(&source.mount.service));
        if nodes.is_empty() {
            nodes.extend(possible.iter().filter(|it| has(it, host)).map(|it| (it.node_id.clone(), i64::MAX)));
        }
        let own = self.own_nodes(path, host);
        let is_own = |id: &String| own.iter().any(|node| node.node_id == *id);
        let packed = self.source(path, SourceContent::ExistingVolume)?;
        if let Some(error) = &packed.error
            && source.mount.home.is_none()
            && !nodes.keys().all(is_own)
        {
            self.add_risk(
                source,
                lost_edit(host, &format!("which cannot be compared with your files: {error}")),
            );
        }
        let files = self.files(packed.archive.as_ref()?)?;
        let is_written = self.decisions.iter().any(|it| writes(it) && overlaps(&it.0.mount.source, path));
        let compose_files = &self.planner.request.project.compose_files;
        let mut own_files: Vec<&ProjectFile> = files.iter().collect();
        own_files.retain(|file| !compose_files.contains(&path.join(&file.path)));
        // The application changes the other files of a written path too.
        let mut code =
            Vec::from_iter(own_files.iter().copied().filter(|file| !is_written || is_tracked(file)));
        let changed = self.changed_host_files(source, host, own_files, !is_written);
        // It may also rewrite a tracked file at each start, whose time then is no sign of an edit.
        if is_written && !changed.files.iter().any(|file| is_tracked(file)) {
            code.clear();
        }
        let mut is_outdated = false;
        for (node, started_at) in nodes {
            let key = (node.clone(), host.display().to_string());
            let Some(plan) = self.planner.observed.host_files.get(&key) else {
                self.planner.queries.nodes.host_files.insert(key, files.clone());
                continue;
            };
            is_outdated |=
                code.iter().any(|file| plan.changed_at.get(&file.path).is_some_and(|it| *it > started_at));
            if !is_own(&node)
                && let Some(reason) = self.difference(source, &changed, plan)
            {
                self.add_risk(source, lost_edit(host, &reason));
                break;
            }
        }
        Some(is_outdated)
    }

    /// Returns the nodes of a service, each with the time of its oldest running task, or else of the last task of a job.
    fn task_times(&self, service: &str) -> BTreeMap<String, i64> {
        let view = self.planner.view;
        let mut tasks = Vec::from_iter(
            view.service_by_name(service).into_iter().flat_map(|it| view.tasks_of_service(it.id)),
        );
        tasks.sort_by_key(|task| task.meta.created_at);
        let running = tasks.iter().rev().filter(|task| task.desired_state == TaskState::Running);
        let time = |node: Option<NodeId>, nanoseconds: i64| Some((node?.to_string(), nanoseconds));
        let mut times =
            BTreeMap::from_iter(running.filter_map(|task| time(task.node, task.meta.created_at.0)));
        if times.is_empty() {
            times.extend(tasks.last().and_then(|task| time(task.node, task.meta.created_at.0)));
        }
        times
    }

    /// Leaves out what the last deployment has had too, and records the files for the next one.
    fn changed_host_files<'f>(
        &mut self,
        source: &Source,
        host: &Path,
        mut files: Vec<&'f ProjectFile>,
        is_unwritten: bool,
    ) -> ChangedFiles<'f> {
        files.retain(|it| it.kind != ProjectFileKind::Directory && it.git_status != Some(GitStatus::Ignored));
        let record = self.planner.view.stack_record(self.planner.stack);
        let earlier = record.and_then(|record| record.deployments.input_of(&source.mount.service));
        let mut is_unchanged = |files: &[&ProjectFile]| {
            let lines = Vec::from_iter(files.iter().map(|file| (&file.path, &file.digest)));
            let digest = digest(&serde_json::json!([host.to_string_lossy(), lines]).to_string());
            self.host_files.insert(digest);
            earlier.is_some_and(|input| input.host_files.contains(&digest))
        };
        // Checkouts of one commit differ in their untracked files.
        let (tracked, untracked): (Vec<&ProjectFile>, Vec<&ProjectFile>) =
            files.iter().copied().partition(|it| is_tracked(it));
        let has_git = !tracked.is_empty();
        match (is_unchanged(&files), has_git && is_unchanged(&tracked)) {
            (true, _) => ChangedFiles { files: Vec::new(), may_delete: false },
            (false, true) => ChangedFiles { files: untracked, may_delete: false },
            // Without Git, nothing tells a deleted file from one that the application has written.
            (false, false) => ChangedFiles { files, may_delete: has_git || is_unwritten },
        }
    }

    /// Returns the words that say which edits a node lacks.
    fn difference(
        &mut self,
        source: &Source,
        changed: &ChangedFiles<'_>,
        plan: &DeliveryPlan,
    ) -> Option<String> {
        if !plan.error.is_empty() && (changed.may_delete || !changed.files.is_empty()) {
            return Some(format!("which cannot be compared with your files: {}", plan.error));
        }
        let differing =
            plan.changes.iter().filter(|it| matches!(it.action, FileAction::Add | FileAction::Conflict));
        let differing = BTreeSet::from_iter(differing.map(|it| &it.path));
        let mut names =
            Vec::from_iter(changed.files.iter().map(|it| &it.path).filter(|it| differing.contains(it)));
        let (root, request) = (&source.mount.source, self.planner.request);
        if changed.may_delete && !plan.extra_files.is_empty() {
            let Some(deleted) = request.project.deleted_files.get(root) else {
                let query = self.planner.queries.client.extra_files.entry(root.clone()).or_default();
                query.extend(plan.extra_files.iter().cloned());
                return None;
            };
            names.extend(plan.extra_files.iter().filter(|name| deleted.contains(*name)));
        }
        let path = |name: &String| if source.kind == PathKind::File { root.clone() } else { root.join(name) };
        let paths = Vec::from_iter(names.into_iter().map(path));
        (!paths.is_empty())
            .then(|| format!("where your edit of {} cannot arrive", self.facts.names.listed(&paths)))
    }
}

/// What may have changed in a source since the last deployment.
struct ChangedFiles<'f> {
    files: Vec<&'f ProjectFile>,
    may_delete: bool,
}

fn is_tracked(file: &ProjectFile) -> bool {
    file.kind != ProjectFileKind::Directory && file.git_status == Some(GitStatus::Tracked)
}

fn lost_edit(host: &Path, reason: &str) -> RiskFinding {
    RiskFinding::new(
        Risk::FileConflict,
        format::escape::line(&format!("it keeps the host path {}, {reason}", host.display())).into_owned(),
        "deploy from the checkout of its node, or first set `bind: {x-ship: true}` and deploy that without the edit",
    )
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
