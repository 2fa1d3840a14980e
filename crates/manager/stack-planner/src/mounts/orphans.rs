//! The written paths of orphans: running services that are not in the files and are not pruned.

use std::path::Path;

use engine_json::PathKind;

use super::decision::Decided;
use super::facts::Facts;
use super::record::{self, RecordedPath};

/// Returns the decisions, followed by [`writers`].
pub(super) fn with_writers(facts: &Facts, decisions: &[Decided]) -> Vec<Decided> {
    decisions.iter().cloned().chain(writers(facts)).collect()
}

/// Returns their writable mounts of the project, as if the files had them.
pub(super) fn writers(facts: &Facts) -> Vec<Decided> {
    let mut writers = Vec::new();
    let Some(template) = facts.sources.first() else { return writers };
    for RecordedPath { written, source: path, decision } in record::paths(facts) {
        let Some(service) = facts.services.get(&written.service) else { continue };
        if written.is_abandoned
            || !facts.orphans.contains(&written.service)
            || service.read_only.contains(Path::new(&written.target))
        {
            continue;
        }
        let mut source = template.clone();
        source.kind =
            facts.sources.iter().find(|it| it.mount.source == path).map_or(PathKind::Directory, |it| it.kind);
        source.mount.source = path;
        source.mount.service.clone_from(&written.service);
        source.mount.target.clone_from(&written.target);
        source.mount.is_read_only = false;
        source.mount.is_relative = true;
        source.is_single = service.is_single;
        let copies = facts.bindings.iter().filter(|it| service.is_single && it.name == written.location);
        source.eligible = copies.map(|it| it.node_id.clone()).collect();
        writers.push((source, decision));
    }
    writers
}
