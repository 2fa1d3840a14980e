//! Warnings and risks of decisions, and lists of changed files; pure.

use std::collections::BTreeMap;
use std::path::Path;

use compose::Problem;
use engine_json::{NodePaths, PathKind, ProjectFile, Risk, RiskFinding};

use super::decision::{Decided, Decision};
use super::facts::{Facts, Running, Source, has, lacks};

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
            of_replaced_volume(facts, source, decision),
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
    let has_writer =
        facts.sources.iter().any(|it| it.is_writable_directory() && it.mount.source.starts_with(root));
    (source.kind == PathKind::Missing && !has_writer).then(|| {
        "does not exist, and no service writes to it: to ship it, create it and set `bind: {x-ship: true}`".to_owned()
    })
}

/// Only a manager knows whether the volume has data, and reports that risk.
fn of_replaced_volume(facts: &Facts, source: &Source, decision: &Decision) -> Option<String> {
    let Some(Running::Volume(name)) = &source.running else { return None };
    let is_kept = matches!(decision, Decision::Volume(root) if facts.names.volume(root) == *name);
    let service = &source.mount.service;
    (!is_kept).then(|| format!("replaces a mount: {service} no longer mounts the volume {name}, whose data is neither copied nor deleted"))
}

/// The result of checking a mount for a risk.
#[derive(Debug)]
pub(super) enum MountRisk {
    New(RiskFinding),
    /// The running service has it too.
    Present(RiskFinding),
    RuledOut(RiskFinding),
}

/// Returns the risks for the data in host paths, with the names of their services.
pub(super) fn risks(facts: &Facts, decisions: &[Decided<'_>]) -> Vec<(String, MountRisk)> {
    let mut risks = Vec::new();
    for (source, decision) in decisions {
        let risk = match decision {
            Decision::HostPath(path) => missing_directory(facts, source, path),
            Decision::Shipped => replaced_host_path(facts, source),
            Decision::Volume(root) => {
                replaced_host_path(facts, source).or_else(|| unused_host_path(facts, source, root))
            }
        };
        risks.extend(risk.map(|risk| (source.mount.service.clone(), risk)));
    }
    risks
}

/// The text names no nodes, so that a later deployment can end the record. The warning has them.
fn missing_directory(facts: &Facts, source: &Source, path: &Path) -> Option<MountRisk> {
    let text = format!(
        "only some nodes have the directory {}, and a task on another one fails or starts without its data",
        path.display()
    );
    let finding =
        RiskFinding::new(Risk::MissingDirectory, text, "add a constraint for the node with the data");
    let nodes = facts.eligible(source);
    let is_partial = nodes.iter().any(|node| has(node, path)) && nodes.iter().any(|node| lacks(node, path));
    if !source.is_writable_directory() {
        None
    } else if !is_partial {
        nodes.iter().all(|node| has(node, path)).then_some(MountRisk::RuledOut(finding))
    } else if matches!(&source.running, Some(Running::HostPath(old)) if old == path) {
        Some(MountRisk::Present(finding))
    } else {
        Some(MountRisk::New(finding))
    }
}

fn replaced_host_path(facts: &Facts, source: &Source) -> Option<MountRisk> {
    let Some(Running::HostPath(path)) = &source.running else { return None };
    (!source.mount.is_read_only && facts.nodes.iter().any(|node| !lacks(node, path))).then(|| {
        let text = format!(
            "it no longer mounts the host path {}, whose data is neither copied nor deleted",
            path.display()
        );
        MountRisk::New(RiskFinding::new(Risk::AbandonedData, text, "mount that absolute path"))
    })
}

fn unused_host_path(facts: &Facts, source: &Source, root: &Path) -> Option<MountRisk> {
    let is_first_use = source.running != Some(Running::Volume(facts.names.volume(root)));
    let nodes = node_names(facts.nodes.iter().filter(|node| !lacks(node, root)))?;
    (is_first_use && root == source.mount.source && source.mount.ship.is_none()).then(|| {
        let (name, path) = (facts.names.relative(root), root.display());
        let text = format!("{name} becomes a volume, although these nodes may have data at {path}: {nodes}");
        let remedy = "to use that data, set `bind: {x-ship: false}` and a placement constraint";
        MountRisk::New(RiskFinding::new(Risk::AbandonedData, text, remedy))
    })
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
