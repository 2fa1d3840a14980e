//! Reads the sources of a project's mounts on this computer, and uploads their archives.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use client::{Context, Route};
use compose::Stack;
use engine_json::{
    ClientQueries, LocalPath, PackedSource, PathKind, ProjectArchives, ProjectFile, SourceContent,
    SourceQuery,
};
use project_archive::{FILE_NAME, Packed, Tree, tree};

use super::git::FileStatuses;
use super::volume_source::{VolumeSource, has_database_files, is_sqlite};

const GROUP_AND_OTHERS: u32 = 0o077;

/// Returns what this computer has at the source of a mount.
pub(super) fn inspect(path: &Path) -> LocalPath {
    let file = path.metadata().ok().filter(Metadata::is_file);
    LocalPath {
        kind: tree::kind(path),
        is_empty: file.as_ref().is_some_and(|it| it.len() == 0),
        is_private: file.as_ref().is_some_and(|it| it.mode() & GROUP_AND_OTHERS == 0),
        is_sqlite: is_sqlite(path),
        is_database: has_database_files(path),
    }
}

/// The archives of one command, by their names.
pub(super) struct Archives {
    stack: String,
    /// The paths whose content may be sent to the cluster.
    allowed: Vec<PathBuf>,
    mounted: Vec<PathBuf>,
    packed: BTreeMap<String, Packed>,
}

impl Archives {
    pub(super) fn new(stack: &Stack) -> Self {
        Self {
            stack: stack.name.clone(),
            allowed: stack.project_mounts.allowed.clone(),
            mounted: stack.project_mounts.mounts.iter().map(|mount| mount.source.clone()).collect(),
            packed: BTreeMap::new(),
        }
    }

    pub(super) fn files(&self, archive: &str) -> Vec<ProjectFile> {
        self.packed.get(archive).map(|packed| packed.files.clone()).unwrap_or_default()
    }

    /// Answers one of the `queries`. The manager decides what follows from an error.
    pub(super) async fn pack(&mut self, query: &SourceQuery, queries: &ClientQueries) -> PackedSource {
        let mut source = PackedSource {
            query: query.clone(),
            kind: tree::kind(&query.path),
            archive: None,
            databases: Vec::new(),
            omission: None,
            error: None,
        };
        let packed = match query.content {
            SourceContent::Empty => self.pack_tree(&tree::empty(), queries).map(Some),
            SourceContent::ReadOnly => self.pack_read_only(&query.path, queries).map(Some),
            SourceContent::NewVolume | SourceContent::ExistingVolume => {
                self.pack_volume(&mut source, queries).await
            }
        };
        match packed {
            Ok(packed) => {
                source.archive = packed.as_ref().map(|packed| packed.archive.to_string());
                self.packed.extend(source.archive.clone().zip(packed));
            }
            Err(error) => source.error = Some(format!("{error:#}")),
        }
        source
    }

    fn pack_read_only(&self, path: &Path, queries: &ClientQueries) -> Result<Packed> {
        self.pack_tree(&tree::read(path, &self.allowed)?, queries)
    }

    fn pack_tree(&self, content: &Tree, queries: &ClientQueries) -> Result<Packed> {
        Ok(project_archive::pack(&self.stack, &queries.salt, content)?)
    }

    /// Returns `None` if there are no files.
    async fn pack_volume(
        &self,
        source: &mut PackedSource,
        queries: &ClientQueries,
    ) -> Result<Option<Packed>> {
        if source.kind == PathKind::Missing {
            return Ok(None);
        }
        let root = &source.query.path.clone();
        let file_name = root.file_name().filter(|_| !root.is_dir()).map(|name| name.to_string_lossy());
        let statuses =
            FileStatuses::read(root.parent().filter(|_| file_name.is_some()).unwrap_or(root)).await;
        let is_new = source.query.content == SourceContent::NewVolume;
        let (allowed, mounted, databases) = (&self.allowed, &self.mounted, &queries.database_paths);
        let volume = VolumeSource { root, allowed, statuses: &statuses, mounted, databases, is_new };
        let mut content = volume.read(source)?;
        if content.is_empty() || content == tree::empty() {
            return Ok(None);
        }
        if file_name.is_some() {
            content = tree::single_file(FILE_NAME, content);
        }
        let status_of = |path: &str| statuses.of(file_name.as_deref().unwrap_or(path));
        Ok(Some(project_archive::pack_with_git_status(&self.stack, &queries.salt, &content, status_of)?))
    }

    /// Uploads those of these archives that the cluster lacks. Each has its path in the project.
    pub(super) async fn upload(
        &self,
        context: &mut Context,
        needed: &BTreeMap<String, String>,
    ) -> Result<()> {
        if needed.is_empty() {
            return Ok(());
        }
        let route = |name: &str| Route::new(format!("/drover/stacks/{}/archives/{name}", self.stack));
        let all = ProjectArchives { archives: needed.keys().cloned().collect() };
        let missing: ProjectArchives = context.engine.post(route("missing"), &all).await?;
        for (source, packed) in
            missing.archives.iter().filter_map(|it| needed.get(it).zip(self.packed.get(it)))
        {
            context.console.write_line(&format!("Uploading {source}"))?;
            let route = route(&packed.archive.digest().to_string());
            let upload = context.engine.upload(route, "application/x-tar", packed.reader());
            upload.await.with_context(|| format!("upload {source}"))?;
        }
        Ok(())
    }
}
