//! Warnings about decisions, and lists of changed files; pure.

use std::collections::BTreeMap;
use std::path::Path;

use compose::Problem;
use engine_json::{NodePaths, PathKind, ProjectFile};

use super::decision::{Decided, Decision};
use super::facts::{Facts, Running, Source, lacks};

/// The maximum number of files or nodes in a message.
const LISTED_MAX: usize = 10;
const SHIP_REMEDY: &str = "to use the files of this computer instead, set `bind: {x-ship: true}`";

/// Returns a warning wherever a service gets other files than its author may expect.
pub(super) fn warnings(facts: &Facts, decisions: &[Decided<'_>]) -> Vec<Problem> {
    let mut warnings = Vec::new();
    for (source, decision) in decisions {
        let own = match decision {
            Decision::HostPath(path) => of_host_path(facts, source, path),
            Decision::Shipped => (!source.mount.is_read_only).then(|| {
                "is shipped read-only: add `:ro`, or mount its directory if the service writes to it"
                    .to_owned()
            }),
            Decision::Volume(root) => of_volume(facts, source, root),
        };
        let texts = [
            own,
            of_replaced_data(facts, source, decision),
            of_inner_data(facts, source, decision, decisions),
        ];
        let name = facts.names.relative(&source.mount.source);
        warnings.extend(
            texts.into_iter().flatten().map(|text| source.mount.at.problem(format!("{name} {text}"))),
        );
    }
    warnings
}

fn of_host_path(facts: &Facts, source: &Source, path: &Path) -> Option<String> {
    let shown = path.display();
    if path != source.mount.source {
        return Some(format!(
            "stays the host path {shown}, which the stack mounts already, so edits here do not arrive: write an \
             absolute path or, {SHIP_REMEDY}"
        ));
    }
    let nodes = node_names(facts.eligible(source).into_iter().filter(|node| lacks(node, path)))?;
    (!source.mount.has_host_options).then(|| format!(
        "is the host path {shown}, which is missing on {nodes}, where tasks fail: add a placement constraint for a \
         node with the data or, {SHIP_REMEDY}"
    ))
}

fn of_volume(facts: &Facts, source: &Source, root: &Path) -> Option<String> {
    let is_first_use = source.running != Some(Running::Volume(facts.names.volume(root)));
    let nodes = node_names(facts.nodes.iter().filter(|node| !lacks(node, root)));
    if let Some(nodes) =
        nodes.filter(|_| is_first_use && root == source.mount.source && source.mount.ship.is_none())
    {
        return Some(format!(
            "becomes a volume, although these nodes may have data at {}: {nodes}. To use that data, set \
             `bind: {{x-ship: false}}` and a placement constraint",
            root.display()
        ));
    }
    let has_writer =
        facts.sources.iter().any(|it| it.is_writable_directory() && it.mount.source.starts_with(root));
    (source.kind == PathKind::Missing && !has_writer).then(|| {
        "does not exist, and no service writes to it: to ship it, create it and set `bind: {x-ship: true}`".to_owned()
    })
}

fn of_replaced_data(facts: &Facts, source: &Source, decision: &Decision) -> Option<String> {
    let earlier = match source.running.as_ref()? {
        Running::Shipped(_) => None,
        Running::HostPath(path) => {
            let may_have_data =
                !source.mount.is_read_only && facts.nodes.iter().any(|node| !lacks(node, path));
            (may_have_data && !matches!(decision, Decision::HostPath(_)))
                .then(|| format!("host path {}", path.display()))
        }
        Running::Volume(name) => {
            let is_kept = matches!(decision, Decision::Volume(root) if facts.names.volume(root) == *name);
            (!is_kept).then(|| format!("volume {name}"))
        }
    }?;
    Some(format!(
        "replaces a mount: {} no longer mounts the {earlier}, whose data is neither copied nor deleted",
        source.mount.service
    ))
}

fn of_inner_data(
    facts: &Facts,
    source: &Source,
    decision: &Decision,
    decisions: &[Decided<'_>],
) -> Option<String> {
    let is_separate = |other: &Decision| {
        other != decision && !matches!((decision, other), (Decision::HostPath(_), Decision::HostPath(_)))
    };
    let is_mounted_too = |inner: &Source| {
        facts
            .sources
            .iter()
            .any(|it| it.mount.service == source.mount.service && it.mount.source == inner.mount.source)
    };
    let (inner, _) = decisions.iter().find(|(inner, other)| {
        inner.is_writable_directory()
            && inner.mount.source.starts_with(&source.mount.source)
            && is_separate(other)
            && !is_mounted_too(inner)
    })?;
    Some(format!(
        "does not show what services write to {}: if {} needs that, mount that directory too",
        facts.names.relative(&inner.mount.source),
        source.mount.service
    ))
}

fn node_names<'n>(nodes: impl Iterator<Item = &'n NodePaths>) -> Option<String> {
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
