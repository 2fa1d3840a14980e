//! The data that a stack has in the cluster, and the check that a deployment leaves none of it behind; pure.
//!
//! A location is an absolute host path, or the name of a volume followed by a subpath.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use engine_json::{Risk, RiskFinding};

use super::decision::{Decided, Decision, writes};
use super::facts::{Facts, Source, lacks};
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

/// Returns a risk for each item that no service mounts any more, with a service that gets a new location.
pub(super) fn abandoned<'d>(facts: &Facts, decisions: &'d [Decided]) -> Vec<(&'d str, RiskFinding)> {
    let mut mounted: Vec<PathBuf> = decisions.iter().filter_map(|it| location(facts, it)).collect();
    mounted.extend(facts.other_locations.iter().cloned());
    for service in facts.staying.iter().filter_map(|name| facts.services.get(name)) {
        mounted.extend(service.mounts.keys().filter_map(|target| service.location(target)));
    }
    // A mount of the whole host, as for monitoring, is no use of the data.
    mounted.retain(|it| it.parent().is_some());
    let mut found = Vec::new();
    for item in items(facts) {
        if mounted.iter().any(|it| item.starts_with(it) || is_whole_volume(&item) && it.starts_with(&item)) {
            continue;
        }
        let cause = decisions.iter().filter(|it| may_replace(facts, it, &item)).min_by_key(|it| {
            (running_location(facts, &it.0).is_none_or(|old| !old.starts_with(&item)), !writes(it))
        });
        if let Some((source, _)) = cause {
            found.push((source.mount.service.as_str(), finding(facts, &item)));
        }
    }
    found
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
        ("host path", "mount that absolute path, or delete it on its node".to_owned())
    } else if is_whole_volume(item) {
        let path = facts
            .names
            .path_of(&name)
            .map_or_else(|| "its earlier path".to_owned(), |it| facts.names.relative(&it));
        ("volume", format!("mount {path} without `:ro`, or run `drover volume rm {name}` on its node"))
    } else {
        ("volume path", "mount its earlier path, or move its files first".to_owned())
    };
    let text =
        format!("the stack no longer mounts the {kind} {name}, whose data is neither copied nor deleted");
    RiskFinding::new(Risk::AbandonedData, text, remedy)
}
