//! The written paths of orphans: running services that are not in the files and are not pruned; pure.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use engine_json::PathKind;

use super::decision::{Decided, Decision};
use super::facts::{Facts, Running, RunningService, Source};
use super::previous_paths::record_item;

/// Returns the decisions, followed by [`writers`].
pub(super) fn with_writers(facts: &Facts, decisions: &[Decided]) -> Vec<Decided> {
    decisions.iter().cloned().chain(writers(facts)).collect()
}

/// Returns their writable mounts of the project, as if the files had them.
pub(super) fn writers(facts: &Facts) -> Vec<Decided> {
    let mut writers = Vec::new();
    let Some(template) = facts.sources.first() else { return writers };
    for (name, service) in facts.services.iter().filter(|it| facts.orphans.contains(it.0)) {
        for target in service.mounts.keys().filter(|it| !service.read_only.contains(*it)) {
            let mut source = template.clone();
            source.mount.service.clone_from(name);
            source.mount.target = target.display().to_string();
            source.mount.is_read_only = false;
            source.mount.is_relative = true;
            source.is_single = service.is_single;
            let location = service.location(target);
            let copies = facts
                .bindings
                .iter()
                .filter(|it| service.is_single && location.as_deref() == Some(Path::new(&it.name)));
            source.eligible = copies.map(|it| it.node_id.clone()).collect();
            writers.extend(identify(facts, service, source));
        }
    }
    writers
}

/// Finds the path in the project of the mount at the target of `source`.
fn identify(facts: &Facts, service: &RunningService, mut source: Source) -> Option<Decided> {
    let target = PathBuf::from(&source.mount.target);
    let known: BTreeSet<&Path> = facts.sources.iter().flat_map(|it| it.mount.source.ancestors()).collect();
    let mut known = known.into_iter().map(Path::to_path_buf);
    let (path, decision) = match service.mounts.get(&target)? {
        Running::Shipped(_) => return None,
        Running::HostPath(host) => {
            let recorded = known.find(|path| {
                source.mount.source.clone_from(path);
                let item = record_item(facts, &source, host);
                service.record.as_ref().is_some_and(|record| record.contains(&item))
            });
            let path = recorded.or_else(|| host.starts_with(&facts.names.dir).then(|| host.clone()))?;
            (path, Decision::HostPath(host.clone()))
        }
        Running::Volume(name) if name.ends_with("-file") => {
            (known.find(|path| facts.names.file_volume(path) == *name)?, Decision::FileVolume)
        }
        Running::Volume(name) => {
            let root =
                known.find(|path| facts.names.volume(path) == *name).or_else(|| facts.names.path_of(name))?;
            let path = service.subpaths.get(&target).map_or_else(|| root.clone(), |it| root.join(it));
            (path, Decision::Volume(root))
        }
    };
    source.kind =
        facts.sources.iter().find(|it| it.mount.source == path).map_or(PathKind::Directory, |it| it.kind);
    source.mount.source = path;
    Some((source, decision))
}
