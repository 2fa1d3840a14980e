//! The data that a stack has in the cluster, and the check that a deployment leaves none of it behind; pure.
//!
//! A location is an absolute host path, or the name of a volume followed by a subpath.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use engine_json::{Risk, RiskFinding};

use super::decision::{Decided, Decision, writes};
use super::facts::{Facts, RunningService, Source, lacks};
use super::names::FILE_NAME;

pub(super) fn location(facts: &Facts, (source, decision): &Decided) -> Option<PathBuf> {
    let subpath = match decision {
        Decision::HostPath(path) => return Some(path.clone()),
        Decision::Shipped => return None,
        Decision::Volume(root) => source.mount.source.strip_prefix(root).ok()?,
        Decision::FileVolume => Path::new(FILE_NAME),
    };
    Some(Path::new(&decision.volume(facts, source)?).join(subpath))
}

pub(super) fn running_location(facts: &Facts, source: &Source) -> Option<PathBuf> {
    facts.services.get(&source.mount.service)?.location(Path::new(&source.mount.target))
}

/// Returns the locations that may have data of the stack.
pub(super) fn items(facts: &Facts) -> BTreeSet<PathBuf> {
    let volumes = facts.volumes.difference(&facts.empty_volumes).filter(|it| facts.names.is_volume(it));
    let mut items: BTreeSet<PathBuf> = volumes.map(PathBuf::from).collect();
    for (name, service) in &facts.services {
        for target in service.mounts.keys().filter(|it| !service.read_only.contains(*it)) {
            let Some(location) = service.location(target) else { continue };
            // The services of an earlier client have no bindings.
            let is_of_project = facts.sources.iter().any(|it| {
                it.mount.service == *name
                    && Path::new(&it.mount.target) == target.as_path()
                    && !it.mount.is_read_only
            });
            let is_data = if location.is_absolute() {
                is_of_project
            } else {
                items.iter().any(|it| location.starts_with(it))
            };
            if is_data {
                items.insert(location);
            }
        }
    }
    let prefix = format!("{}_", facts.names.stack);
    let bound = facts.bindings.iter().filter(|copy| copy.replicas.iter().any(|it| it.starts_with(&prefix)));
    items.extend(bound.map(|copy| PathBuf::from(&copy.name)));
    items.retain(|it| facts.nodes.is_empty() || facts.nodes.iter().any(|node| !lacks(node, it)));
    items
}

/// Returns a risk for each item that no writable mount contains, with a service that gets a new location.
pub(super) fn abandoned<'d>(facts: &'d Facts, decisions: &'d [Decided]) -> Vec<(&'d str, RiskFinding)> {
    let mut mounted: Vec<PathBuf> =
        decisions.iter().filter(|it| writes(it)).filter_map(|it| location(facts, it)).collect();
    let orphans = facts.orphans.iter().filter_map(|name| facts.services.get(name));
    mounted.extend(orphans.chain(facts.other_mounts.values()).flat_map(RunningService::written_locations));
    // A mount of the whole host, as for monitoring, is no use of the data.
    mounted.retain(|it| it.parent().is_some());
    let mut found = Vec::new();
    for item in items(facts) {
        let is_file_volume = is_whole_volume(&item) && item.to_string_lossy().ends_with("-file");
        let content = if is_file_volume { item.join(FILE_NAME) } else { item.clone() };
        if mounted.iter().any(|it| content.starts_with(it)) {
            continue;
        }
        let cause = decisions.iter().filter(|it| may_replace(facts, it, &item)).min_by_key(|it| {
            (running_location(facts, &it.0).is_none_or(|old| !old.starts_with(&item)), !writes(it))
        });
        let service = cause.map(|it| it.0.mount.service.as_str()).or_else(|| other_cause(facts));
        found.extend(service.map(|service| (service, finding(facts, &item))));
    }
    found
}

/// Returns a service that gets a new location by a mount that is no source.
fn other_cause(facts: &Facts) -> Option<&str> {
    facts.other_mounts.iter().find_map(|(name, new)| {
        let old = facts.services.get(name);
        let is_new =
            new.mounts.keys().any(|target| new.location(target) != old.and_then(|it| it.location(target)));
        is_new.then_some(name.as_str())
    })
}

/// Returns the risks that have ended because the volumes of a source do not exist.
pub(super) fn ended(facts: &Facts, source: &Source) -> Vec<RiskFinding> {
    let names = [facts.names.volume(&source.mount.source), facts.names.file_volume(&source.mount.source)];
    names.iter().filter(|it| !facts.volumes.contains(*it)).map(|it| finding(facts, Path::new(it))).collect()
}

fn is_whole_volume(item: &Path) -> bool {
    item.is_relative() && item.components().count() == 1
}

/// Returns `true` if a mount gets a new location, or is newly shipped although the item has its path.
fn may_replace(facts: &Facts, decided: &Decided, item: &Path) -> bool {
    let source = &decided.0;
    let has_path = |dir: &Path| item == dir || item.starts_with(facts.names.volume(dir));
    location(facts, decided) != running_location(facts, source)
        || facts.running(source).is_none() && source.mount.source.ancestors().any(has_path)
}

fn finding(facts: &Facts, item: &Path) -> RiskFinding {
    let name = item.display().to_string();
    let (kind, remedy) = if item.is_absolute() {
        ("host path", "mount that absolute path without `:ro`, or delete it on its node".to_owned())
    } else if is_whole_volume(item) {
        let path = facts
            .names
            .path_of(&name)
            .map_or_else(|| "its earlier path".to_owned(), |it| facts.names.relative(&it));
        let remedy = format!(
            "mount {path} without `:ro` or, to delete all of it, run `drover rm $(drover ps -aq --filter \
             volume={name}); drover volume rm {name}` on its node"
        );
        ("volume", remedy)
    } else {
        ("volume path", "mount its earlier path, or move its files first".to_owned())
    };
    let text = format!(
        "the stack no longer mounts the {kind} {name} whole and writable, and its data is not copied"
    );
    RiskFinding::new(Risk::AbandonedData, text, remedy)
}
