//! Chooses the archive that the mounts of a project volume name. Another one updates their services, and the managers then
//! have it delivered. So it changes only if the nodes say that a file would arrive.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use client::Route;
use compose::{ProjectMount, Stack};
use engine_json::{
    DeliveryPlan, DeliveryRequest, FileAction, FileChange, MountFacts, PathKind, ProjectArchives,
};
use image_reference::ProjectArchive;
use model::{DirectoryContent, EMPTY_PROJECT_SOURCE, MountedDirectory, VolumeAccess};
use project_archive::{PrivateFiles, Tree};

use super::conversion::Converter;
use super::facts::{Facts, Running, Source};
use super::names::FILE_NAME;
use super::{orphans, report, tree};
use crate::stack::git::FileStatuses;

/// The archive of a project volume, and what its delivery does. Paths are those of this computer.
#[derive(Default)]
pub(super) struct VolumeSource {
    /// The value of the source label.
    pub label: String,
    changes: BTreeMap<PathBuf, FileAction>,
    /// Set if the changes are unknown, so that every mount may be affected.
    affects_all: bool,
    /// The databases with which a new volume is filled.
    databases: Vec<PathBuf>,
}

impl VolumeSource {
    /// Returns a line for each file that arrives in a mounted path.
    pub(super) fn change_lines(&self, facts: &Facts, mounted: &Path) -> Vec<String> {
        let line = |(path, action): (&PathBuf, &FileAction)| {
            let verb = match action {
                FileAction::Add => "added",
                FileAction::Update | FileAction::Present => "changed",
                FileAction::Remove => "removed",
                FileAction::Conflict | FileAction::Skip => return None,
            };
            Some(format!("{verb} {}", format::escape::line(&facts.names.relative(path))))
        };
        self.changes.iter().filter(|(path, _)| path.starts_with(mounted)).filter_map(line).collect()
    }

    fn paths_with(&self, wanted: FileAction) -> impl Iterator<Item = &PathBuf> {
        self.changes.iter().filter(move |(_, action)| **action == wanted).map(|(path, _)| path)
    }
}

impl Converter<'_> {
    /// `root` is the path of the whole volume, and `source` its first mount.
    pub(super) async fn choose_source(
        &mut self,
        source: &Source,
        root: &Path,
        volume: &str,
    ) -> Result<VolumeSource> {
        let (facts, name) = (self.facts, self.facts.names.relative(root));
        let assigned = facts.project.sources.as_ref().and_then(|sources| sources.get(volume));
        let kept = assigned.or(facts.mounted_volumes.get(volume));
        let mut chosen =
            VolumeSource { affects_all: !facts.volumes.contains(volume), ..VolumeSource::default() };
        let local = self.pack_volume(source, root, volume, &mut chosen.databases).await?;
        let is_current = local.as_ref().is_some_and(|local| kept == Some(&local.to_string()));
        let kept = match (local, self.obstacle(root, volume)) {
            (Some(local), _) if is_current || !facts.volumes.contains(volume) => Some(local.to_string()),
            (Some(local), None) => Some(self.plan_delivery(source, root, volume, &local, &mut chosen).await?),
            (Some(local), Some(obstacle)) => {
                self.warn(source, &format!("edits in {name} do not arrive {obstacle}"));
                self.unless_lost(kept).await.or(Some(local.to_string()))
            }
            (None, _) => self.unless_lost(kept).await,
        };
        Ok(VolumeSource { label: kept.unwrap_or_else(|| EMPTY_PROJECT_SOURCE.to_owned()), ..chosen })
    }

    /// Returns the source label of one mount. That of a path in the volume stays while the path is unchanged.
    pub(super) fn source_label(&self, source: &Source, root: &Path, volume: &str) -> &str {
        let (chosen, mount) = (&self.volume_sources[volume], &source.mount);
        let is_unchanged = (!chosen.affects_all || self.is_database(&mount.source))
            && mount.source != root
            && self.mounts_of_volume(volume).any(|other| other.source == root)
            && self.facts.running(source) == Some(&Running::Volume(volume.to_owned()))
            && !chosen
                .changes
                .iter()
                .any(|(path, action)| action.is_delivered() && path.starts_with(&mount.source));
        let running =
            self.facts.services.get(&mount.service).and_then(|it| it.archives.get(Path::new(&mount.target)));
        running
            .filter(|label| is_unchanged && !self.facts.project.failed_sources.contains(*label))
            .unwrap_or(&chosen.label)
    }

    /// Adds each conflict and database to one mount that has it. That is no job's if possible, whose files `cp` cannot reach.
    pub(super) fn add_risk_facts(&self, stack: &Stack, mounts: &mut [MountFacts]) {
        let is_job = |name: &str| {
            let mut modes = stack.services.iter().filter(|it| it.spec.name == name).map(|it| &it.spec.mode);
            modes.all(|mode| mode.replicated_job.is_some() || mode.global_job.is_some())
        };
        for (volume, chosen) in &self.volume_sources {
            let mut users: Vec<_> =
                mounts.iter_mut().filter(|it| Path::new(&it.location).starts_with(volume)).collect();
            users.sort_by_key(|it| (is_job(&it.service), it.is_read_only, usize::MAX - it.path.len()));
            for path in chosen.paths_with(FileAction::Conflict) {
                let found = users.iter_mut().find_map(|it| Some((path.strip_prefix(&it.path).ok()?, it)));
                found.into_iter().for_each(|(file, mount)| mount.conflicts.push(file.display().to_string()));
            }
            for path in &chosen.databases {
                let found = users.iter_mut().find(|it| path.starts_with(&it.path));
                found
                    .into_iter()
                    .for_each(|mount| mount.local_databases.push(self.facts.names.relative(path)));
            }
        }
    }

    pub(super) fn is_database(&self, path: &Path) -> bool {
        self.database_paths.iter().any(|database| database == path) || has_database_files(path)
    }

    /// Returns the words that say why the managers would not deliver another archive.
    fn obstacle(&self, root: &Path, volume: &str) -> Option<String> {
        if self.facts.project.sources.is_none() {
            return Some(
                "before the active format of the cluster is 6: `drover info` shows what that waits for"
                    .to_owned(),
            );
        }
        let (orphan, _) =
            orphans::writers(self.facts).into_iter().find(|(orphan, _)| orphan.mount.source == root)?;
        let is_only_owner = self.mounts_of_volume(volume).all(|mount| mount.source != root);
        is_only_owner.then(|| format!("while {} mounts all of it: deploy with --prune", orphan.mount.service))
    }

    /// Asks the nodes what an archive would change, and returns the source label.
    async fn plan_delivery(
        &mut self,
        source: &Source,
        root: &Path,
        volume: &str,
        archive: &ProjectArchive,
        chosen: &mut VolumeSource,
    ) -> Result<String> {
        let route = Route::new(format!("/drover/stacks/{}/volumes/{volume}/plan", self.files.stack));
        let request = DeliveryRequest { files: self.files.archives[archive].packed.files.clone() };
        let plans: Vec<DeliveryPlan> = self.engine.post(route, &request).await?;
        let name = self.facts.names.relative(root);
        for DeliveryPlan { last_source: _, changes, error } in &plans {
            if !error.is_empty() {
                self.warn(
                    source,
                    &format!(
                        "{name} is delivered without a check for conflicts, and written files stay: {error}"
                    ),
                );
            }
            for FileChange { path, action } in changes {
                let path = if root.is_dir() { root.join(path) } else { root.to_owned() };
                let known = chosen.changes.entry(path).or_insert(*action);
                // A conflict in any copy counts.
                if *action == FileAction::Conflict {
                    *known = *action;
                }
            }
        }
        // Compose does not restart a service for an edit of its own file either.
        chosen.changes.retain(|path, _| !self.project.compose_files.contains(path));
        let skipped: Vec<String> =
            chosen.paths_with(FileAction::Skip).map(|path| self.facts.names.relative(path)).collect();
        if !skipped.is_empty() {
            let names = report::abridged(skipped).join(", ");
            self.warn(source, &format!("these changes may concern data, and do not arrive: {names}; let Git track a file to deliver it, or use `drover exec` to delete it"));
        }
        let last = plans.first().map(|plan| &plan.last_source).filter(|last| !last.is_empty());
        let last = last.filter(|last| plans.iter().all(|plan| plan.last_source == **last));
        chosen.affects_all = last.is_none();
        let has_edits = chosen.changes.values().any(|action| action.is_delivered());
        Ok(last.filter(|_| !has_edits).map_or_else(|| archive.to_string(), String::clone))
    }

    /// Returns `None` if there are no files.
    async fn pack_volume(
        &mut self,
        source: &Source,
        root: &Path,
        volume: &str,
        databases: &mut Vec<PathBuf>,
    ) -> Result<Option<ProjectArchive>> {
        if tree::kind(root) == PathKind::Missing {
            return Ok(None);
        }
        let file_name = root.file_name().filter(|_| !root.is_dir()).map(|name| name.to_string_lossy());
        let statuses =
            FileStatuses::read(root.parent().filter(|_| file_name.is_some()).unwrap_or(root)).await;
        let mut content = if self.facts.volumes.contains(volume) {
            self.read_edits(source, root, &statuses)?
        } else {
            self.read_initial_files(root, databases)?
        };
        if content.is_empty() || content == tree::empty() {
            return Ok(None);
        }
        if file_name.is_some() {
            content = tree::single_file(FILE_NAME, content);
        }
        let (stack, salt) = (&self.files.stack, &self.facts.project.salt);
        let packed = if self.facts.project.sources.is_some() {
            project_archive::pack_with_git_status(stack, salt, &content, |path| {
                statuses.of(file_name.as_deref().unwrap_or(path))
            })?
        } else {
            project_archive::pack(stack, salt, &content, PrivateFiles::Unmarked)?
        };
        Ok(Some(self.add_archive(root, packed)))
    }

    /// Reads all files for a new volume, and lists the databases among them.
    fn read_initial_files(&self, root: &Path, databases: &mut Vec<PathBuf>) -> Result<Tree> {
        let content = tree::read_except(root, &self.project.allowed, &mut |name| {
            databases.extend(Some(join(root, name)).filter(|path| has_database_files(path)));
            false
        });
        let Some(database) = databases.first().map(|path| self.facts.names.relative(path)) else {
            return Ok(content?);
        };
        content.with_context(|| format!("to start without its database, move {database} away"))
    }

    /// Reads the files for an existing volume, without databases. Local work adds data, sockets and installed packages, which
    /// must not keep the code from arriving.
    fn read_edits(&mut self, source: &Source, root: &Path, statuses: &FileStatuses) -> Result<Tree> {
        let is_database = |name: &str| self.is_database(&join(root, name));
        let error = match tree::read_except(root, &self.project.allowed, &mut |name| is_database(name)) {
            Ok(content) => return Ok(content),
            Err(error) => anyhow::Error::from(error),
        };
        let name = self.facts.names.relative(root);
        // Without Git, the directory may well be data.
        if !statuses.has_repository() || !root.is_dir() {
            self.warn(source, &format!("edits in {name} do not arrive: {error:#}"));
            return Ok(Tree::new());
        }
        let content = tree::read_except(root, &self.project.allowed, &mut |name| {
            statuses.ignores_all_of(name) || is_database(name)
        })?;
        self.warn(source, &format!("edits of the files in {name} that Git ignores do not arrive: {error:#}"));
        Ok(content)
    }

    /// Returns a source label unless the cluster answers that it lacks that archive, which new copies of the volume need.
    async fn unless_lost(&self, label: Option<&String>) -> Option<String> {
        let label = label.filter(|label| *label != EMPTY_PROJECT_SOURCE)?;
        let route = Route::new(format!("/drover/stacks/{}/archives/missing", self.files.stack));
        let missing: Result<ProjectArchives, client::Error> =
            self.engine.post(route, &ProjectArchives { archives: vec![label.clone()] }).await;
        (!missing.is_ok_and(|missing| !missing.archives.is_empty())).then(|| label.clone())
    }

    fn mounts_of_volume(&self, volume: &str) -> impl Iterator<Item = &ProjectMount> {
        let users = self
            .decisions
            .iter()
            .filter(move |(source, it)| it.volume(self.facts, source).as_deref() == Some(volume));
        users.map(|(source, _)| &source.mount)
    }

    fn warn(&mut self, source: &Source, text: &str) {
        self.warnings.push(source.mount.at.problem(format::escape::line(text).into_owned()));
    }
}

/// Returns the sources that are mounted where the usual images keep a database.
pub(super) fn database_paths(stack: &Stack) -> Vec<PathBuf> {
    let is_exclusive = |mount: &&ProjectMount| {
        let service = stack.services.iter().find(|service| service.spec.name == mount.service);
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
    stack.project_mounts.mounts.iter().filter(is_exclusive).map(|mount| mount.source.clone()).collect()
}

/// Unlike [`Path::join`], this adds no slash for an empty name.
fn join(root: &Path, name: &str) -> PathBuf {
    root.join(name).components().collect()
}

/// The file with which users declare a directory exclusive is no data.
fn has_database_files(dir: &Path) -> bool {
    dir.is_dir()
        && model::DATABASE_FILES
            .iter()
            .any(|name| *name != model::EXCLUSIVE_MARKER && dir.join(name).exists())
}
