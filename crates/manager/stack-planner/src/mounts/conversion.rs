//! Conversion of decisions to the mounts of specs, and the archives that these need.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use engine_json::{
    ImageOptions, Mount, PackedSource, PathKind, PlannedMount, ProjectFile, SourceContent, SourceQuery,
    VolumeOptions,
};
use image_reference::ProjectArchive;
use project_archive::FILE_NAME;

use super::decision::{Decided, Decision, has_uploaded_files};
use super::facts::{Facts, Running, Source};
use super::volume_source::{self, VolumeSource};
use super::{MountMessage, host_directories, report};
use crate::ArchiveStatus;
use crate::planner::Planner;
use crate::services::ServiceChange;

/// The converter of one plan. A function that returns `None` has added a query or an error.
pub(super) struct Converter<'p, 'a> {
    pub planner: &'p mut Planner<'a>,
    pub facts: &'p Facts,
    pub decisions: &'p [Decided],
    /// The sources that are mounted where an image keeps its database.
    pub database_paths: Vec<PathBuf>,
    /// By the names of the volumes.
    pub volume_sources: BTreeMap<String, VolumeSource>,
    mounts: BTreeMap<String, Vec<PlannedMount>>,
    warnings: Vec<MountMessage>,
    errors: Vec<MountMessage>,
}

impl<'p, 'a> Converter<'p, 'a> {
    pub fn new(
        planner: &'p mut Planner<'a>,
        facts: &'p Facts,
        decisions: &'p [Decided],
        changes: &[ServiceChange<'_>],
    ) -> Self {
        let mut converter = Self {
            planner,
            facts,
            decisions,
            database_paths: volume_source::database_paths(facts, changes),
            volume_sources: BTreeMap::new(),
            mounts: BTreeMap::new(),
            warnings: Vec::new(),
            errors: Vec::new(),
        };
        converter.choose_volume_sources();
        converter
    }

    /// Returns the mounts by the names of their services, and the warnings.
    pub fn finish(self) -> (BTreeMap<String, Vec<PlannedMount>>, Vec<MountMessage>) {
        self.planner.output.refusals.extend(MountMessage::lines(self.errors));
        let queries = &mut self.planner.queries.client;
        if !queries.sources.is_empty() {
            queries.salt.clone_from(&self.facts.project.salt);
            queries.format = self.planner.view.format().number();
            queries.database_paths = self.database_paths;
        }
        (self.mounts, self.warnings)
    }

    pub fn decisions_of(&self, service: &str) -> Vec<&'p Decided> {
        self.decisions.iter().filter(|(source, _)| source.mount.service == service).collect()
    }

    /// Replaces the bind mounts of the project in the spec of a service.
    pub fn convert_service(&mut self, change: &mut ServiceChange<'_>) {
        for (source, decision) in self.decisions_of(&change.spec.name) {
            let mut mounts =
                change.spec.task_template.container_spec.iter_mut().flat_map(|it| &mut it.mounts);
            let mount = mounts.find(|mount| mount.kind == "bind" && mount.target == source.mount.target);
            if let Some(planned) = mount.and_then(|mount| self.convert(mount, source, decision)) {
                self.mounts.entry(source.mount.service.clone()).or_default().push(planned);
            }
        }
        self.add_fallbacks(change);
    }

    fn convert(&mut self, mount: &mut Mount, source: &Source, decision: &Decision) -> Option<PlannedMount> {
        let (facts, path) = (self.facts, &source.mount.source);
        let name = facts.names.relative(path);
        let mut changes = Vec::new();
        let description = match decision {
            Decision::HostPath(host) => {
                mount.source = host.display().to_string();
                if host_directories::is_created(facts, self.decisions, source, host) {
                    mount.bind_options.get_or_insert_default().create_mountpoint = true;
                }
                format!("host path {}", mount.source)
            }
            Decision::Uploaded => {
                *mount = self.uploaded_mount(source)?;
                if let Some(Running::Uploaded(old)) = facts.running(source) {
                    changes = self.changed_files(path, &old.to_string(), &mount.source);
                }
                "uploaded read-only".to_owned()
            }
            Decision::Volume(root) => {
                let volume = facts.names.volume(root);
                *mount = self.volume_mount(source, root, &volume, path.strip_prefix(root).ok()?)?;
                changes = self.volume_sources[&volume].change_lines(facts, path);
                if self.volume_sources[&volume].is_missing {
                    format!("volume {volume}, a directory that is not on this computer")
                } else if facts.volumes.contains(&volume) && self.is_database(path) {
                    format!("volume {volume}, a database, which gets no later files")
                } else {
                    format!("volume {volume}, with the files of {}", facts.names.relative(root))
                }
            }
            Decision::FileVolume => {
                let volume = facts.names.file_volume(path);
                *mount = self.volume_mount(source, path, &volume, Path::new(FILE_NAME))?;
                changes = self.volume_sources[&volume].change_lines(facts, path);
                format!("volume {volume}, with the file {name}")
            }
        };
        Some(PlannedMount { source: name, target: source.mount.target.clone(), description, changes })
    }

    fn uploaded_mount(&mut self, source: &Source) -> Option<Mount> {
        let is_empty = source.kind == PathKind::Missing && !has_uploaded_files(self.facts, source);
        let content = if is_empty { SourceContent::Empty } else { SourceContent::ReadOnly };
        let archive = self.required_source(source, &source.mount.source, content)?.archive.clone()?;
        self.use_archive(&archive, &source.mount.source);
        Some(Mount {
            kind: "image".into(),
            source: archive,
            target: source.mount.target.clone(),
            read_only: true,
            image_options: Some(ImageOptions { subpath: ProjectArchive::CONTENT.into() }),
            ..Mount::default()
        })
    }

    fn volume_mount(&self, source: &Source, root: &Path, volume: &str, subpath: &Path) -> Option<Mount> {
        let value = self.source_label(source, root, volume)?.to_owned();
        let labels =
            [(model::STACK_LABEL, self.facts.names.stack.clone()), (label::PROJECT_SOURCE.name, value)];
        Some(Mount {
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

    /// Returns the archive that the client has made of a path.
    pub fn source(&mut self, path: &Path, content: SourceContent) -> Option<&'a PackedSource> {
        let query = SourceQuery { path: path.to_owned(), content };
        let packed = self.planner.request.project.sources.iter().find(|packed| packed.query == query);
        if packed.is_none() {
            self.planner.queries.client.sources.insert(query);
        }
        packed
    }

    /// Like [`Self::source`], but an error of the client refuses the deployment.
    pub fn required_source(
        &mut self,
        source: &Source,
        path: &Path,
        content: SourceContent,
    ) -> Option<&'a PackedSource> {
        let packed = self.source(path, content)?;
        let Some(error) = &packed.error else { return Some(packed) };
        let names = &self.facts.names;
        let advice = packed
            .databases
            .first()
            .map(|it| format!("to start without its database, move {} away: ", names.relative(it)));
        let text = format!(
            "cannot upload {}: {}{error}",
            names.relative(&source.mount.source),
            advice.unwrap_or_default()
        );
        self.errors.push(MountMessage::new(&source.mount, &text));
        None
    }

    /// Returns the entries of an archive of the client.
    pub fn files(&mut self, archive: &str) -> Option<&'a Vec<ProjectFile>> {
        let files = self.planner.request.project.files.get(archive);
        if files.is_none() {
            self.planner.queries.client.files.insert(archive.to_owned());
        }
        files
    }

    /// Returns what the cluster has of an archive.
    pub fn stored(&mut self, archive: &str) -> Option<&'a ArchiveStatus> {
        let status = self.planner.observed.archives.get(archive);
        if status.is_none() {
            self.planner.queries.nodes.archives.insert(archive.to_owned());
        }
        status
    }

    /// Lets the client upload an archive, unless the cluster has it.
    pub fn use_archive(&mut self, archive: &str, path: &Path) {
        self.planner.output.archives.insert(archive.to_owned(), self.facts.names.relative(path));
    }

    /// Returns a line for each file that differs between a stored archive and one of the client.
    pub fn changed_files(&mut self, path: &Path, old: &str, new: &str) -> Vec<String> {
        if old == new {
            return Vec::new();
        }
        let name = self.facts.names.relative(path);
        match (self.stored(old), self.files(new)) {
            (Some(ArchiveStatus::Present(old)), Some(new)) => report::changes(&name, old, new),
            // A lost archive must not prevent the deployment that replaces it.
            _ => vec![format!("changed {name}")],
        }
    }

    pub fn add_changes(&mut self, source: &Source, changes: Vec<String>) {
        let mut mounts = self.mounts.get_mut(&source.mount.service).into_iter().flatten();
        if let Some(mount) = mounts.find(|mount| mount.target == source.mount.target) {
            mount.changes = changes;
        }
    }

    pub fn warn(&mut self, source: &Source, text: &str) {
        self.warnings.push(MountMessage::new(&source.mount, text));
    }
}
