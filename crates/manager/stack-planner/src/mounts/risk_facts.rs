//! The facts from which managers find the risks of the mounts.

use std::collections::BTreeSet;
use std::path::Path;

use engine_json::{DeploymentFacts, DirectoryFacts, MountFacts, NodePaths, PathKind, PathStorage};

use super::decision::{Decided, Decision, location};
use super::facts::{Facts, Running, has, has_other_content, status};
use super::host_directories::DataPath;
use super::record;

/// `decisions` include the writers that are not in the files.
pub(super) fn collect(facts: &Facts, decisions: &[Decided], data: &[DataPath<'_>]) -> DeploymentFacts {
    DeploymentFacts {
        host_data: record::host_data(facts),
        nodes: facts.nodes.iter().map(|node| node.node.clone()).collect(),
        mounts: decisions.iter().map(|it| of_mount(facts, it)).collect(),
        directories: data.iter().map(|it| of_directory(facts, it)).collect(),
        ..DeploymentFacts::default()
    }
}

fn of_mount(facts: &Facts, decided: &Decided) -> MountFacts {
    let (source, mount) = (&decided.0, &decided.0.mount);
    let path: &Path = if let Decision::HostPath(path) = &decided.1 { path } else { &mount.source };
    let known: Vec<_> = facts.eligible(source).iter().map(|node| status(node, path)).collect();
    let is_file = source.kind == PathKind::File || known.iter().any(|it| it.kind == PathKind::File);
    MountFacts {
        service: mount.service.clone(),
        target: mount.target.clone(),
        source: facts.names.relative(&mount.source),
        path: mount.source.display().to_string(),
        kind: source.kind,
        location: location(facts, decided).unwrap_or_default().display().to_string(),
        is_read_only: mount.is_read_only,
        is_relative: mount.is_relative,
        is_explicit: mount.upload.is_some(),
        is_single: source.is_single,
        is_running: is_running(facts, decided),
        conflicts: Vec::new(),
        local_databases: Vec::new(),
        is_local_file: is_file && known.iter().all(|it| it.storage != PathStorage::Network),
        eligible: nodes(facts, |node| {
            known.len() < facts.nodes.len() && source.eligible.contains(&node.node_id)
        }),
        present: nodes(facts, |node| has(node, path)),
        unknown: nodes(facts, |node| status(node, path).kind == PathKind::Unknown),
        different: nodes(facts, |node| has_other_content(node, source)),
    }
}

fn of_directory(facts: &Facts, data: &DataPath<'_>) -> DirectoryFacts {
    let bound = data.nodes();
    let is_bound = |node: &NodePaths| bound.contains(node.node_id.as_str());
    let mut on_bound = facts.nodes.iter().filter(|node| is_bound(node)).map(|node| status(node, data.path));
    DirectoryFacts {
        path: data.path.display().to_string(),
        holders: nodes(facts, |node| data.holders.iter().any(|it| it.node_id == node.node_id)),
        bound: nodes(facts, is_bound),
        is_bound_empty: on_bound.any(|it| it.kind != PathKind::Unknown && !it.has_content),
        is_in_use: data.is_in_use,
    }
}

fn nodes(facts: &Facts, is_selected: impl Fn(&NodePaths) -> bool) -> BTreeSet<usize> {
    facts.nodes.iter().enumerate().filter(|it| is_selected(it.1)).map(|it| it.0).collect()
}

fn is_running(facts: &Facts, (source, decision): &Decided) -> bool {
    let named =
        facts.services.get(&source.mount.service).and_then(|it| it.sources.0.get(&source.mount.target));
    named.is_none_or(|it| *it == facts.names.relative(&source.mount.source))
        && facts.running(source).is_some_and(|running| match running {
            Running::HostPath(path) => *decision == Decision::HostPath(path.clone()),
            Running::Uploaded(_) => *decision == Decision::Uploaded,
            Running::Volume(name) => decision.volume(facts, source).as_ref() == Some(name),
        })
}
