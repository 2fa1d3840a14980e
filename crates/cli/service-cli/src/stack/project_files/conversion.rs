//! Conversion of decisions to the mounts of specs, and to the archives that these need.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Result;
use client::{EngineClient, Route};
use compose::{NAMESPACE_LABEL, Problem, Stack};
use engine_json::{ImageOptions, Mount, PathKind, ProjectArchives, ProjectFile, VolumeOptions};
use image_reference::ProjectArchive;
use model::EMPTY_PROJECT_SOURCE;
use project_archive::{Packed, Tree};

use super::decision::{Decided, Decision, has_uploaded_files};
use super::facts::{Facts, Running, Source};
use super::names::FILE_NAME;
use super::{LocalArchive, PlannedMount, ProjectFiles, report, tree};

/// The converter of one deployment. It reads each source once, so that all services get the same files.
pub(super) struct Converter<'a> {
    engine: &'a EngineClient,
    facts: &'a Facts,
    decisions: &'a [Decided],
    allowed: &'a [PathBuf],
    packed: BTreeMap<PathBuf, ProjectArchive>,
    /// The values of the source labels, by the names of the volumes.
    volume_sources: BTreeMap<String, String>,
    /// The archives that are mounted as images.
    uploaded: Vec<ProjectArchive>,
    files: ProjectFiles,
    warnings: Vec<Problem>,
}

impl<'a> Converter<'a> {
    pub(super) fn new(
        engine: &'a EngineClient,
        facts: &'a Facts,
        decisions: &'a [Decided],
        allowed: &'a [PathBuf],
    ) -> Self {
        Self {
            engine,
            facts,
            decisions,
            allowed,
            packed: BTreeMap::new(),
            volume_sources: BTreeMap::new(),
            uploaded: Vec::new(),
            files: ProjectFiles { stack: facts.names.stack.clone(), ..ProjectFiles::default() },
            warnings: Vec::new(),
        }
    }

    /// Returns the result, without the archives that were only compared, and the warnings.
    pub(super) fn finish(mut self) -> (ProjectFiles, Vec<Problem>) {
        let mut used = self.uploaded;
        used.extend(self.volume_sources.values().map(String::as_str).filter_map(ProjectArchive::parse));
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
                let path = &source.mount.source;
                let archive = if is_empty { self.pack_tree(path, &tree::empty())? } else { self.pack(path)? };
                if let Some(Running::Uploaded(old)) = self.facts.running(source) {
                    changes = self.changes(&name, old, &archive, |_| true).await;
                }
                *mount = Mount {
                    kind: "image".into(),
                    source: archive.to_string(),
                    target: source.mount.target.clone(),
                    read_only: true,
                    image_options: Some(ImageOptions { subpath: ProjectArchive::CONTENT.into() }),
                    ..Mount::default()
                };
                self.uploaded.push(archive);
                "uploaded read-only".to_owned()
            }
            Decision::Volume(root) => {
                let subpath = source.mount.source.strip_prefix(root)?;
                *mount = self.volume_mount(source, root, self.facts.names.volume(root), subpath).await?;
                if tree::kind(root) == PathKind::Missing {
                    format!("volume {}, a directory that is not on this computer", mount.source)
                } else {
                    format!("volume {}, filled once from {}", mount.source, self.facts.names.relative(root))
                }
            }
            Decision::FileVolume => {
                let path = &source.mount.source;
                *mount = self
                    .volume_mount(source, path, self.facts.names.file_volume(path), Path::new(FILE_NAME))
                    .await?;
                format!("volume {}, filled once from {name}", mount.source)
            }
        };
        let has_newer_files =
            source.mount.is_read_only && self.is_outdated(&source.mount.source, decision).await;
        let (service, target) = (source.mount.service.clone(), source.mount.target.clone());
        self.files.mounts.push(PlannedMount {
            service,
            source: name,
            target,
            description,
            changes,
            has_newer_files,
        });
        Ok(())
    }

    /// Returns `true` if this computer has content at a path in an existing volume, and that is not known to be among
    /// its initial files.
    async fn is_outdated(&self, path: &Path, decision: &Decision) -> bool {
        let Decision::Volume(root) = decision else { return false };
        let (facts, volume) = (self.facts, self.facts.names.volume(root));
        let is_written = path == root.as_path()
            || facts.sources.iter().any(|it| !it.mount.is_read_only && it.mount.source == path);
        if is_written || !has_content(path) || !facts.volumes.contains(&volume) {
            return false;
        }
        let old = facts.mounted_volumes.get(&volume).map(String::as_str).and_then(ProjectArchive::parse);
        let (Some(old), Some(new)) = (old, self.packed.get(root)) else { return true };
        !self.changes("", &old, new, |file| is_content_of(&root.join(file), &[path])).await.is_empty()
    }

    async fn volume_mount(
        &mut self,
        source: &Source,
        root: &Path,
        volume: String,
        subpath: &Path,
    ) -> Result<Mount> {
        let value = match self.volume_sources.get(&volume).cloned() {
            Some(value) => value,
            None => self.volume_source(source, root, volume.clone()).await?,
        };
        self.volume_sources.insert(volume.clone(), value.clone());
        let labels = [(NAMESPACE_LABEL, self.files.stack.clone()), (label::PROJECT_SOURCE.name, value)];
        Ok(Mount {
            kind: "volume".into(),
            source: volume,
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

    /// Returns the value of a volume's source label. Once the volume exists, another value would only restart tasks,
    /// unless the archive is lost.
    async fn volume_source(&mut self, source: &Source, root: &Path, volume: String) -> Result<String> {
        let facts = self.facts;
        let name = facts.names.relative(root);
        let kept = facts.mounted_volumes.get(&volume).cloned();
        let local = self.pack_directory(root);
        let value = local.as_ref().ok().and_then(Option::as_ref).map(ToString::to_string);
        if let Some(old) = kept.as_deref()
            && local.is_ok()
            && kept != value
            && self.is_lost(old).await
        {
            self.warnings.push(source.mount.at.problem(format!(
                "no reachable node has the initial files of the volume {volume}: new copies start with the present \
                 content of {name}, existing copies keep their data, and the services that mount it are updated"
            )));
            return Ok(value.unwrap_or_else(|| EMPTY_PROJECT_SOURCE.to_owned()));
        }
        if !facts.volumes.contains(&volume) {
            local?;
            return Ok(value.or(kept).unwrap_or_else(|| EMPTY_PROJECT_SOURCE.to_owned()));
        }
        let users = self.decisions.iter().filter(|it| it.1.volume(facts, &it.0).as_ref() == Some(&volume));
        let mounted: Vec<&Path> = users.map(|it| it.0.mount.source.as_path()).collect();
        let detail = match (local, kept.as_deref().map(ProjectArchive::parse)) {
            _ if !mounted.iter().copied().any(has_content) => Vec::new(),
            (Ok(None), _) => Vec::new(),
            (Ok(Some(new)), Some(Some(old))) if root.is_file() && new != old => {
                vec![format!("changed {name}")]
            }
            (Ok(Some(new)), Some(Some(old))) => {
                self.changes(&name, &old, &new, |file| is_content_of(&root.join(file), &mounted)).await
            }
            (Ok(Some(_)), Some(None)) => vec!["it started empty".to_owned()],
            (Ok(Some(_)), None) => vec!["it is left of an earlier deployment".to_owned()],
            (Err(_), _) => vec!["the files cannot be compared".to_owned()],
        };
        if !detail.is_empty() {
            self.warnings.push(source.mount.at.problem(format!(
                "edits in {name} do not arrive, since the volume {volume} is filled only once ({}): if services only \
                 read it, add `:ro` and deploy with `--accept-risk abandoned-data`; otherwise use `drover cp FILE \
                 SERVICE:PATH`",
                report::abridged(detail).join(", ")
            )));
        }
        Ok(kept.or(value).unwrap_or_else(|| EMPTY_PROJECT_SOURCE.to_owned()))
    }

    /// Returns `true` if the cluster answers that it lacks the archive that a source label names.
    async fn is_lost(&self, value: &str) -> bool {
        if value == EMPTY_PROJECT_SOURCE {
            return false;
        }
        let route = Route::new(format!("/drover/stacks/{}/archives/missing", self.files.stack));
        let request = ProjectArchives { archives: vec![value.to_owned()] };
        let missing: Result<ProjectArchives, client::Error> = self.engine.post(route, &request).await;
        missing.is_ok_and(|missing| !missing.archives.is_empty())
    }

    /// Returns `None` if the directory is missing or empty. A file is put in a directory.
    fn pack_directory(&mut self, path: &Path) -> Result<Option<ProjectArchive>> {
        let is_empty = path.read_dir().is_ok_and(|mut entries| entries.next().is_none());
        if is_empty || tree::kind(path) == PathKind::Missing {
            return Ok(None);
        }
        if path.is_dir() {
            return self.pack(path).map(Some);
        }
        let mut directory = tree::empty();
        directory
            .extend(tree::read(path, self.allowed)?.into_values().map(|file| (FILE_NAME.to_owned(), file)));
        self.pack_tree(path, &directory).map(Some)
    }

    fn pack(&mut self, path: &Path) -> Result<ProjectArchive> {
        if let Some(archive) = self.packed.get(path) {
            return Ok(archive.clone());
        }
        let content = tree::read(path, self.allowed)?;
        let archive = self.pack_tree(path, &content)?;
        self.packed.insert(path.to_owned(), archive.clone());
        Ok(archive)
    }

    fn pack_tree(&mut self, path: &Path, content: &Tree) -> Result<ProjectArchive> {
        let Packed { archive, tar, files } =
            project_archive::pack(&self.files.stack, &self.facts.project.salt, content)?;
        let local = LocalArchive { source: self.facts.names.relative(path), tar: tar.into(), files };
        self.files.archives.insert(archive.clone(), local);
        Ok(archive)
    }

    async fn changes(
        &self,
        name: &str,
        old: &ProjectArchive,
        new: &ProjectArchive,
        is_compared: impl Fn(&str) -> bool,
    ) -> Vec<String> {
        if old == new {
            return Vec::new();
        }
        match (self.engine.get::<Vec<ProjectFile>>(self.files.route(old)).await, self.files.archives.get(new))
        {
            (Ok(old), Some(new)) => {
                let part = |files: &[ProjectFile]| -> Vec<ProjectFile> {
                    files.iter().filter(|it| is_compared(&it.path)).cloned().collect()
                };
                report::changes(name, &part(&old), &part(&new.files))
            }
            // A lost archive must not prevent the deployment that replaces it.
            (Err(_), _) | (_, None) => vec![format!("changed {name}")],
        }
    }
}

/// Returns `true` if a file is in one of the paths, and does not only keep its directory in a repository.
fn is_content_of(file: &Path, paths: &[&Path]) -> bool {
    paths.iter().any(|path| file.starts_with(path))
        && ![".gitkeep", ".keep", ".gitignore"].iter().any(|name| file.ends_with(name))
}

fn has_content(path: &Path) -> bool {
    path.is_file()
        || path.read_dir().is_ok_and(|entries| entries.flatten().any(|it| is_content_of(&it.path(), &[path])))
}

fn mount_of<'s>(stack: &'s mut Stack, source: &Source) -> Option<&'s mut Mount> {
    let service = stack.services.iter_mut().find(|service| service.spec.name == source.mount.service)?;
    let container = service.spec.task_template.container_spec.as_mut()?;
    container.mounts.iter_mut().find(|mount| mount.kind == "bind" && mount.target == source.mount.target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mounted_files_other_than_placeholders_are_compared() {
        for (file, expected) in [("/p/d/x", true), ("/p/d/.gitkeep", false), ("/p/x", false)] {
            assert_eq!(is_content_of(Path::new(file), &[Path::new("/p/d")]), expected, "{file}");
        }
    }
}
