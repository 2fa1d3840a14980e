//! Chooses the archive that the mounts of a project volume name. Another one updates their services, and the managers then
//! have it delivered. So it changes only if the nodes say that a file would arrive.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use engine_json::{
    FileAction, FileChange, Omission, PackedSource, PathKind, ProjectMount, Risk, RiskFinding, SourceContent,
};
use model::{DirectoryContent, EMPTY_PROJECT_SOURCE, MountedDirectory, VolumeAccess};

use super::conversion::{Converter, VolumeRoot};
use super::facts::{Facts, Running, Source, is_job, rebase};
use super::record;
use crate::ArchiveStatus;
use crate::services::ServiceChange;

/// The archive of a project volume, and what its delivery does. Paths are those of the client.
#[derive(Default)]
pub(super) struct VolumeSource {
    /// The value of the source label.
    label: String,
    /// Set if the client lacks the path.
    pub is_missing: bool,
    pub changes: BTreeMap<PathBuf, FileAction>,
    /// Set if a service mounts all of the volume.
    has_top_mount: bool,
    /// Set if the changes are unknown, so that every mount may be affected.
    affects_all: bool,
    /// Set if the managers have assigned this archive already, and a copy of the volume still lacks its files.
    is_outdated: bool,
    /// The databases with which a new volume is filled.
    databases: Vec<PathBuf>,
}

/// Returns a line for each file in a mounted path that arrives, and one for those that are skipped.
pub(super) fn change_lines(
    facts: &Facts,
    changes: &BTreeMap<PathBuf, FileAction>,
    mounted: &Path,
) -> Vec<String> {
    let (mut lines, mut skipped) = (Vec::new(), Vec::new());
    for (path, action) in changes.iter().filter(|(path, _)| path.starts_with(mounted)) {
        let name = facts.names.relative(path);
        match action {
            FileAction::Add => lines.push(format!("added {name}")),
            FileAction::Update => lines.push(format!("changed {name}")),
            FileAction::Remove => lines.push(format!("removed {name}")),
            FileAction::Skip => skipped.push(path),
            FileAction::Conflict | FileAction::Present => {}
        }
    }
    if !skipped.is_empty() {
        lines.push(format!("skipped {}, where the application has its data", facts.names.listed(&skipped)));
    }
    lines.iter().map(|line| format::escape::line(line).into_owned()).collect()
}

impl VolumeSource {
    /// Returns `true` if a node has something to decide in a mounted path.
    fn has_edits_in(&self, mounted: &Path) -> bool {
        self.changes.iter().any(|(path, action)| *action != FileAction::Skip && path.starts_with(mounted))
    }

    fn paths_with(&self, wanted: FileAction) -> impl Iterator<Item = &PathBuf> {
        self.changes.iter().filter(move |(_, action)| **action == wanted).map(|(path, _)| path)
    }
}

impl Converter<'_, '_> {
    pub(super) fn choose_volume_sources(&mut self, roots: &[VolumeRoot<'_>], changes: &[ServiceChange<'_>]) {
        for root in roots {
            if let Some(chosen) = self.choose_source(root) {
                self.add_risks(root, &chosen, changes);
                self.volume_sources.insert(root.volume.clone(), chosen);
            }
        }
    }

    fn choose_source(&mut self, root: &VolumeRoot<'_>) -> Option<VolumeSource> {
        let has_top_mount = root.users.iter().any(|user| user.mount.source == root.path);
        let (source, volume, is_new, root) = (root.source, root.volume.as_str(), root.is_new, root.path);
        let (facts, name) = (self.facts, self.facts.names.relative(root));
        let kept = facts.project.sources.get(volume).or(facts.mounted_volumes.get(volume));
        let content = if is_new { SourceContent::NewVolume } else { SourceContent::ExistingVolume };
        let packed = self.required_source(source, root, content)?;
        if let Some(Omission { paths, reason }) = &packed.omission {
            let names = facts.names.listed(paths);
            self.warn(source, &format!("the files in {names} are not uploaded: {reason}"));
        }
        let mut chosen = VolumeSource {
            is_missing: packed.kind == PathKind::Missing,
            has_top_mount,
            affects_all: is_new,
            databases: packed.databases.clone(),
            ..VolumeSource::default()
        };
        let label = match &packed.archive {
            Some(local) if is_new => Some(local.clone()),
            Some(local) if kept == Some(local) => {
                self.plan_delivery(packed, volume, &mut chosen)?;
                chosen.is_outdated = chosen.has_edits_in(root);
                Some(local.clone())
            }
            Some(local) => {
                let last = self.plan_delivery(packed, volume, &mut chosen)?;
                // The first archive after an adoption is delivered also without an edit, since it starts the manifest.
                let is_adopted = self.planner.queries.client.adopted.contains_key(root);
                let last = last.filter(|last| !is_adopted || last != EMPTY_PROJECT_SOURCE);
                chosen.affects_all = last.is_none();
                Some(last.filter(|_| !chosen.has_edits_in(root)).unwrap_or(local.clone()))
            }
            None => self.unless_lost(kept),
        };
        // The managers deliver the archive of the outermost mount.
        let orphan = record::paths(facts).into_iter().find(|it| it.is_of_orphan && it.source == root);
        if let Some(orphan) = orphan.filter(|_| !has_top_mount && chosen.has_edits_in(root)) {
            let service = &orphan.written.service;
            self.refuse(
                source,
                &format!(
                    "edits in {name} cannot arrive while {service} mounts all of it: deploy with --prune"
                ),
            );
        }
        if let Some(local) = packed.archive.as_ref().filter(|local| label.as_ref() == Some(local)) {
            self.use_archive(local, root);
        }
        Some(VolumeSource { label: label.unwrap_or_else(|| EMPTY_PROJECT_SOURCE.to_owned()), ..chosen })
    }

    /// Returns the source label of one mount. That of a path in the volume stays while the path is unchanged.
    pub(super) fn source_label(&self, source: &Source, root: &Path, volume: &str) -> Option<&str> {
        let (chosen, mount) = (self.volume_sources.get(volume)?, &source.mount);
        let is_unchanged = (!chosen.affects_all || self.is_database(&mount.source))
            && mount.source != root
            && chosen.has_top_mount
            && self.facts.running(source) == Some(&Running::Volume(volume.to_owned()))
            && !chosen.has_edits_in(&mount.source);
        let running =
            self.facts.services.get(&mount.service).and_then(|it| it.archives.get(Path::new(&mount.target)));
        let kept =
            running.filter(|label| is_unchanged && !self.facts.project.failed_sources.contains(*label));
        Some(kept.unwrap_or(&chosen.label))
    }

    /// Returns `true` if a service has to be updated although its mounts stay. Only a new task waits for a delivery.
    pub(super) fn awaits_delivery(&self, service: &str) -> bool {
        self.decisions_of(service).into_iter().any(|(source, decision)| {
            let chosen = decision.volume(self.facts, source).and_then(|it| self.volume_sources.get(&it));
            chosen.is_some_and(|it| it.is_outdated && it.has_edits_in(&source.mount.source))
        })
    }

    /// Reports each conflict and database for one mount that has it. If possible, that is of an existing service and no
    /// job, since `cp` needs a running container.
    fn add_risks(&mut self, root: &VolumeRoot<'_>, chosen: &VolumeSource, changes: &[ServiceChange<'_>]) {
        let facts = self.facts;
        let is_job = |name: &str| changes.iter().filter(|it| it.spec.name == name).all(|it| is_job(&it.spec));
        let mut users: Vec<&Source> = root.users.iter().copied().rev().collect();
        let is_new = |name: &str| !facts.services.contains_key(name);
        users.sort_by_key(|it| (is_job(&it.mount.service), is_new(&it.mount.service), it.mount.is_read_only));
        let mut conflicts: Vec<&PathBuf> = chosen.paths_with(FileAction::Conflict).collect();
        let mut databases: Vec<&PathBuf> = chosen.databases.iter().collect();
        for source in users {
            let [own_conflicts, own_databases] = [&mut conflicts, &mut databases].map(|paths| {
                Vec::from_iter(paths.extract_if(.., |path| path.starts_with(&source.mount.source)))
            });
            if !own_conflicts.is_empty() {
                let copied = path_to_copy(&own_conflicts, &source.mount.source);
                self.add_risk(source, file_conflict(facts, &source.mount, &own_conflicts, copied));
            }
            if !own_databases.is_empty() {
                self.add_risk(source, local_database(facts, &own_databases));
            }
        }
    }

    pub(super) fn is_database(&self, path: &Path) -> bool {
        self.database_paths.iter().any(|database| database == path)
            || self.planner.request.project.paths.get(path).is_some_and(|local| local.is_database)
    }

    /// Notes what an archive would change according to the nodes. Returns the archive that all copies have, if that is known.
    ///
    /// A node that does not answer decides when it delivers.
    fn plan_delivery(
        &mut self,
        packed: &PackedSource,
        volume: &str,
        chosen: &mut VolumeSource,
    ) -> Option<Option<String>> {
        let Some(plans) = self.planner.observed.deliveries.get(volume) else {
            let files = self.files(packed.archive.as_ref()?)?.clone();
            self.planner.queries.nodes.deliveries.insert(volume.to_owned(), files);
            return None;
        };
        let root = &packed.query.path;
        for plan in plans.iter().filter(|plan| Some(&plan.last_source) != packed.archive.as_ref()) {
            for FileChange { path, action } in &plan.changes {
                let path = if packed.kind == PathKind::Directory { root.join(path) } else { root.to_owned() };
                let known = chosen.changes.entry(path).or_insert(*action);
                // A conflict in any copy counts.
                if *action == FileAction::Conflict {
                    *known = *action;
                }
            }
        }
        // Compose does not restart a service for an edit of its own file either.
        chosen.changes.retain(|path, _| !self.planner.request.project.compose_files.contains(path));
        let last = plans.first().map(|plan| &plan.last_source).filter(|last| !last.is_empty());
        Some(last.filter(|last| plans.iter().all(|plan| plan.last_source == **last)).cloned())
    }

    /// Returns a source label unless the cluster is known to lack that archive, which new copies of the volume need.
    fn unless_lost(&mut self, label: Option<&String>) -> Option<String> {
        let label = label.filter(|label| *label != EMPTY_PROJECT_SOURCE)?;
        (!matches!(self.stored(label), Some(ArchiveStatus::Lost))).then(|| label.clone())
    }
}

/// Returns the directory that has the first conflict and the others near it, or else that conflict. It is never all of the
/// `mounted` path, whose copy would also overwrite its databases. `conflicts` is not empty.
fn path_to_copy<'a>(conflicts: &[&'a PathBuf], mounted: &Path) -> &'a Path {
    let first = conflicts[0].as_path();
    let candidates = Vec::from_iter(first.ancestors().take_while(|it| *it != mounted));
    let innermost = conflicts.iter().filter_map(|path| candidates.iter().position(|it| path.starts_with(it)));
    innermost.max().map_or(first, |index| candidates[index])
}

/// `paths` is not empty.
fn file_conflict(facts: &Facts, mount: &ProjectMount, paths: &[&PathBuf], copied: &Path) -> RiskFinding {
    let target = rebase(copied, &mount.source, Path::new(&mount.target)).unwrap_or_default();
    let (local, remote) = (facts.names.relative(copied), format!("{}:{}", mount.service, target.display()));
    let content = if copied == paths[0].as_path() { "" } else { "/." };
    let [overwrite, take] = [[&local, &remote], [&remote, &local]].map(|[from, to]| {
        problem::command_line(["drover", "cp", format!("{from}{content}").as_str(), to.as_str()])
    });
    let names = facts.names.listed(paths);
    RiskFinding::new(
        Risk::FileConflict,
        format!(
            "your version of {names} does not arrive, since the application has written another one, or it comes from a backup or an adoption"
        ),
        format!(
            "take that with `{take}` or, if it has no data that you need, overwrite it with `{overwrite}`"
        ),
    )
}

fn local_database(facts: &Facts, paths: &[&PathBuf]) -> RiskFinding {
    let names = facts.names.listed(paths);
    RiskFinding::new(
        Risk::LocalDatabase,
        format!("it would start on a copy of the database in {names} of this computer, with its passwords"),
        "to start empty, move it out of the project for this deployment",
    )
}

/// Returns the sources that are mounted where the usual images keep a database.
pub(super) fn database_paths(facts: &Facts, changes: &[ServiceChange<'_>]) -> Vec<PathBuf> {
    let is_exclusive = |mount: &&ProjectMount| {
        let service = changes.iter().find(|change| change.spec.name == mount.service);
        service.and_then(|service| service.spec.task_template.container_spec.as_ref()).is_some_and(
            |container| {
                let directory = MountedDirectory {
                    declared: None,
                    content: DirectoryContent::Empty,
                    is_anonymous: false,
                    target: &mount.target,
                    image: &container.image,
                    env: &container.env,
                };
                directory.access() == VolumeAccess::Exclusive
            },
        )
    };
    facts
        .sources
        .iter()
        .map(|source| &source.mount)
        .filter(is_exclusive)
        .map(|mount| mount.source.clone())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remedy_copies_the_directory_in_which_several_files_differ() {
        for (conflicts, mounted, expected) in [
            ("/p/web/dist/index", "/p", "/p/web/dist/index"),
            ("/p/web/dist/index /p/web/dist/js/new /p/cache/a", "/p", "/p/web/dist"),
            ("/p/data/settings /p/data/uploads/a", "/p/data", "/p/data/settings"),
            ("/p/settings", "/p/settings", "/p/settings"),
            ("/p/a /p/b", "/p", "/p/a"),
        ] {
            let paths = Vec::from_iter(conflicts.split(' ').map(PathBuf::from));

            let copied = path_to_copy(&Vec::from_iter(&paths), Path::new(mounted));

            assert_eq!(copied, Path::new(expected), "{conflicts}");
        }
    }
}
