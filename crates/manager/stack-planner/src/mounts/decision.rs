//! The decision what a mount of the project becomes.
//!
//! A written path has one location, which every mount of it or of a path in it gets. All other mounts follow the project.

use std::path::{Path, PathBuf};

use engine_json::PathKind;
use project_archive::{FILE_NAME, tree};

use super::facts::{Facts, Running, Source, has, has_other_content, lacks, overlaps, rebase};
use super::orphans;
use super::record::{self, RecordedPath};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    /// A bind mount of this path of the node.
    HostPath(PathBuf),
    /// A read-only copy that follows the project.
    Uploaded,
    /// The project volume of this directory, which is the source or contains it.
    Volume(PathBuf),
    /// The project volume that has only the source, which is a file.
    FileVolume,
}

impl Decision {
    /// Returns the location of `path`, if it is in the source with this location.
    pub(super) fn narrowed(&self, source: &Path, path: &Path) -> Option<Self> {
        if let Self::HostPath(dir) = self {
            return rebase(path, source, dir).map(Self::HostPath);
        }
        path.starts_with(source).then(|| self.clone())
    }

    pub(super) fn volume(&self, facts: &Facts, source: &Source) -> Option<String> {
        match self {
            Self::Volume(root) => Some(facts.names.volume(root)),
            Self::FileVolume => Some(facts.names.file_volume(&source.mount.source)),
            Self::HostPath(_) | Self::Uploaded => None,
        }
    }
}

pub(super) type Decided = (Source, Decision);

pub(super) fn writes((source, decision): &Decided) -> bool {
    !source.mount.is_read_only && *decision != Decision::Uploaded
}

/// Returns the host path, or the name of the volume followed by the subpath.
pub(super) fn location(facts: &Facts, (source, decision): &Decided) -> Option<PathBuf> {
    let path = &source.mount.source;
    match decision {
        Decision::HostPath(host) => Some(host.clone()),
        Decision::Uploaded => None,
        Decision::Volume(root) => rebase(path, root, Path::new(&facts.names.volume(root))),
        Decision::FileVolume => Some(Path::new(&facts.names.file_volume(path)).join(FILE_NAME)),
    }
}

/// Returns the location of a path of the project in a mount that contains it.
pub(super) fn location_in((source, decision): &Decided, path: &Path) -> Option<Decision> {
    decision.narrowed(&source.mount.source, path)
}

/// Returns the decisions for all mounts, each directory before the paths in it.
pub(super) fn decide(facts: &Facts) -> Vec<Decided> {
    let recorded = record::paths(facts);
    let mut sources: Vec<&Source> = facts.sources.iter().collect();
    // Among the mounts of one path, the others follow the writer with the strongest reason.
    sources.sort_by_cached_key(|it| {
        let reasons = (
            it.mount.upload.is_none(),
            facts.running(it).is_none(),
            !is_on_some_node(facts, it),
            !it.is_single,
        );
        (it.mount.source.clone(), it.mount.is_read_only, reasons)
    });
    let orphans = orphans::writers(facts);
    let mut decided: Vec<Decided> = Vec::new();
    for source in sources {
        let writer = orphans
            .iter()
            .chain(&decided)
            .filter(|it| writes(it) && source.mount.source.starts_with(&it.0.mount.source))
            .max_by_key(|it| it.0.mount.source.components().count());
        let decision = decide_one(facts, source, writer, record::around(&recorded, source));
        decided.push((source.clone(), decision));
    }
    decided
}

/// `writer` is the innermost written path that contains the source.
fn decide_one(
    facts: &Facts,
    source: &Source,
    writer: Option<&Decided>,
    recorded: Option<&RecordedPath<'_>>,
) -> Decision {
    let path = &source.mount.source;
    let running = record::running_host_path(facts, source).and_then(|it| kept_host_path(facts, source, it));
    let is_data = writer.is_some() || !source.mount.is_read_only || source.kind == PathKind::Missing;
    let is_current = recorded.is_some_and(|it| !it.written.is_abandoned);
    // A writer has taken the recorded location of its path, unless the file says otherwise.
    let recorded = recorded
        .filter(|it| is_data && writer.is_none_or(|writer| !writer.0.mount.source.starts_with(&it.source)));
    let recorded = recorded.and_then(|it| recorded_location(facts, source, it));
    let shared = writer.and_then(|writer| location_in(writer, path));
    let shared =
        shared.filter(|it| source.mount.is_relative || !matches!(it, Decision::HostPath(dir) if dir != path));
    let volume = existing_volume(facts, source, writer).filter(|_| is_data);
    let is_mounted =
        |it: &Decision| it.volume(facts, source).map(Running::Volume).as_ref() == facts.running(source);
    let may_upload = writer.is_none_or(|it| source.mount.is_read_only && matches!(it.1, Decision::Volume(_)));
    let candidates = [
        running.map(Decision::HostPath),
        shared.clone().filter(|_| writer.is_some_and(|it| it.0.mount.source == *path)),
        volume.clone().filter(is_mounted),
        (may_upload && stays_uploaded(facts, source)).then_some(Decision::Uploaded),
        recorded.clone().or_else(|| shared.clone()).filter(|_| is_current),
        volume,
        shared,
        recorded,
    ];
    let mut candidates = candidates.into_iter().flatten();
    match source.mount.upload {
        None => candidates.next().unwrap_or_else(|| first_decision(facts, source)),
        Some(true) if source.mount.is_read_only => Decision::Uploaded,
        Some(true) => candidates.find(|it| it.volume(facts, source).is_some()).unwrap_or_else(|| {
            if source.is_writable_directory() { Decision::Volume(path.clone()) } else { Decision::FileVolume }
        }),
        Some(false) => candidates
            .find(|it| matches!(it, Decision::HostPath(_)))
            .unwrap_or_else(|| Decision::HostPath(path.clone())),
    }
}

/// Returns the location of a source in a recorded path, if that still exists and suits the mount.
fn recorded_location(facts: &Facts, source: &Source, recorded: &RecordedPath<'_>) -> Option<Decision> {
    let (mount, location) = (&source.mount, recorded.location_of(&source.mount.source)?);
    let is_suitable = match &location {
        Decision::HostPath(host) => {
            (mount.is_relative || *host == mount.source) && kept_host_path(facts, source, host).is_some()
        }
        Decision::Volume(root) => {
            source.kind != PathKind::File || recorded.source == mount.source && *root != mount.source
        }
        Decision::FileVolume => source.kind != PathKind::Directory,
        Decision::Uploaded => false,
    };
    let exists = location.volume(facts, source).is_none_or(|name| facts.has_volume(&name));
    (is_suitable && exists).then_some(location)
}

/// Returns an earlier host path, unless no node has it. What no service writes follows a new checkout on the nodes, as
/// with a directory per release.
fn kept_host_path(facts: &Facts, source: &Source, earlier: &Path) -> Option<PathBuf> {
    let mount = &source.mount;
    let is_nowhere = !facts.nodes.is_empty() && facts.nodes.iter().all(|node| lacks(node, earlier));
    let is_written =
        facts.sources.iter().any(|it| !it.mount.is_read_only && overlaps(&it.mount.source, &mount.source));
    let is_replaced = !is_written && earlier != mount.source && is_on_every_node(facts, source);
    let is_unusable = is_nowhere && mount.is_relative && !mount.has_host_options;
    (!is_replaced && !is_unusable).then(|| earlier.to_owned())
}

fn stays_uploaded(facts: &Facts, source: &Source) -> bool {
    if source.kind == PathKind::Missing {
        return has_uploaded_files(facts, source);
    }
    matches!(facts.running(source), Some(Running::Uploaded(_))) && !source.is_writable_directory()
}

/// If so, a missing source fails the deployment instead of replacing them with an empty directory.
pub(super) fn has_uploaded_files(facts: &Facts, source: &Source) -> bool {
    let Some(Running::Uploaded(old)) = facts.running(source) else { return false };
    project_archive::pack(&facts.names.stack, &facts.project.salt, &tree::empty())
        .is_ok_and(|empty| empty.archive != *old)
}

/// Returns the project volume that has the source already: the mounted one, or the innermost one below `writer`.
fn existing_volume(facts: &Facts, source: &Source, writer: Option<&Decided>) -> Option<Decision> {
    let path = source.mount.source.as_path();
    if source.kind != PathKind::Directory && facts.has_volume(&facts.names.file_volume(path)) {
        return Some(Decision::FileVolume);
    }
    // The volume that was made for a missing file does not hide that file, nor does one that is left of its directory.
    let is_file = source.kind == PathKind::File;
    let is_mounted = |dir: &&Path| facts.running(source) == Some(&Running::Volume(facts.names.volume(dir)));
    let mounted = path.ancestors().skip(usize::from(is_file)).find(is_mounted);
    let mut inner =
        path.ancestors().take_while(|dir| !is_file && writer.is_none_or(|it| it.0.mount.source != *dir));
    let root = mounted.or_else(|| inner.find(|dir| facts.has_volume(&facts.names.volume(dir))))?;
    Some(Decision::Volume(root.to_owned()))
}

fn first_decision(facts: &Facts, source: &Source) -> Decision {
    let mount = &source.mount;
    let exists = matches!(source.kind, PathKind::File | PathKind::Directory);
    let is_of_project = mount.is_relative && mount.home.is_none() && exists;
    let may_be_data = source.is_writable_directory()
        || !mount.is_read_only
            && source.is_single
            && facts.eligible(source).iter().any(|node| has_other_content(node, source));
    let is_on_nodes = if is_of_project && !may_be_data {
        is_on_every_node(facts, source)
    } else {
        is_on_some_node(facts, source)
    };
    let is_meant_for_nodes = if mount.is_relative {
        mount.has_host_options && !is_of_project
    } else {
        mount.has_host_options || !exists || matches!(facts.running(source), Some(Running::HostPath(_)))
    };
    if is_on_nodes || is_meant_for_nodes {
        Decision::HostPath(mount.source.clone())
    } else if source.is_writable_directory() {
        Decision::Volume(mount.source.clone())
    } else {
        Decision::Uploaded
    }
}

fn is_on_some_node(facts: &Facts, source: &Source) -> bool {
    facts.eligible(source).iter().any(|node| has(node, &source.mount.source))
}

fn is_on_every_node(facts: &Facts, source: &Source) -> bool {
    is_on_some_node(facts, source)
        && facts.eligible(source).iter().all(|node| has(node, &source.mount.source))
}

#[cfg(test)]
mod tests;
