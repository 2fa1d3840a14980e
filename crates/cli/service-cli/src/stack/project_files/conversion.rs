//! Conversion of decisions to the mounts of specs, and to the archives that these need.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Result;
use client::EngineClient;
use compose::{NAMESPACE_LABEL, Problem, ProjectMounts, Stack};
use engine_json::{ImageOptions, Mount, PathKind, ProjectFile, VolumeOptions};
use image_reference::ProjectArchive;
use project_archive::{Packed, PrivateFiles, Tree};

use super::decision::{Decided, Decision, has_uploaded_files};
use super::facts::{Facts, Running, Source};
use super::names::FILE_NAME;
use super::volume_source::{self, VolumeSource};
use super::{LocalArchive, PlannedMount, ProjectFiles, report, tree};

/// The converter of one deployment. It reads each source once, so that all services get the same files.
pub(super) struct Converter<'a> {
    pub engine: &'a EngineClient,
    pub facts: &'a Facts,
    pub decisions: &'a [Decided],
    pub project: &'a ProjectMounts,
    /// The sources that are mounted where an image keeps its database.
    pub database_paths: Vec<PathBuf>,
    /// The archives that are mounted as images, by their sources and whether these are missing.
    packed: BTreeMap<(PathBuf, bool), ProjectArchive>,
    /// By the names of the volumes.
    pub volume_sources: BTreeMap<String, VolumeSource>,
    pub files: ProjectFiles,
    pub warnings: Vec<Problem>,
}

impl<'a> Converter<'a> {
    pub(super) fn new(
        engine: &'a EngineClient,
        facts: &'a Facts,
        decisions: &'a [Decided],
        project: &'a ProjectMounts,
        stack: &Stack,
    ) -> Self {
        Self {
            engine,
            facts,
            decisions,
            project,
            database_paths: volume_source::database_paths(stack),
            packed: BTreeMap::new(),
            volume_sources: BTreeMap::new(),
            files: ProjectFiles { stack: facts.names.stack.clone(), ..ProjectFiles::default() },
            warnings: Vec::new(),
        }
    }

    /// Returns the result, without the archives that were only compared, and the warnings.
    pub(super) fn finish(mut self) -> (ProjectFiles, Vec<Problem>) {
        let mut used: Vec<ProjectArchive> = self.packed.into_values().collect();
        used.extend(self.volume_sources.values().filter_map(|source| ProjectArchive::parse(&source.label)));
        self.files.archives.retain(|archive, _| used.contains(archive));
        (self.files, self.warnings)
    }

    /// Replaces the bind mount of a source in the spec of its service.
    pub(super) async fn convert(
        &mut self,
        stack: &mut Stack,
        source: &Source,
        decision: &Decision,
    ) -> Result<()> {
        let Some(mount) = mount_of(stack, source) else { return Ok(()) };
        let name = self.facts.names.relative(&source.mount.source);
        let mut changes = Vec::new();
        let description = match decision {
            Decision::HostPath(path) => {
                mount.source = path.display().to_string();
                format!("host path {}", mount.source)
            }
            Decision::Uploaded => {
                let is_empty = source.kind == PathKind::Missing && !has_uploaded_files(self.facts, source);
                let archive = self.pack_uploaded(&source.mount.source, is_empty)?;
                if let Some(Running::Uploaded(old)) = self.facts.running(source) {
                    changes = self.changes(&name, old, &archive).await;
                }
                *mount = Mount {
                    kind: "image".into(),
                    source: archive.to_string(),
                    target: source.mount.target.clone(),
                    read_only: true,
                    image_options: Some(ImageOptions { subpath: ProjectArchive::CONTENT.into() }),
                    ..Mount::default()
                };
                "uploaded read-only".to_owned()
            }
            Decision::Volume(root) => {
                let (volume, subpath) =
                    (self.facts.names.volume(root), source.mount.source.strip_prefix(root)?);
                *mount = self.volume_mount(source, root, &volume, subpath).await?;
                changes = self.volume_sources[&volume].change_lines(self.facts, &source.mount.source);
                if tree::kind(root) == PathKind::Missing {
                    format!("volume {volume}, a directory that is not on this computer")
                } else if self.facts.volumes.contains(&volume) && self.is_database(&source.mount.source) {
                    format!("volume {volume}, a database, which gets no later files")
                } else {
                    format!("volume {volume}, with the files of {}", self.facts.names.relative(root))
                }
            }
            Decision::FileVolume => {
                let (volume, path) =
                    (self.facts.names.file_volume(&source.mount.source), &source.mount.source);
                *mount = self.volume_mount(source, path, &volume, Path::new(FILE_NAME)).await?;
                changes = self.volume_sources[&volume].change_lines(self.facts, path);
                format!("volume {volume}, with the file {name}")
            }
        };
        let (service, target) = (source.mount.service.clone(), source.mount.target.clone());
        self.files.mounts.push(PlannedMount { service, source: name, target, description, changes });
        Ok(())
    }

    async fn volume_mount(
        &mut self,
        source: &Source,
        root: &Path,
        volume: &str,
        subpath: &Path,
    ) -> Result<Mount> {
        if !self.volume_sources.contains_key(volume) {
            let chosen = self.choose_source(source, root, volume).await?;
            self.volume_sources.insert(volume.to_owned(), chosen);
        }
        let value = self.source_label(source, root, volume).to_owned();
        let labels = [(NAMESPACE_LABEL, self.files.stack.clone()), (label::PROJECT_SOURCE.name, value)];
        Ok(Mount {
            kind: "volume".into(),
            source: volume.to_owned(),
            target: source.mount.target.clone(),
            read_only: source.mount.is_read_only,
            volume_options: Some(VolumeOptions {
                no_copy: true,
                labels: labels.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
                subpath: subpath.display().to_string(),
                driver_config: None,
            }),
            ..Mount::default()
        })
    }

    fn pack_uploaded(&mut self, path: &Path, is_empty: bool) -> Result<ProjectArchive> {
        if let Some(archive) = self.packed.get(&(path.to_owned(), is_empty)) {
            return Ok(archive.clone());
        }
        let content: Tree = if is_empty { tree::empty() } else { tree::read(path, &self.project.allowed)? };
        let private =
            if self.facts.project.sources.is_some() { PrivateFiles::Marked } else { PrivateFiles::Unmarked };
        let packed = project_archive::pack(&self.files.stack, &self.facts.project.salt, &content, private)?;
        let archive = self.add_archive(path, packed);
        self.packed.insert((path.to_owned(), is_empty), archive.clone());
        Ok(archive)
    }

    pub(super) fn add_archive(&mut self, path: &Path, packed: Packed) -> ProjectArchive {
        let archive = packed.archive.clone();
        let local = LocalArchive { source: self.facts.names.relative(path), packed };
        self.files.archives.insert(archive.clone(), local);
        archive
    }

    async fn changes(&self, name: &str, old: &ProjectArchive, new: &ProjectArchive) -> Vec<String> {
        if old == new {
            return Vec::new();
        }
        match (self.engine.get::<Vec<ProjectFile>>(self.files.route(old)).await, self.files.archives.get(new))
        {
            (Ok(old), Some(new)) => report::changes(name, &old, &new.packed.files),
            // A lost archive must not prevent the deployment that replaces it.
            (Err(_), _) | (_, None) => vec![format!("changed {name}")],
        }
    }
}

fn mount_of<'s>(stack: &'s mut Stack, source: &Source) -> Option<&'s mut Mount> {
    let service = stack.services.iter_mut().find(|service| service.spec.name == source.mount.service)?;
    let container = service.spec.task_template.container_spec.as_mut()?;
    container.mounts.iter_mut().find(|mount| mount.kind == "bind" && mount.target == source.mount.target)
}
