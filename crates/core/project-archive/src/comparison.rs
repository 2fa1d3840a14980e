//! The three-way comparison of the last delivery, the project and a project volume.
//!
//! A file of the volume is *written* if it has neither the content of the last delivery nor that of the project. Written files
//! are never replaced or removed. Owners and permissions do not count, since many entry points set them.
//!
//! The last delivery is described by a *manifest*: the files that deliveries have really put in the volume.
//!
//! The archives of an adopted checkout have its adopted files as *originals*, and the first delivery records them in the manifest.
//! An adopted file that the manifest lists may be replaced only by that checkout, counts as written for any other, and is never
//! deleted; an original in an archive only takes a delivered replacement back. An adopted file that the manifest does not list is
//! written. So whatever can be replaced can be rolled back.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::{ADOPTED_ORIGIN, FileAction, FileChange, GitStatus, ProjectFile, ProjectFileKind};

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
    pub fn of(file: &ProjectFile) -> Self {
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
    let origin = project.first().and_then(|file| file.origin.as_deref());
    let is_whole_project = project.iter().any(is_source_at_top);
    let [last, project] = [last, project].map(by_path);
    let mut comparison = Comparison {
        last,
        project,
        origin,
        is_whole_project,
        volume,
        written_folders: BTreeSet::new(),
        rebuilt_folders: BTreeSet::new(),
    };
    comparison.rebuilt_folders = comparison.find_rebuilt_folders();
    comparison.written_folders = &comparison.find_written_folders() - &comparison.rebuilt_folders;
    let paths: BTreeSet<&str> = comparison.last.keys().chain(comparison.project.keys()).copied().collect();
    let changes = paths.into_iter().filter(|path| !path.is_empty());
    changes
        .filter_map(|path| Some(FileChange { path: path.to_owned(), action: comparison.action(path)? }))
        .collect()
}

/// Returns the manifest after these changes. A file that was skipped or not removed keeps its earlier entry, so that it neither
/// counts as written nor is forgotten. A conflict gets the entry of the project, so that only another edit repeats it.
pub fn next_manifest(
    last: &[ProjectFile],
    project: &[ProjectFile],
    volume: &VolumeFiles,
    changes: &[FileChange],
) -> Vec<ProjectFile> {
    let actions: BTreeMap<&str, FileAction> =
        changes.iter().map(|it| (it.path.as_str(), it.action)).collect();
    let [last, project] = [last, project].map(by_path);
    let mut manifest = BTreeMap::new();
    for (path, old) in &last {
        let is_kept = match actions.get(path) {
            Some(action) => *action == FileAction::Skip,
            // The listing of a volume lacks the folders that have only originals.
            None => volume.contains_key(*path) || is_original(old),
        };
        if is_kept {
            manifest.insert(*path, ProjectFile::clone(old));
        }
    }
    for (path, new) in project {
        let was_added = last.get(path).is_some_and(|old| is_of_adopted_checkout(old) && !is_original(old));
        let is_adopted = is_of_adopted_checkout(new) && volume.contains_key(path) && !was_added;
        let entry = match actions.get(path) {
            Some(FileAction::Skip) => continue,
            None if is_original(new) => continue,
            Some(FileAction::Present) if is_original(new) => new.clone(),
            // Without an origin it is never deleted, since its checkout may merely leave it out of an archive.
            _ if is_adopted => ProjectFile { origin: None, ..new.clone() },
            _ => new.clone(),
        };
        manifest.insert(path, entry);
    }
    manifest.into_values().collect()
}

/// Returns `true` if a volume has nothing that is written or adopted. Any directory that the manifest lacks may have data.
pub fn is_as_delivered(last: &[ProjectFile], volume: &VolumeFiles) -> bool {
    let last = by_path(last);
    volume.iter().all(|(path, entry)| {
        last.get(path.as_str()).is_some_and(|old| !is_original(old) && VolumeEntry::of(old) == *entry)
    })
}

/// Returns `true` for an entry of an archive or a manifest that stands for an adopted file.
pub fn is_original(file: &ProjectFile) -> bool {
    file.git_status.is_none() && is_of_adopted_checkout(file)
}

fn is_of_adopted_checkout(file: &ProjectFile) -> bool {
    file.origin.as_deref() == Some(ADOPTED_ORIGIN)
}

fn is_ignored_file(file: &ProjectFile) -> bool {
    file.git_status == Some(GitStatus::Ignored) && file.kind != ProjectFileKind::Directory
}

/// Returns `true` for a visible file at the top of a source that Git does not ignore.
fn is_source_at_top(file: &ProjectFile) -> bool {
    matches!(file.git_status, Some(GitStatus::Tracked | GitStatus::Untracked))
        && file.kind != ProjectFileKind::Directory
        && !file.path.starts_with('.')
        && !file.path.contains('/')
}

fn by_path(files: &[ProjectFile]) -> Files<'_> {
    files.iter().map(|file| (file.path.as_str(), file)).collect()
}

type Files<'a> = BTreeMap<&'a str, &'a ProjectFile>;

struct Comparison<'a> {
    last: Files<'a>,
    project: Files<'a>,
    /// The directory from which the project was packed.
    origin: Option<&'a str>,
    /// Set if the source is more than a directory of build output.
    is_whole_project: bool,
    volume: &'a VolumeFiles,
    /// The folders that directly contain a written file, and get no new build.
    written_folders: BTreeSet<&'a str>,
    /// The folders in which this delivery replaces build output.
    rebuilt_folders: BTreeSet<&'a str>,
}

impl<'a> Comparison<'a> {
    /// Adopted files beside ignored files that were delivered are earlier build output, and no uploads.
    fn find_written_folders(&self) -> BTreeSet<&'a str> {
        let is_output = |file: &&ProjectFile| is_ignored_file(file) && self.has(&self.last, &file.path);
        let with_output: BTreeSet<&str> =
            self.last.values().copied().filter(is_output).map(|file| parent(&file.path)).collect();
        let written = self.volume.iter().filter(|(path, entry)| {
            let is_old_output = self.is_adopted(path) && with_output.contains(parent(path));
            !(entry.is_directory()
                || is_old_output
                || self.is_delivered(path)
                || self.has(&self.project, path))
        });
        written.map(|(path, _)| parent(path)).collect()
    }

    /// Returns the folders in which this delivery replaces an ignored file, also before an interruption. They have build
    /// output, which has to arrive whole. Hidden files, such as `.env` or `.DS_Store`, are no sign of that.
    fn find_rebuilt_folders(&self) -> BTreeSet<&'a str> {
        let mut folders = BTreeSet::new();
        for (&path, &new) in &self.project {
            let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
            let is_output = is_ignored_file(new) && !name.starts_with('.');
            let is_changed =
                self.last.get(path).is_some_and(|old| VolumeEntry::of(old) != VolumeEntry::of(new));
            if is_output && is_changed && (self.is_delivered(path) || self.has(&self.project, path)) {
                folders.insert(folder);
            }
        }
        folders
    }

    fn action(&self, path: &str) -> Option<FileAction> {
        match (self.last.get(path), self.project.get(path)) {
            (_, Some(new)) if is_original(new) => self.original(new),
            // A change of only the mode is no reason for a conflict. A directory keeps its mode, since the application has data in it.
            (Some(old), Some(new))
                if VolumeEntry::of(old) == VolumeEntry::of(new)
                    && (has_same_mode(old, new)
                        || new.kind == ProjectFileKind::Directory
                        || !self.has(&self.last, path)) =>
            {
                // From now on, an adopted file is one of the project.
                let is_file = new.kind != ProjectFileKind::Directory;
                (is_file && self.is_adopted(path)).then_some(FileAction::Present)
            }
            (_, Some(new)) if new.kind == ProjectFileKind::Directory => self.new_directory(new),
            (_, Some(new)) => Some(self.new_file(new)),
            (old, None) => self.removal(old?),
        }
    }

    /// An original is reported as present until the manifest lists it.
    fn original(&self, new: &ProjectFile) -> Option<FileAction> {
        let path = new.path.as_str();
        if new.kind == ProjectFileKind::Directory {
            return None;
        }
        if self.has(&self.project, path) {
            return (!self.has(&self.last, path)).then_some(FileAction::Present);
        }
        let is_replaced = self.has(&self.last, path) && !self.is_adopted(path);
        (is_replaced && self.is_replaceable(path)).then_some(FileAction::Update)
    }

    /// Directories are never removed, since a container may mount them.
    fn removal(&self, old: &ProjectFile) -> Option<FileAction> {
        if old.kind == ProjectFileKind::Directory || !self.has(&self.last, &old.path) {
            return None;
        }
        // Another copy of the project may merely lack a file that Git does not track.
        let is_own = self.origin.is_some() && old.origin.as_deref() == self.origin;
        let is_deleted = match old.git_status {
            Some(GitStatus::Tracked) => true,
            Some(GitStatus::Untracked) => is_own,
            Some(GitStatus::Ignored) | None => false,
        };
        is_deleted.then_some(FileAction::Remove)
    }

    /// An obstacle is reported for the files in the directory.
    fn new_directory(&self, new: &ProjectFile) -> Option<FileAction> {
        let path = new.path.as_str();
        if self.volume.contains_key(path) {
            return self.is_delivered(path).then_some(FileAction::Update);
        }
        (self.obstacle_above(path).is_none() && !self.may_be_data(new)).then_some(FileAction::Add)
    }

    fn new_file(&self, new: &ProjectFile) -> FileAction {
        let path = new.path.as_str();
        let is_ignored = new.git_status == Some(GitStatus::Ignored);
        // An adopted file may be build output, which must not stay stale unnoticed.
        let conflict =
            if is_ignored && !self.is_adopted(path) { FileAction::Skip } else { FileAction::Conflict };
        match self.obstacle_above(path) {
            Some(VolumeEntry::Database) => return FileAction::Skip,
            Some(_) => return conflict,
            None => {}
        }
        let is_unwritten = self.is_delivered(path);
        if self.has(&self.project, path) && !is_unwritten {
            return FileAction::Present;
        }
        if !self.is_replaceable(path) {
            return conflict;
        }
        if self.may_be_data(new) && !is_unwritten {
            return if self.is_part_of_build(path) { FileAction::Conflict } else { FileAction::Skip };
        }
        if self.volume.contains_key(path) { FileAction::Update } else { FileAction::Add }
    }

    /// Returns `true` below a rebuilt folder, where a skipped file would leave half a build. The top of a whole project
    /// does not count.
    fn is_part_of_build(&self, path: &str) -> bool {
        let mut folders = path.match_indices('/').map(|(end, _)| &path[..end]);
        folders.any(|folder| self.rebuilt_folders.contains(folder))
            || (self.rebuilt_folders.contains("") && !self.is_whole_project)
    }

    fn is_replaceable(&self, path: &str) -> bool {
        match self.volume.get(path) {
            None => true,
            Some(VolumeEntry::Directory) => self.becomes_empty(path),
            Some(_) => self.is_delivered(path),
        }
    }

    /// The uploads and caches of a workstation must not mix with those of production.
    fn may_be_data(&self, new: &ProjectFile) -> bool {
        new.git_status == Some(GitStatus::Ignored) && self.written_folders.contains(parent(&new.path))
    }

    /// Returns `true` if a path of the volume is as a delivery has left it, or as it was adopted from this checkout.
    fn is_delivered(&self, path: &str) -> bool {
        self.has(&self.last, path) && (!self.is_adopted(path) || self.origin == Some(ADOPTED_ORIGIN))
    }

    /// Returns `true` if the volume has the original that the manifest lists at a path.
    fn is_adopted(&self, path: &str) -> bool {
        self.has(&self.last, path) && is_original(self.last[path])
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
                .filter(|entry| **entry != VolumeEntry::Directory && !self.is_delivered(folder))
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

/// Returns `true` if two versions of a file have the same kind, and are equally private.
pub fn has_same_mode(one: &ProjectFile, other: &ProjectFile) -> bool {
    let mode = |file: &ProjectFile| (file.kind, file.private.as_ref().map(|private| private.mode));
    mode(one) == mode(other)
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

#[cfg(test)]
mod tests;
