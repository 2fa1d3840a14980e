//! The label that binds a replica to the node of its writable host directories.

use std::path::Path;

use engine_json::{PathKind, PathStorage, ServiceSpec};
use model::HostDirectories;

use super::decision::{Decided, Decision};
use super::facts::{Facts, Running, status};

/// Lists the outermost writable relative directory of each host path of a service, unless its file has the label.
pub(super) fn add_label(
    spec: &mut ServiceSpec,
    running: Option<&ServiceSpec>,
    facts: &Facts,
    decisions: &[Decided<'_>],
) {
    let (mut directories, mut is_unchanged, mut is_known) = (Vec::<&str>::new(), true, true);
    for (source, decision) in decisions.iter().filter(|(source, _)| source.mount.service == spec.name) {
        let Decision::HostPath(path) = decision else { continue };
        let Some(dir) = decisions.iter().filter_map(writable_directory).find(|dir| path.starts_with(dir))
        else {
            continue;
        };
        let statuses: Vec<_> = facts.nodes.iter().map(|node| status(node, dir)).collect();
        if statuses.iter().any(|it| {
            it.storage == PathStorage::Network || matches!(it.kind, PathKind::File | PathKind::Other)
        }) {
            continue;
        }
        is_unchanged &= matches!(&source.running, Some(Running::HostPath(old)) if old == path);
        is_known &= !statuses.is_empty() && statuses.iter().all(|it| it.kind != PathKind::Unknown);
        directories.extend(dir.to_str());
    }
    if directories.is_empty() {
        return;
    }
    let name = label::HOST_DIRECTORIES.name;
    let is_job = spec.mode.replicated_job.is_some() || spec.mode.global_job.is_some();
    let runs_without_label =
        is_unchanged && running.is_some_and(|running| !running.labels.contains_key(name));
    // A new label would run an unchanged job again, and a node that has not answered may have a network file system.
    if runs_without_label && (is_job || !is_known) {
        return;
    }
    spec.labels.entry(name.to_owned()).or_insert_with(|| HostDirectories::label_text(directories));
}

fn writable_directory<'d>((source, decision): &'d Decided<'_>) -> Option<&'d Path> {
    let Decision::HostPath(path) = decision else { return None };
    (source.mount.is_relative && source.is_writable_directory() && path.parent().is_some())
        .then_some(path.as_path())
}
