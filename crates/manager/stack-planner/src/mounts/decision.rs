//! The decision what a mount of the project becomes. It does not depend on the files that nodes have.
//!
//! A written path has one location, which every mount of it or of a path in it gets. All other mounts are uploaded.

use std::path::{Path, PathBuf};

use engine_json::PathKind;
use project_archive::{FILE_NAME, tree};

use super::facts::{Facts, Running, Source, rebase};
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

    pub(super) fn host_path(&self) -> Option<&Path> {
        match self {
            Self::HostPath(path) => Some(path),
            Self::Uploaded | Self::Volume(_) | Self::FileVolume => None,
        }
    }
}

pub(super) type Decided = (Source, Decision);

/// Returns `true` if a mount writes to a path of the project. An absolute host path is none.
pub(super) fn writes((source, decision): &Decided) -> bool {
    let is_of_project = source.mount.is_relative || decision.host_path().is_none();
    is_of_project && !source.mount.is_read_only && *decision != Decision::Uploaded
}

/// Returns `true` if the running service has this location already.
pub(super) fn is_running(facts: &Facts, (source, decision): &Decided) -> bool {
    facts.running(source).is_some_and(|running| match running {
        Running::HostPath(path) => decision.host_path() == Some(path.as_path()),
        Running::Uploaded(_) => *decision == Decision::Uploaded,
        Running::Volume(name) => decision.volume(facts, source).as_ref() == Some(name),
    })
}

/// Returns the path of a file volume's file, or else the subpath of the source in its volume.
pub(super) fn subpath<'d>(source: &'d Source, decision: &Decision) -> &'d Path {
    match decision {
        Decision::Volume(root) => source.mount.source.strip_prefix(root).unwrap_or(Path::new("")),
        Decision::FileVolume => Path::new(FILE_NAME),
        Decision::HostPath(_) | Decision::Uploaded => Path::new(""),
    }
}

/// Returns the decisions for all mounts, each directory before the paths in it.
pub(super) fn decide(facts: &Facts) -> Vec<Decided> {
    let recorded = record::paths(facts);
    let mut sources: Vec<&Source> = facts.sources.iter().collect();
    // Among the mounts of one path, the others follow the first writer.
    sources.sort_by_key(|it| (it.mount.source.clone(), it.mount.is_read_only, it.mount.upload.is_none()));
    let mut decided: Vec<Decided> = Vec::new();
    for source in sources {
        let path = &source.mount.source;
        let mut writers = decided.iter().filter(|it| writes(it) && path.starts_with(&it.0.mount.source));
        let decision = decide_one(facts, source, writers.next_back(), record::around(&recorded, source));
        decided.push((source.clone(), decision));
    }
    decided
}

/// `writer` is the innermost written mount around the source, and `recorded` the innermost such path of the record.
fn decide_one(
    facts: &Facts,
    source: &Source,
    writer: Option<&Decided>,
    recorded: Option<&RecordedPath<'_>>,
) -> Decision {
    let (mount, path) = (&source.mount, &source.mount.source);
    if !mount.is_relative && !mount.upload.unwrap_or_else(|| has_project_location(facts, source, recorded)) {
        return Decision::HostPath(path.clone());
    }
    let is_uploaded = matches!(facts.running(source), Some(Running::Uploaded(_)));
    if is_uploaded && mount.is_read_only && mount.upload.unwrap_or(writer.is_none()) {
        return Decision::Uploaded;
    }
    // The writer has taken the recorded location of its own path, unless its `x-ship` says otherwise.
    let is_taken =
        |it: &RecordedPath<'_>| writer.is_some_and(|writer| writer.0.mount.source.starts_with(&it.source));
    let former_host_path = former_host_path(facts, source).map(|it| Decision::HostPath(it.to_owned()));
    let recorded = recorded.filter(|it| !is_taken(it)).and_then(|it| kept_location(facts, source, it));
    let shared = writer.and_then(|(outer, decision)| decision.narrowed(&outer.mount.source, path));
    let mut locations = [former_host_path, recorded, shared].into_iter().flatten();
    match x_ship(facts, source) {
        Some(false) => {
            locations.find(|it| it.host_path().is_some()).unwrap_or(Decision::HostPath(path.clone()))
        }
        Some(true) => {
            locations.find(|it| it.host_path().is_none()).unwrap_or_else(|| new_location(facts, source))
        }
        None => locations.next().unwrap_or_else(|| new_location(facts, source)),
    }
}

/// Returns the value of `x-ship`. If a writable mount has `true`, it holds for all mounts of that path and of paths in it.
fn x_ship(facts: &Facts, source: &Source) -> Option<bool> {
    let is_shipped = facts.sources.iter().map(|it| &it.mount).any(|outer| {
        outer.upload == Some(true) && !outer.is_read_only && source.mount.source.starts_with(&outer.source)
    });
    source.mount.upload.or(is_shipped.then_some(true))
}

/// Returns `true` if an absolute path is uploaded or in a volume already, which it remains.
fn has_project_location(facts: &Facts, source: &Source, recorded: Option<&RecordedPath<'_>>) -> bool {
    match facts.running(source) {
        Some(Running::HostPath(_)) => false,
        Some(Running::Uploaded(_) | Running::Volume(_)) => true,
        None => {
            recorded.is_some_and(|it| it.source == source.mount.source && it.decision.host_path().is_none())
        }
    }
}

/// Returns the host path with which the service runs. A new mount gets that of another service with its source.
fn former_host_path<'f>(facts: &'f Facts, source: &Source) -> Option<&'f Path> {
    if facts.running(source).is_some() {
        return facts.running_host_path(source);
    }
    let mut others =
        facts.sources.iter().filter(|it| it.mount.is_relative && it.mount.source == source.mount.source);
    others.find_map(|it| facts.running_host_path(it))
}

/// Returns the location of a source in a recorded path. A volume counts while it exists, and suits the mount.
fn kept_location(facts: &Facts, source: &Source, recorded: &RecordedPath<'_>) -> Option<Decision> {
    let location = recorded.decision.narrowed(&recorded.source, &source.mount.source)?;
    let Some(volume) = location.volume(facts, source) else { return Some(location) };
    let keeps_volume =
        source.mount.upload.is_none() && matches!(facts.running(source), Some(Running::Volume(_)));
    let is_data = !source.mount.is_read_only
        || keeps_volume
        || recorded.is_of_orphan
        || source.kind == PathKind::Missing;
    // The volume of a missing source is a directory, which must not hide a file that appears there.
    let has_other_kind = match source.kind {
        PathKind::File => location == Decision::Volume(source.mount.source.clone()),
        PathKind::Directory => location == Decision::FileVolume,
        PathKind::Missing | PathKind::Other | PathKind::Unknown => false,
    };
    (is_data && !has_other_kind && facts.has_volume(&volume)).then_some(location)
}

/// Returns the location of a source that has none yet, and is in no written directory.
fn new_location(facts: &Facts, source: &Source) -> Decision {
    let (mount, path) = (&source.mount, &source.mount.source);
    let has_file_volume = facts.has_volume(&facts.names.file_volume(path));
    match source.kind {
        _ if mount.is_read_only => Decision::Uploaded,
        PathKind::File | PathKind::Missing if has_file_volume => Decision::FileVolume,
        PathKind::File if source.is_data_file || mount.upload == Some(true) => Decision::FileVolume,
        PathKind::Missing if has_uploaded_files(facts, source) => Decision::Uploaded,
        PathKind::Directory | PathKind::Missing => Decision::Volume(path.clone()),
        PathKind::File | PathKind::Other | PathKind::Unknown => Decision::Uploaded,
    }
}

/// If so, no empty directory replaces them: a missing source is refused, or keeps its ignored files.
pub(super) fn has_uploaded_files(facts: &Facts, source: &Source) -> bool {
    let Some(Running::Uploaded(old)) = facts.running(source) else { return false };
    project_archive::pack(&facts.names.stack, &facts.project.salt, &tree::empty())
        .is_ok_and(|empty| empty.archive != *old)
}

#[cfg(test)]
mod tests;
