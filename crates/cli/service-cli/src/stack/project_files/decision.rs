//! The decision what a mount of the project becomes; pure.
//!
//! The first of these that applies decides: the choice of the file, the running service, an existing project volume, a
//! writable directory that contains the source, the paths of the nodes, and the kind of the source.

use std::path::{Path, PathBuf};

use engine_json::PathKind;

use super::facts::{Facts, Running, Source, has, lacks};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    /// A bind mount of this path of the node.
    HostPath(PathBuf),
    /// A read-only copy that follows the project.
    Shipped,
    /// The project volume of this directory, which is the source or contains it.
    Volume(PathBuf),
}

pub(super) type Decided<'f> = (&'f Source, Decision);

/// Returns the decisions for all mounts, each directory before the paths in it.
pub(super) fn decide(facts: &Facts) -> Vec<Decided<'_>> {
    let mut sources: Vec<&Source> = facts.sources.iter().collect();
    // Among the mounts of one directory, the others follow the writer with the strongest reason.
    sources.sort_by_cached_key(|it| {
        let reasons = (it.mount.ship.is_none(), it.running.is_none(), !is_on_some_node(facts, it));
        (it.mount.source.clone(), !it.is_writable_directory(), reasons)
    });
    let mut decided: Vec<Decided<'_>> = Vec::new();
    for source in sources {
        let writer = decided.iter().rfind(|(other, decision)| {
            other.is_writable_directory()
                && *decision != Decision::Shipped
                && source.mount.source.starts_with(&other.mount.source)
        });
        let decision = decide_one(facts, source, writer);
        decided.push((source, decision));
    }
    decided
}

/// `writer` is the innermost writable directory that contains the source.
fn decide_one(facts: &Facts, source: &Source, writer: Option<&Decided<'_>>) -> Decision {
    let path = &source.mount.source;
    let volume = || volume_root(facts, source, writer).map(Decision::Volume);
    let shared_path = || shared_host_path(source, writer?);
    match source.mount.ship {
        Some(true) if source.is_writable_directory() => {
            volume().unwrap_or_else(|| Decision::Volume(path.clone()))
        }
        Some(true) => Decision::Shipped,
        Some(false) => Decision::HostPath(
            kept_host_path(facts, source).or_else(shared_path).unwrap_or_else(|| path.clone()),
        ),
        None => kept_host_path(facts, source)
            .map(Decision::HostPath)
            .or_else(|| stays_shipped(source, writer).then_some(Decision::Shipped))
            .or_else(volume)
            .or_else(|| shared_path().map(Decision::HostPath))
            .unwrap_or_else(|| first_decision(facts, source)),
    }
}

/// Returns the host path of a service that binds this source already, possibly in another checkout.
fn kept_host_path(facts: &Facts, source: &Source) -> Option<PathBuf> {
    let Some(Running::HostPath(running)) = &source.running else { return None };
    let path = &source.mount.source;
    if !source.mount.is_relative {
        return Some(path.clone());
    }
    let is_nowhere = !facts.nodes.is_empty() && facts.nodes.iter().all(|node| lacks(node, running));
    if is_nowhere && !source.mount.has_host_options || !running.ends_with(facts.names.suffix(path)) {
        return None;
    }
    // What no service writes follows a new checkout on the nodes, as with a directory per release.
    let is_written = |other: &Source| {
        !other.mount.is_read_only
            && (path.starts_with(&other.mount.source) || other.mount.source.starts_with(path))
    };
    let follows = is_on_every_node(facts, source) && !facts.sources.iter().any(is_written);
    Some(if follows { path } else { running }.clone())
}

/// Shipped files stay shipped until a service writes to that very directory. If they are missing, the deployment fails.
fn stays_shipped(source: &Source, writer: Option<&Decided<'_>>) -> bool {
    let is_written = source.is_writable_directory()
        || writer.is_some_and(|(writer, _)| writer.mount.source == source.mount.source);
    matches!(source.running, Some(Running::Shipped(_))) && (!is_written || source.kind == PathKind::Missing)
}

/// Returns the directory of the project volume that has the source already.
fn volume_root(facts: &Facts, source: &Source, writer: Option<&Decided<'_>>) -> Option<PathBuf> {
    let path = source.mount.source.as_path();
    let is_mounted = |dir: &&Path| source.running == Some(Running::Volume(facts.names.volume(dir)));
    if let Some(dir) = path.ancestors().find(is_mounted) {
        return Some(dir.to_owned());
    }
    // A volume that is left of an outer directory does not hide files that could be shipped.
    let may_be_data = writer.is_some() || source.is_writable_directory() || source.kind == PathKind::Missing;
    for dir in path.ancestors().take_while(|dir| may_be_data || *dir == path) {
        if let Some((_, decision)) = writer.filter(|(writer, _)| writer.mount.source == dir) {
            let Decision::Volume(root) = decision else { return None };
            return Some(root.clone());
        }
        let name = facts.names.volume(dir);
        if facts.volumes.contains(&name) || facts.mounted_volumes.contains_key(&name) {
            return Some(dir.to_owned());
        }
    }
    None
}

fn shared_host_path(source: &Source, (writer, decision): &Decided<'_>) -> Option<PathBuf> {
    let Decision::HostPath(dir) = decision else { return None };
    let rest = source.mount.source.strip_prefix(&writer.mount.source).ok()?;
    source.mount.is_relative.then(|| dir.components().chain(rest.components()).collect())
}

fn first_decision(facts: &Facts, source: &Source) -> Decision {
    let mount = &source.mount;
    let has_content = matches!(source.kind, PathKind::File | PathKind::Directory);
    let is_of_project = mount.is_relative && mount.home.is_none();
    // A writable directory that only some nodes have may hold data, which a copy would lack.
    let is_replaceable = is_of_project && has_content && !source.is_writable_directory();
    let is_on_nodes =
        if is_replaceable { is_on_every_node(facts, source) } else { is_on_some_node(facts, source) };
    let is_meant_for_nodes = if mount.is_relative {
        mount.has_host_options && !(is_of_project && has_content)
    } else {
        mount.has_host_options || !has_content
    };
    if is_on_nodes || is_meant_for_nodes {
        Decision::HostPath(mount.source.clone())
    } else if source.is_writable_directory() || source.kind == PathKind::Missing {
        Decision::Volume(mount.source.clone())
    } else {
        Decision::Shipped
    }
}

fn is_on_some_node(facts: &Facts, source: &Source) -> bool {
    facts.eligible(source).iter().any(|node| has(node, &source.mount.source))
}

fn is_on_every_node(facts: &Facts, source: &Source) -> bool {
    is_on_some_node(facts, source)
        && facts.eligible(source).iter().all(|node| !node.available || has(node, &source.mount.source))
}

#[cfg(test)]
mod tests;
