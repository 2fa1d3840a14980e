//! Warnings about decisions, and lists of changed files.

use std::collections::BTreeMap;
use std::path::Path;

use engine_json::{NodePaths, PathKind, ProjectFile};

use super::MountMessage;
use super::decision::{Decided, Decision, has_uploaded_files, writes};
use super::facts::{Facts, Source, has_other_content, lacks};
use super::fallbacks;
use super::host_directories::{DataPath, is_created, possible_nodes};

const UPLOAD_REMEDY: &str = "to use the files of this computer instead, set `bind: {x-ship: true}`";

/// Returns a warning wherever a service gets other files than its author may expect.
pub(super) fn warnings(facts: &Facts, decisions: &[Decided], data: &[DataPath<'_>]) -> Vec<MountMessage> {
    let mut warnings = Vec::new();
    for (source, decision) in decisions {
        let own = match decision {
            Decision::HostPath(path)
                if *path == source.mount.source && is_created(facts, decisions, source, path) =>
            {
                None
            }
            Decision::HostPath(path) => of_host_path(facts, data, source, path),
            Decision::Uploaded => of_uploaded(facts, source, decisions).map(str::to_owned),
            Decision::Volume(_) | Decision::FileVolume => None,
        };
        let name = facts.names.relative(&source.mount.source);
        warnings.extend(own.map(|text| MountMessage::new(&source.mount, &format!("{name} {text}"))));
    }
    warnings
}

fn of_host_path(facts: &Facts, data: &[DataPath<'_>], source: &Source, path: &Path) -> Option<String> {
    let shown = path.display();
    if path != source.mount.source {
        // Only a path that no service writes follows the project to another checkout.
        let remedy = if source.mount.is_read_only { "" } else { "add `:ro` if no service writes to it, " };
        return Some(format!(
            "stays the host path {shown}, which the stack still needs, so edits here do not arrive: {remedy}write an \
             absolute path or, {UPLOAD_REMEDY}"
        ));
    }
    if fallbacks::is_wanted(facts, source) {
        let differs = |node: &&NodePaths| source.digest.is_some() && has_other_content(node, source);
        let nodes = node_names(facts.eligible(source).into_iter().filter(differs))?;
        return Some(format!(
            "is the host path {shown}, which has other files on {nodes}: update them there or, {UPLOAD_REMEDY}"
        ));
    }
    missing_host_path(source, possible_nodes(facts, data, source))
}

/// Returns the warning about those of the nodes that lack a source and get no archive instead.
pub(super) fn missing_host_path(source: &Source, nodes: Vec<&NodePaths>) -> Option<String> {
    let (path, shown) = (&source.mount.source, source.mount.source.display());
    let nodes = node_names(nodes.into_iter().filter(|node| lacks(node, path)))?;
    (!source.mount.has_host_options).then(|| format!(
        "is the host path {shown}, which is missing on {nodes}, where tasks fail: add a placement constraint for a \
         node with the data or, {UPLOAD_REMEDY}"
    ))
}

fn of_uploaded(facts: &Facts, source: &Source, decisions: &[Decided]) -> Option<&'static str> {
    if source.kind == PathKind::Missing {
        let has_writer =
            decisions.iter().any(|it| writes(it) && it.0.mount.source.starts_with(&source.mount.source));
        // Files that are mounted already are not replaced by an empty directory: that deployment is refused.
        return (!has_writer && !has_uploaded_files(facts, source))
            .then_some("does not exist, so an empty directory is mounted: create it, and deploy again");
    }
    let is_written =
        decisions.iter().any(|it| writes(it) && source.mount.source.starts_with(&it.0.mount.source));
    if is_written && source.mount.upload.is_none() {
        return Some(
            "stays uploaded, and does not show what services write there: confirm it with `bind: {x-ship: true}`",
        );
    }
    (!source.mount.is_read_only).then_some(
        "is uploaded read-only: add `:ro` or, if the service writes to it, set `bind: {x-ship: true}` to keep it in a volume",
    )
}

pub(super) fn node_names<'n>(nodes: impl Iterator<Item = &'n NodePaths>) -> Option<String> {
    let mut names: Vec<String> = nodes.map(|node| node.node.clone()).collect();
    names.sort();
    (!names.is_empty()).then(|| format::abridged(names).join(", "))
}

/// Returns a line for each entry that differs between two versions of a source.
pub(super) fn changes(source: &str, old: &[ProjectFile], new: &[ProjectFile]) -> Vec<String> {
    let mut versions: BTreeMap<&str, [Option<&ProjectFile>; 2]> = BTreeMap::new();
    for (index, files) in [old, new].into_iter().enumerate() {
        for file in files {
            versions.entry(&file.path).or_default()[index] = Some(file);
        }
    }
    let mut lines = Vec::new();
    for (path, [old, new]) in versions {
        let verb = match (old, new) {
            _ if old == new => continue,
            (None, _) => "added",
            (_, None) => "removed",
            (Some(_), Some(_)) => "changed",
        };
        let path = format!("{}/{path}", source.trim_end_matches('/'));
        lines.push(format!("{verb} {}", format::escape::line(path.trim_end_matches('/'))));
    }
    lines
}
