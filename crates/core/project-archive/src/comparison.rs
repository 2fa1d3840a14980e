//! The three-way comparison of the last delivery, the project and a project volume.
//!
//! A file of the volume is *written* if it has neither the content of the last delivery nor that of the project. Written files
//! are never replaced or removed. Owners and permissions do not count, since many entry points set them.
//!
//! The last delivery is described by a *manifest*: the files that deliveries have really put in the volume.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::{FileAction, FileChange, GitStatus, ProjectFile, ProjectFileKind};

/// The entries of a volume by their paths. A folder of the project needs at most one file that the project lacks.
pub type VolumeFiles = BTreeMap<String, VolumeEntry>;

/// What a volume has at a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VolumeEntry {
    Directory,
    /// An exclusive directory, whose entries are not listed.
    Database,
    /// A regular file with this digest.
    File(String),
    /// A symbolic link whose target has this digest.
    Symlink(String),
    /// Anything else, or a file that cannot be one of the project.
    Other,
}

impl VolumeEntry {
    /// Returns what a volume has after the delivery of a file.
    fn of(file: &ProjectFile) -> Self {
        match file.kind {
            ProjectFileKind::Directory => Self::Directory,
            ProjectFileKind::File | ProjectFileKind::Executable => Self::File(file.digest.clone()),
            ProjectFileKind::Symlink => Self::Symlink(file.digest.clone()),
        }
    }

    fn is_directory(&self) -> bool {
        matches!(self, Self::Directory | Self::Database)
    }
}

/// Returns what happens to each path that differs between the last delivery and the project, sorted by path. `last` is empty
/// if it is unknown.
pub fn compare(last: &[ProjectFile], project: &[ProjectFile], volume: &VolumeFiles) -> Vec<FileChange> {
    let [last, project] =
        [last, project].map(|files| files.iter().map(|file| (file.path.as_str(), file)).collect());
    let mut comparison = Comparison { last, project, volume, written_folders: BTreeSet::new() };
    let written = volume.iter().filter(|(path, entry)| {
        !entry.is_directory()
            && !comparison.has(&comparison.last, path)
            && !comparison.has(&comparison.project, path)
    });
    comparison.written_folders = written.map(|(path, _)| parent(path)).collect();
    let paths: BTreeSet<&str> = comparison.last.keys().chain(comparison.project.keys()).copied().collect();
    let changes = paths.into_iter().filter(|path| !path.is_empty());
    changes
        .filter_map(|path| Some(FileChange { path: path.to_owned(), action: comparison.action(path)? }))
        .collect()
}

/// Returns `true` if a volume has nothing but files of its last delivery.
pub fn is_unwritten(last: &[ProjectFile], volume: &VolumeFiles) -> bool {
    let delivered: Files<'_> = last.iter().map(|file| (file.path.as_str(), file)).collect();
    volume
        .iter()
        .all(|(path, entry)| delivered.get(path.as_str()).is_some_and(|file| VolumeEntry::of(file) == *entry))
}

/// Returns the manifest after these changes. A file that has not arrived or was not removed keeps its earlier entry, so that it
/// neither counts as written nor is forgotten.
pub fn next_manifest(
    last: &[ProjectFile],
    project: &[ProjectFile],
    volume: &VolumeFiles,
    changes: &[FileChange],
) -> Vec<ProjectFile> {
    let actions: BTreeMap<&str, FileAction> =
        changes.iter().map(|it| (it.path.as_str(), it.action)).collect();
    let is_undelivered =
        |file: &ProjectFile| actions.get(file.path.as_str()).is_some_and(|it| !it.is_delivered());
    let is_left = |file: &ProjectFile| {
        !actions.contains_key(file.path.as_str()) && volume.get(&file.path) == Some(&VolumeEntry::of(file))
    };
    let kept = last.iter().filter(|file| is_undelivered(file) || is_left(file));
    let mut manifest: Files<'_> = kept.map(|file| (file.path.as_str(), file)).collect();
    manifest
        .extend(project.iter().filter(|file| !is_undelivered(file)).map(|file| (file.path.as_str(), file)));
    manifest.into_values().cloned().collect()
}

type Files<'a> = BTreeMap<&'a str, &'a ProjectFile>;

struct Comparison<'a> {
    last: Files<'a>,
    project: Files<'a>,
    volume: &'a VolumeFiles,
    /// The folders that directly contain a written file.
    written_folders: BTreeSet<&'a str>,
}

impl Comparison<'_> {
    fn action(&self, path: &str) -> Option<FileAction> {
        match (self.last.get(path), self.project.get(path)) {
            // A change of only the executable bit is no reason for a conflict.
            (Some(old), Some(new))
                if VolumeEntry::of(old) == VolumeEntry::of(new)
                    && (old.kind == new.kind || !self.has(&self.last, path)) =>
            {
                None
            }
            (_, Some(new)) if new.kind == ProjectFileKind::Directory => self.new_directory(path),
            (_, Some(new)) => Some(self.new_file(new)),
            (old, None) => self.removal(old?),
        }
    }

    /// Directories are never removed, since a container may mount them.
    fn removal(&self, old: &ProjectFile) -> Option<FileAction> {
        if old.kind == ProjectFileKind::Directory || !self.has(&self.last, &old.path) {
            return None;
        }
        match old.git_status {
            Some(GitStatus::Tracked) => Some(FileAction::Remove),
            Some(GitStatus::Untracked) | None => Some(FileAction::Skip),
            // Each build replaces such files, so that naming them would be noise.
            Some(GitStatus::Ignored) => None,
        }
    }

    /// An obstacle is reported for the files in the directory.
    fn new_directory(&self, path: &str) -> Option<FileAction> {
        if self.volume.contains_key(path) {
            return self.has(&self.last, path).then_some(FileAction::Update);
        }
        (self.obstacle_above(path).is_none() && !self.written_folders.contains(parent(path)))
            .then_some(FileAction::Add)
    }

    fn new_file(&self, new: &ProjectFile) -> FileAction {
        let (path, old) = (new.path.as_str(), self.last.get(new.path.as_str()));
        let is_ignored = new.git_status == Some(GitStatus::Ignored);
        let conflict = if is_ignored { FileAction::Skip } else { FileAction::Conflict };
        match self.obstacle_above(path) {
            Some(VolumeEntry::Database) => return FileAction::Skip,
            Some(_) => return conflict,
            None => {}
        }
        let is_as_delivered = self.has(&self.last, path);
        if self.has(&self.project, path) && !is_as_delivered {
            return FileAction::Present;
        }
        let is_replaceable = match self.volume.get(path) {
            None => true,
            Some(VolumeEntry::Directory) => self.becomes_empty(path),
            Some(_) => is_as_delivered,
        };
        if !is_replaceable {
            return conflict;
        }
        // The uploads and caches of a workstation must not mix with those of production.
        let may_be_data = is_ignored || old.is_none() && new.git_status != Some(GitStatus::Tracked);
        if may_be_data && !is_as_delivered && self.written_folders.contains(parent(path)) {
            return FileAction::Skip;
        }
        if self.volume.contains_key(path) { FileAction::Update } else { FileAction::Add }
    }

    /// Returns `true` if the volume has the content that one side has at a path.
    fn has(&self, side: &Files<'_>, path: &str) -> bool {
        side.get(path).is_some_and(|file| self.volume.get(path) == Some(&VolumeEntry::of(file)))
    }

    /// Returns a database, or a written file, that the volume has in the place of a folder above a path.
    fn obstacle_above(&self, path: &str) -> Option<&VolumeEntry> {
        let ends = path.match_indices('/').map(|(end, _)| end);
        let mut folders = std::iter::once(0).chain(ends).map(|end| &path[..end]);
        folders.find_map(|folder| {
            self.volume
                .get(folder)
                .filter(|entry| **entry != VolumeEntry::Directory && !self.has(&self.last, folder))
        })
    }

    fn becomes_empty(&self, folder: &str) -> bool {
        let prefix = format!("{folder}/");
        let mut inner = self.volume.range(prefix.clone()..).take_while(|(path, _)| path.starts_with(&prefix));
        inner.all(|(path, _)| {
            self.last.get(path.as_str()).and_then(|old| self.removal(old)) == Some(FileAction::Remove)
        })
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

#[cfg(test)]
mod tests;
