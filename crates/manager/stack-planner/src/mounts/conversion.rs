//! Conversion of decisions to the mounts of specs, and the archives that these need.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use engine_json::{
    DeploymentFacts, FileAction, ImageOptions, Mount, PackedSource, PathKind, PlannedMount, ProjectFile,
    Risk, RiskFinding, ServiceSpec, SourceContent, SourceQuery, VolumeOptions,
};
use image_reference::ProjectArchive;

use super::decision::{Decided, Decision, has_uploaded_files, subpath, writes};
use super::facts::{Facts, Running, Source};
use super::volume_source::{self, VolumeSource};
use super::{MountMessage, ProjectFiles, host_directories, record};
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
    /// See [`model::StackInput::host_files`].
    pub host_files: BTreeSet<u64>,
    pub warnings: Vec<MountMessage>,
    errors: Vec<MountMessage>,
    kept_files: Vec<MountMessage>,
    risk_facts: DeploymentFacts,
}

/// A project volume that the files mount.
pub(super) struct VolumeRoot<'p> {
    pub volume: String,
    /// The path of the whole volume on the client.
    pub path: &'p Path,
    /// Its mounts, with inner paths last.
    pub users: Vec<&'p Source>,
    /// Its outermost mount.
    pub source: &'p Source,
    pub is_file: bool,
    /// The host path that the stack has had for that mount so far.
    pub former_host_path: Option<PathBuf>,
    /// Set if no node has the volume.
    pub is_new: bool,
}

impl<'p, 'a> Converter<'p, 'a> {
    pub fn new(
        planner: &'p mut Planner<'a>,
        facts: &'p Facts,
        decisions: &'p [Decided],
        changes: &[ServiceChange<'_>],
    ) -> Self {
        Self {
            planner,
            facts,
            decisions,
            database_paths: volume_source::database_paths(facts, changes),
            volume_sources: BTreeMap::new(),
            host_files: BTreeSet::new(),
            warnings: Vec::new(),
            errors: Vec::new(),
            kept_files: Vec::new(),
            risk_facts: DeploymentFacts { host_data: record::host_data(facts), ..DeploymentFacts::default() },
        }
    }

    /// Replaces the bind mounts of the project in the specs, and adds the labels that describe them.
    pub fn convert_services(mut self, changes: &mut [ServiceChange<'_>]) -> ProjectFiles {
        let (facts, decisions, mut roots) = (self.facts, self.decisions, self.volume_roots());
        self.check_empty_host_paths();
        roots.retain(|root| self.check_data(root));
        self.choose_volume_sources(&roots, changes);
        let directories = host_directories::directories(facts, decisions);
        let bindings = self.first_bindings(&directories);
        let mut mounts = BTreeMap::new();
        for change in changes {
            mounts.insert(change.spec.name.clone(), self.convert_service(&mut change.spec));
            let has_host_edit = self.check_host_paths(&change.spec, &bindings);
            change.spec.task_template.force_update +=
                u64::from(has_host_edit || self.awaits_delivery(&change.spec.name));
            let running = change.current.map(|service| &service.spec);
            host_directories::add_label(&mut change.spec, running, facts, decisions, &directories);
            record::add_label(&mut change.spec, facts, decisions);
        }
        self.planner.output.refusals.extend(MountMessage::lines(self.errors));
        self.planner.warn_of_mounts(self.warnings);
        let queries = &mut self.planner.queries.client;
        if queries.sources.is_empty() {
            queries.adopted.clear();
        } else {
            queries.salt.clone_from(&facts.project.salt);
            queries.format = self.planner.view.format().number();
            queries.database_paths = self.database_paths;
        }
        let kept_files = MountMessage::lines(self.kept_files);
        ProjectFiles {
            mounts,
            bindings,
            kept_files,
            host_files: self.host_files,
            risk_facts: self.risk_facts,
        }
    }

    fn volume_roots(&self) -> Vec<VolumeRoot<'p>> {
        let (facts, recorded) = (self.facts, record::paths(self.facts));
        let (mut roots, mut seen) = (Vec::new(), BTreeSet::new());
        for (source, decision) in self.decisions {
            let Some(volume) = decision.volume(facts, source).filter(|it| seen.insert(it.clone())) else {
                continue;
            };
            let users =
                self.decisions.iter().filter(|(user, it)| it.volume(facts, user).as_ref() == Some(&volume));
            roots.push(VolumeRoot {
                users: users.map(|(user, _)| user).collect(),
                path: if let Decision::Volume(root) = decision { root } else { &source.mount.source },
                source,
                is_file: *decision == Decision::FileVolume,
                former_host_path: record::host_path(facts, &recorded, source),
                is_new: !facts.volumes.contains(&volume),
                volume,
            });
        }
        roots
    }

    pub fn decisions_of(&self, service: &str) -> Vec<&'p Decided> {
        self.decisions.iter().filter(|(source, _)| source.mount.service == service).collect()
    }

    fn convert_service(&mut self, spec: &mut ServiceSpec) -> Vec<PlannedMount> {
        let mut planned = Vec::new();
        for (source, decision) in self.decisions_of(&spec.name) {
            let mut mounts = spec.task_template.container_spec.iter_mut().flat_map(|it| &mut it.mounts);
            let mount = mounts.find(|mount| mount.kind == "bind" && mount.target == source.mount.target);
            planned.extend(mount.and_then(|mount| self.convert(mount, source, decision)));
        }
        planned
    }

    fn convert(&mut self, mount: &mut Mount, source: &Source, decision: &Decision) -> Option<PlannedMount> {
        let (facts, path) = (self.facts, &source.mount.source);
        let name = facts.names.relative(path);
        let mut changes = Vec::new();
        let mut description = match decision {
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
                if source.kind == PathKind::Missing && !has_uploaded_files(facts, source) {
                    "an empty directory, since it does not exist".to_owned()
                } else {
                    "uploaded read-only".to_owned()
                }
            }
            Decision::Volume(_) | Decision::FileVolume => {
                let volume = decision.volume(facts, source)?;
                let root = if let Decision::Volume(root) = decision { root } else { path };
                *mount = self.volume_mount(source, root, &volume, subpath(source, decision))?;
                changes = volume_source::change_lines(facts, &self.volume_sources[&volume].changes, path);
                if let Some(origin) = self.adopted_path(&volume) {
                    format!("volume {volume}, with a copy of {origin}")
                } else if *decision == Decision::FileVolume {
                    format!("volume {volume}, with the file {name}")
                } else if facts.volumes.contains(&volume) && self.is_database(path) {
                    format!("volume {volume}, a database, which gets no later files")
                } else if self.volume_sources[&volume].is_missing {
                    let content =
                        if facts.volumes.contains(&volume) { "keeps its files" } else { "starts empty" };
                    format!("volume {volume}, which {content}")
                } else {
                    format!("volume {volume}, with the files of {name}")
                }
            }
        };
        for hidden in hidden_paths(self.decisions, source, decision) {
            description = format!("{description}, without the data of {}", facts.names.relative(hidden));
        }
        Some(PlannedMount { source: name, target: source.mount.target.clone(), description, changes })
    }

    fn uploaded_mount(&mut self, source: &Source) -> Option<Mount> {
        let is_empty = source.kind == PathKind::Missing && !has_uploaded_files(self.facts, source);
        let content = if is_empty { SourceContent::Empty } else { SourceContent::ReadOnly };
        let packed = self.required_source(source, &source.mount.source, content)?;
        let archive = packed.archive.clone()?;
        if let Some(lacking) = &packed.omission {
            self.check_ignored_paths(source, &archive, &lacking.paths);
        }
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

    /// Decides on the deployed paths of an upload that Git ignores, and that the checkout lacks.
    fn check_ignored_paths(&mut self, source: &Source, archive: &str, paths: &[PathBuf]) {
        let names = self.facts.names.listed(paths);
        if self.planner.running_archive(&source.mount.source).as_deref() == Some(archive) {
            let text = format!("keeping the deployed {names}, which Git ignores and this checkout lacks");
            self.kept_files.push(MountMessage::new(&source.mount, &text));
            return;
        }
        let text = format!("the deployed {names} would be deleted: Git ignores it, and the upload lacks it");
        let has_variables =
            self.planner.has_stored_variables() && paths.iter().any(|it| it.ends_with(".env"));
        let remedy = if has_variables {
            "mount ./.env by itself to get the stored variables, or accept to delete it"
        } else {
            "provide it in this checkout, make it a secret, or accept to delete it"
        };
        self.add_risk(source, RiskFinding::new(Risk::FileConflict, text, remedy));
    }

    fn volume_mount(&self, source: &Source, root: &Path, volume: &str, subpath: &Path) -> Option<Mount> {
        let of_copy = self.adopted_path(volume).map(|_| model::EMPTY_PROJECT_SOURCE);
        let value = of_copy.or_else(|| self.source_label(source, root, volume))?.to_owned();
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
        self.refuse(source, &text);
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
    fn changed_files(&mut self, path: &Path, old: &str, new: &str) -> Vec<String> {
        if old == new {
            return Vec::new();
        }
        let changes = match (self.stored(old), self.files(new)) {
            (Some(ArchiveStatus::Present(old)), Some(new)) => differences(path, old, new),
            // A lost archive must not prevent the deployment that replaces it.
            _ => BTreeMap::from([(path.to_owned(), FileAction::Update)]),
        };
        volume_source::change_lines(self.facts, &changes, path)
    }

    pub fn warn(&mut self, source: &Source, text: &str) {
        self.warnings.push(MountMessage::new(&source.mount, text));
    }

    pub fn refuse(&mut self, source: &Source, text: &str) {
        self.errors.push(MountMessage::new(&source.mount, text));
    }

    /// Refuses the deployment unless the service of a mount accepts a risk.
    pub fn add_risk(&mut self, source: &Source, finding: RiskFinding) {
        self.risk_facts.risks.push((source.mount.service.clone(), finding));
    }
}

/// Returns the written paths in a source that have another location, and that its service does not mount either.
fn hidden_paths<'d>(decisions: &'d [Decided], source: &Source, decision: &Decision) -> BTreeSet<&'d Path> {
    let mount = &source.mount;
    let mut hidden = BTreeSet::new();
    for (inner, location) in decisions.iter().filter(|it| writes(it)) {
        let path = inner.mount.source.as_path();
        if decision.narrowed(&mount.source, path).is_some_and(|shown| shown != *location) {
            hidden.insert(path);
        }
    }
    for (other, _) in
        decisions.iter().filter(|it| it.0.mount.service == mount.service && it.0.mount.target != mount.target)
    {
        hidden.remove(other.mount.source.as_path());
    }
    hidden
}

/// Returns the entries that differ between two versions of an upload.
fn differences(source: &Path, old: &[ProjectFile], new: &[ProjectFile]) -> BTreeMap<PathBuf, FileAction> {
    let path_of = |file: &ProjectFile| PathBuf::from_iter(source.join(&file.path).components());
    let mut old: BTreeMap<PathBuf, &ProjectFile> = old.iter().map(|file| (path_of(file), file)).collect();
    let mut changes = BTreeMap::new();
    for file in new {
        let earlier = old.remove(&path_of(file));
        if earlier != Some(file) {
            changes.insert(path_of(file), earlier.map_or(FileAction::Add, |_| FileAction::Update));
        }
    }
    changes.extend(old.into_keys().map(|path| (path, FileAction::Remove)));
    changes
}
