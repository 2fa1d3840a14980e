//! Warnings about decisions, and lists of changed files; pure.

use std::collections::BTreeMap;
use std::path::Path;

use compose::Problem;
use engine_json::{NodePaths, PathKind, ProjectFile};

use super::decision::{Decided, Decision, writes};
use super::facts::{Facts, Source, lacks};

/// The maximum number of files or nodes in a message.
const LISTED_MAX: usize = 10;
const UPLOAD_REMEDY: &str = "to use the files of this computer instead, set `bind: {x-ship: true}`";

/// Returns a warning wherever a service gets other files than its author may expect.
pub(super) fn warnings(facts: &Facts, decisions: &[Decided]) -> Vec<Problem> {
    let mut warnings = Vec::new();
    for (source, decision) in decisions {
        let own = match decision {
            Decision::HostPath(path) => of_host_path(facts, source, path),
            Decision::Uploaded => of_uploaded(source, decisions).map(str::to_owned),
            Decision::Volume(_) | Decision::FileVolume => None,
        };
        let name = facts.names.relative(&source.mount.source);
        warnings.extend(own.map(|text| source.mount.at.problem(format!("{name} {text}"))));
    }
    warnings
}

fn of_host_path(facts: &Facts, source: &Source, path: &Path) -> Option<String> {
    let shown = path.display();
    if path != source.mount.source {
        return Some(format!(
            "stays the host path {shown}, which the stack has used so far, so edits here do not arrive: write an \
             absolute path or, {UPLOAD_REMEDY}"
        ));
    }
    let nodes = node_names(facts.eligible(source).into_iter().filter(|node| lacks(node, path)))?;
    (!source.mount.has_host_options).then(|| format!(
        "is the host path {shown}, which is missing on {nodes}, where tasks fail: add a placement constraint for a \
         node with the data or, {UPLOAD_REMEDY}"
    ))
}

fn of_uploaded(source: &Source, decisions: &[Decided]) -> Option<&'static str> {
    if source.kind == PathKind::Missing {
        let has_writer =
            decisions.iter().any(|it| writes(it) && it.0.mount.source.starts_with(&source.mount.source));
        return (!has_writer)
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
    (!names.is_empty()).then(|| abridged(names).join(", "))
}

/// Replaces the end of a long list by its length.
pub(super) fn abridged(mut items: Vec<String>) -> Vec<String> {
    if items.len() > LISTED_MAX {
        let omitted = items.split_off(LISTED_MAX).len();
        items.push(format!("and {omitted} more"));
    }
    items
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
