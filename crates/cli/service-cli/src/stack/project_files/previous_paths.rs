//! The host paths that earlier deployments have used for the sources, possibly in other checkouts; pure.
//!
//! A label of each service records them. For a service without it, or a removed one, they are its paths under one
//! project directory.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use model::HostDirectories;

use super::decision::Decision;
use super::facts::{Facts, Running, Source};
use super::{inventory, orphans};

/// A host path of a service.
#[derive(Clone, Copy)]
pub(super) struct UsedPath<'f> {
    pub service: &'f str,
    pub path: &'f Path,
    /// `None` for the binding of a removed service.
    pub target: Option<&'f Path>,
}

/// Returns the item of [`label::PROJECT_PATHS`] for a mount.
pub(super) fn record_item(facts: &Facts, source: &Source, path: &Path) -> String {
    let item = format!("{}={}", path.display(), facts.names.relative(&source.mount.source));
    HostDirectories::label_text([item.as_str()])
}

pub(super) fn used_paths(facts: &Facts) -> Vec<UsedPath<'_>> {
    let mut used = Vec::new();
    for (service, running) in &facts.services {
        for (target, mount) in &running.mounts {
            if let Running::HostPath(path) = mount {
                used.push(UsedPath { service, path, target: Some(target.as_path()) });
            }
        }
    }
    for copy in &facts.bindings {
        for service in copy.replicas.iter().filter_map(|replica| replica.split('.').next()) {
            if !facts.services.contains_key(service)
                && facts.sources.iter().any(|it| it.mount.service == service)
            {
                used.push(UsedPath { service, path: Path::new(&copy.name), target: None });
            }
        }
    }
    used
}

/// Returns every host path that a decision can choose or replace.
pub(super) fn possible_paths(facts: &Facts) -> BTreeSet<String> {
    let used = used_paths(facts);
    let mut paths: Vec<PathBuf> =
        used.iter().filter(|it| it.target.is_none()).map(|it| it.path.to_owned()).collect();
    paths.extend(inventory::items(facts));
    for (writer, decision) in orphans::writers(facts) {
        let Decision::HostPath(dir) = decision else { continue };
        paths.extend(
            facts.sources.iter().filter_map(|it| rebase(&it.mount.source, &writer.mount.source, &dir)),
        );
        paths.push(dir);
    }
    for source in &facts.sources {
        paths.push(source.mount.source.clone());
        if let Some(Running::HostPath(path)) = facts.running(source) {
            paths.push(path.clone());
        }
        let Some(dir) = host_path(facts, &used, source) else { continue };
        paths.extend(
            facts.sources.iter().filter_map(|it| rebase(&it.mount.source, &source.mount.source, dir)),
        );
    }
    paths.iter().filter(|path| path.is_absolute()).map(|path| path.display().to_string()).collect()
}

/// Returns the path that is to `new` what `path` is to `old`.
pub(super) fn rebase(path: &Path, old: &Path, new: &Path) -> Option<PathBuf> {
    Some(new.components().chain(path.strip_prefix(old).ok()?.components()).collect())
}

/// Returns the host path of a source: that of this very mount, or else one in use, or else a bound one that no project
/// volume has replaced. Among equals, the present path wins.
pub(super) fn host_path<'f>(facts: &Facts, used: &[UsedPath<'f>], source: &Source) -> Option<&'f Path> {
    let present = source.mount.source.as_path();
    let has_volume =
        facts.has_volume(&facts.names.volume(present)) || facts.has_volume(&facts.names.file_volume(present));
    let found = used
        .iter()
        .filter(|it| it.path == present || source.mount.is_relative && is_of(facts, used, it, source));
    let found = found.filter(|it| !has_volume || it.target.is_some());
    found
        .min_by_key(|it| (!facts.runs_with(source, it.path), it.target.is_none(), it.path != present))
        .map(|it| it.path)
}

/// Returns `true` if a path is the source in another checkout.
fn is_of(facts: &Facts, all: &[UsedPath<'_>], used: &UsedPath<'_>, source: &Source) -> bool {
    if let Some(record) = facts.services.get(used.service).and_then(|it| it.record.as_ref()) {
        let item = record_item(facts, source, used.path);
        return record.contains(&item);
    }
    base(facts, source, used.path)
        .is_some_and(|dir| Some(dir) == common_base(facts, all, used.service, source))
}

/// Returns the directory under which a source would have this path.
fn base<'p>(facts: &Facts, source: &Source, path: &'p Path) -> Option<&'p Path> {
    let suffix = facts.names.suffix(&source.mount.source);
    path.ancestors().nth(suffix.components().count()).filter(|dir| dir.join(suffix) == path)
}

/// Returns the other directory under which most paths of a service match the sources that start like this one.
fn common_base<'f>(facts: &Facts, all: &[UsedPath<'f>], service: &str, source: &Source) -> Option<&'f Path> {
    let present = base(facts, source, &source.mount.source)?;
    let mut matches: BTreeMap<&Path, BTreeSet<&Path>> = BTreeMap::new();
    for other in facts
        .sources
        .iter()
        .filter(|it| it.mount.is_relative && base(facts, it, &it.mount.source) == Some(present))
    {
        for used in all.iter().filter(|it| it.service == service && is_same_mount(facts, it, other)) {
            let Some(dir) = base(facts, other, used.path) else { continue };
            if dir == present && used.target.is_some() {
                return None;
            }
            // A path in the present project is that of another source.
            if !used.path.starts_with(&facts.names.dir)
                && facts.sources.iter().all(|it| it.mount.source != used.path)
            {
                matches.entry(dir).or_default().insert(used.path);
            }
        }
    }
    matches.into_iter().min_by_key(|(dir, paths)| (Reverse(paths.len()), *dir)).map(|(dir, _)| dir)
}

/// Allows for a new target or a new name of the service.
fn is_same_mount(facts: &Facts, used: &UsedPath<'_>, source: &Source) -> bool {
    let has_service = used.service == source.mount.service;
    let has_target = used.target == Some(Path::new(&source.mount.target));
    if used.target.is_some_and(|target| facts.targets.contains(&(used.service.to_owned(), target.to_owned())))
    {
        return has_service && has_target;
    }
    has_target || has_service && facts.names.suffix(&source.mount.source).file_name().is_some()
}
