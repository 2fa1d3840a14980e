//! Reads the sources of a project's mounts on this computer, and uploads their archives.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use anyhow::{Context as _, Result, bail, ensure};
use client::{Context, Route};
use compose::Stack;
use engine_json::{
    ArchiveBase, ClientQueries, GitStatus, LocalPath, Omission, PackedSource, PathKind, ProjectArchives,
    ProjectFile, ProjectFileKind, SourceContent, SourceQuery,
};
use image_reference::{Digest, ProjectArchive};
use model::FormatVersion;
use project_archive::{Entry, FILE_NAME, Packed, Source, Tree, tree};
use serde::de::DeserializeOwned;
use tempfile::TempDir;

use super::adoption::add_originals;
use super::git::FileStatuses;
use super::ignored_files;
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
        identity: project_archive::path_identity(path),
    }
}

/// A delivered file is no data, also if a reset of the index has made it a modified one.
fn forget_delivered(modified: &mut BTreeSet<String>, root: &Path, deployed: &[ProjectFile]) {
    let is_same = |it: &ProjectFile| {
        it.git_status.is_some()
            && std::fs::read(root.join(&it.path))
                .is_ok_and(|bytes| Digest::of(&bytes).to_string() == it.digest)
    };
    modified.retain(|name| !deployed.iter().any(|it| it.path == *name && is_same(it)));
}

/// The file of a volume for a single file does not count, since its mount needs it.
async fn has_deleted_files(git: &FileStatuses, deployed: &[ProjectFile]) -> Result<bool> {
    let mut tracked = BTreeSet::new();
    for file in deployed.iter().filter(|file| file.kind != ProjectFileKind::Directory) {
        if file.git_status == Some(GitStatus::Tracked) && file.path != FILE_NAME {
            tracked.insert(file.path.clone());
        }
    }
    Ok(git.has_repository() && !git.deleted(&tracked).await?.is_empty())
}

/// The archives of one command.
pub(super) struct Archives {
    stack: String,
    /// See [`ProjectFile::origin`].
    origin: Option<String>,
    /// The paths whose content may be sent to the cluster.
    allowed: Vec<PathBuf>,
    mounted: Vec<PathBuf>,
    compose_files: Vec<PathBuf>,
    replaced_env_file: Option<PathBuf>,
    /// Set if the stored variables are mounted in the place of that file.
    mounts_variables: bool,
    /// By their names.
    packed: BTreeMap<String, PendingArchive>,
    /// The directories with files from outside of a sparse checkout, which the uploads read.
    checked_out: Vec<TempDir>,
    /// The packed files that are pointers of Git LFS.
    pub lfs_pointers: BTreeSet<PathBuf>,
}

/// A packed archive that the cluster may still lack.
struct PendingArchive {
    packed: Packed,
    /// The archive whose lowest layer it shares.
    base: Option<String>,
}

impl Archives {
    pub(super) fn new(stack: &Stack) -> Self {
        let secret = format!("{}_{}", stack.name, compose::VARIABLES_SECRET);
        Self {
            stack: stack.name.clone(),
            origin: identity(&stack.project_mounts.dir),
            allowed: stack.project_mounts.allowed.clone(),
            mounted: stack.project_mounts.mounts.iter().map(|mount| mount.source.clone()).collect(),
            compose_files: stack.project_mounts.compose_files.clone(),
            replaced_env_file: stack.replaced_env_file.clone(),
            mounts_variables: stack.secrets.iter().any(|it| it.name == secret),
            packed: BTreeMap::new(),
            checked_out: Vec::new(),
            lfs_pointers: BTreeSet::new(),
        }
    }

    pub(super) fn files(&self, archive: &str) -> Vec<ProjectFile> {
        self.packed.get(archive).map(|pending| pending.packed.files.clone()).unwrap_or_default()
    }

    /// Answers one of the `queries`. The manager decides what follows from an error.
    pub(super) async fn pack(
        &mut self,
        context: &Context,
        query: &SourceQuery,
        queries: &ClientQueries,
    ) -> PackedSource {
        let mut answer = PackedSource {
            query: query.clone(),
            kind: tree::kind(&query.path),
            archive: None,
            databases: Vec::new(),
            omission: None,
            error: None,
        };
        if let Err(error) = self.pack_source(context, &mut answer, queries).await {
            answer.error = Some(format!("{error:#}"));
        }
        answer
    }

    /// Gives the answer its archive, unless an existing volume would neither get nor lose files.
    ///
    /// A new volume gets an empty archive, so that a rollback can remove the files that later releases have added.
    async fn pack_source(
        &mut self,
        context: &Context,
        answer: &mut PackedSource,
        queries: &ClientQueries,
    ) -> Result<()> {
        let SourceQuery { path, content } = answer.query.clone();
        let is_volume = matches!(content, SourceContent::NewVolume | SourceContent::ExistingVolume);
        let (mut git, running) = (FileStatuses::read(&path).await?, queries.running_archives.get(&path));
        let is_adopted = queries.adopted.contains_key(&path);
        let archive = running.and_then(Option::as_deref);
        let is_existing = content == SourceContent::ExistingVolume;
        if is_existing
            && answer.kind == PathKind::Missing
            && !self.has_deletions(context, &git, archive).await?
        {
            return Ok(());
        }
        if is_adopted && !git.modified.is_empty() {
            let files: Option<Vec<ProjectFile>> = self.ask_cluster(context, archive, "").await?;
            forget_delivered(&mut git.modified, &path, &files.unwrap_or_default());
        }
        let mut tree = self.read(answer, &git, queries)?;
        if running.is_some() {
            tree.extend(self.absent_files(context, &git, archive).await?);
        }
        // The originals come last, since they take the remaining room.
        let adopted_at = queries.adopted.get(&path).filter(|_| is_volume);
        let originals =
            adopted_at.map(|time| add_originals(&mut tree, &path, &git, *time)).unwrap_or_default();
        if let Some(name) = self.replaced_env_file.as_ref().and_then(|file| file.strip_prefix(&path).ok()) {
            tree.remove(&*name.to_string_lossy());
        }
        if !is_volume && self.check_ignored_files(context, &mut tree, &git, archive, answer).await? {
            answer.archive = archive.map(str::to_owned);
            return Ok(());
        }
        if is_volume && tree.len() <= 1 && tree.values().all(Entry::is_directory) {
            if is_existing && !self.has_deletions(context, &git, archive).await? {
                return Ok(());
            }
            tree = tree::empty();
        }
        self.find_lfs_pointers(&path, &tree, &originals);
        let (stack, salt) = (self.stack.clone(), queries.salt.clone());
        let is_format_6 = queries.format < FormatVersion::V7.number();
        let mut source = Source { stack, salt, tree, is_format_6, ..Source::default() };
        if is_volume {
            let is_file = path.exists() && !path.is_dir();
            if is_file {
                source.tree = tree::single_file(FILE_NAME, source.tree);
            }
            let status_of = |name: &String| (name.clone(), git.of(if is_file { "" } else { name.as_str() }));
            source.originals = originals;
            // No application writes a compose file, so that any checkout may replace it.
            source.originals.retain(|name| !self.compose_files.contains(&path.join(name)));
            if source.originals.remove("") && is_file {
                source.originals.insert(FILE_NAME.to_owned());
            }
            source.statuses = source.tree.keys().map(status_of).collect();
            source.origin =
                if is_adopted { Some(engine_json::ADOPTED_ORIGIN.to_owned()) } else { self.origin.clone() };
        }
        let pending = self.pack_smallest(context, &source, archive).await?;
        let name = pending.packed.archive.to_string();
        answer.archive = Some(name.clone());
        self.packed.insert(name, pending);
        Ok(())
    }

    fn find_lfs_pointers(&mut self, path: &Path, tree: &Tree, originals: &BTreeSet<String>) {
        for (name, entry) in tree.iter().filter(|(name, _)| !originals.contains(*name)) {
            if matches!(entry, Entry::File { source, .. } if build_cli::is_lfs_pointer(source)) {
                self.lfs_pointers.insert(path.join(name).components().collect());
            }
        }
    }

    /// Returns `true` if the checkout has deleted a tracked file of the running archive.
    async fn has_deletions(
        &self,
        context: &Context,
        git: &FileStatuses,
        running: Option<&str>,
    ) -> Result<bool> {
        let files: Option<Vec<ProjectFile>> = self.ask_cluster(context, running, "").await?;
        has_deleted_files(git, &files.unwrap_or_default()).await
    }

    fn read(
        &self,
        answer: &mut PackedSource,
        statuses: &FileStatuses,
        queries: &ClientQueries,
    ) -> Result<Tree> {
        let root = &answer.query.path.clone();
        let is_new = match answer.query.content {
            SourceContent::Empty => return Ok(tree::empty()),
            _ if answer.kind == PathKind::Missing => return Ok(Tree::new()),
            SourceContent::ReadOnly => return Ok(tree::read(root, &self.allowed)?),
            SourceContent::NewVolume => true,
            SourceContent::ExistingVolume => false,
        };
        let (allowed, mounted, databases) = (&self.allowed, &self.mounted, &queries.database_paths);
        let adopted_at = queries.adopted.get(root).copied();
        Ok(VolumeSource { root, allowed, statuses, mounted, databases, is_new, adopted_at }.read(answer)?)
    }

    /// Reports the deployed paths of an upload that Git ignores and this checkout lacks. Returns `true` if these are
    /// secrets and the upload has no other difference, so that the running archive stands for it.
    async fn check_ignored_files(
        &self,
        context: &Context,
        tree: &mut Tree,
        git: &FileStatuses,
        running: Option<&str>,
        answer: &mut PackedSource,
    ) -> Result<bool> {
        let deployed: Vec<ProjectFile> = self.ask_cluster(context, running, "").await?.unwrap_or_default();
        let mut lacking = ignored_files::lacking(&deployed, tree, git).await?;
        let root = &answer.query.path;
        let path_of = |name: &String| PathBuf::from_iter(root.join(name).components());
        let mut paths = Vec::from_iter(lacking.iter().map(path_of));
        paths.retain(|path| !self.mounts_variables || self.replaced_env_file.as_ref() != Some(path));
        if paths.is_empty() {
            ensure!(!tree.is_empty(), "it does not exist: provide it, or remove its mount");
            return Ok(false);
        }
        answer.omission = Some(Omission { paths, reason: "Git ignores them".to_owned() });
        // A deployed `.env` would hide that the stored variables have replaced it.
        lacking.retain(|name| self.replaced_env_file != Some(path_of(name)));
        let is_kept = ignored_files::lacks_secrets(&deployed, tree)
            && ignored_files::is_only_difference(&lacking, &deployed, tree)?;
        if tree.is_empty() {
            *tree = tree::empty();
        }
        Ok(is_kept)
    }

    /// Returns the files of the running archive that the commit has, but not this checkout. They are no deletions.
    async fn absent_files(
        &mut self,
        context: &Context,
        git: &FileStatuses,
        running: Option<&str>,
    ) -> Result<Tree> {
        if git.sparse.is_empty() && git.absent_submodules.is_empty() {
            return Ok(Tree::new());
        }
        let files: Option<Vec<ProjectFile>> = self.ask_cluster(context, running, "").await?;
        // If the running files are unknown, any may be among them.
        let paths =
            files.as_ref().map(|files| BTreeSet::from_iter(files.iter().map(|file| file.path.as_str())));
        let has_files = |submodule: &&String| {
            let is_inside =
                |path: &&str| *path != submodule.as_str() && Path::new(path).starts_with(submodule);
            paths.as_ref().is_none_or(|paths| paths.iter().any(is_inside))
        };
        if let Some(submodule) = git.absent_submodules.iter().find(has_files) {
            bail!(
                "the submodule ./{submodule} in it is not checked out, so its files would be removed: run `git \
                 submodule update --init --recursive`"
            );
        }
        let is_running = |name: &&String| paths.as_ref().is_none_or(|paths| paths.contains(name.as_str()));
        let names: Vec<&String> = git.sparse.iter().filter(is_running).collect();
        if names.is_empty() {
            return Ok(Tree::new());
        }
        let dir = tempfile::tempdir().context("create a temporary directory")?;
        let tree = git.check_out(&names, dir.path()).await?;
        self.checked_out.push(dir);
        Ok(tree)
    }

    /// Packs only the differences from the base of the running archive, if that saves enough.
    async fn pack_smallest(
        &self,
        context: &Context,
        source: &Source,
        running: Option<&str>,
    ) -> Result<PendingArchive> {
        let whole = source.pack()?;
        let running = running.filter(|name| *name != whole.archive.to_string());
        if !source.is_format_6
            && !whole.is_small()
            && let Some(base) = self.ask_cluster::<ArchiveBase>(context, running, "/base").await?
            && let Some(packed) = source.pack_over(&base, &whole)?
        {
            return Ok(PendingArchive { packed, base: running.map(str::to_owned) });
        }
        Ok(PendingArchive { packed: whole, base: None })
    }

    /// Reads a route of an archive. Returns `None` without one, or if it is lost.
    async fn ask_cluster<T: DeserializeOwned>(
        &self,
        context: &Context,
        archive: Option<&str>,
        suffix: &str,
    ) -> Result<Option<T>> {
        let Some(archive) = archive.and_then(ProjectArchive::parse) else { return Ok(None) };
        match context.engine.get(self.route(&format!("{}{suffix}", archive.digest()))).await {
            Err(error) if error.is_not_found() => Ok(None),
            result => Ok(Some(result?)),
        }
    }

    fn route(&self, name: &str) -> Route {
        Route::new(format!("/drover/stacks/{}/archives/{name}", self.stack))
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
        let all = ProjectArchives { archives: needed.keys().cloned().collect() };
        let missing: ProjectArchives = context.engine.post(self.route("missing"), &all).await?;
        for (source, PendingArchive { packed, base }) in
            missing.archives.iter().filter_map(|it| needed.get(it).zip(self.packed.get(it)))
        {
            if packed.files.iter().any(|file| file.kind != ProjectFileKind::Directory) {
                context.console.write_line(&format!("Uploading {source}"))?;
            }
            let mut route = self.route(&packed.archive.digest().to_string());
            if let Some(base) = base {
                route = route.with("base", base);
            }
            let upload = context.engine.upload(route, "application/x-tar", packed.reader());
            upload.await.with_context(|| format!("upload {source}"))?;
        }
        Ok(())
    }
}

/// Returns a text that differs for each other copy of a directory, also on another computer with the same name and path.
fn identity(dir: &Path) -> Option<String> {
    let metadata = dir.metadata().ok()?;
    let created = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    let text = format!("{} {} {}", metadata.ino(), created.unwrap_or_default().as_nanos(), dir.display());
    Some(Digest::of(text.as_bytes()).short())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stack::git::tests::checkout;

    #[tokio::test]
    async fn source_without_files_has_deletions_only_if_git_shows_them() {
        for (script, status, expected) in [
            ("save; git rm -q data/a", GitStatus::Tracked, true),
            ("save; rm data/a", GitStatus::Tracked, true),
            ("save; rm data/a", GitStatus::Ignored, false),
            ("save; git update-index --skip-worktree data/a; rm -r data", GitStatus::Tracked, false),
            ("rm -r data", GitStatus::Tracked, false),
        ] {
            let dir = checkout(&format!("mkdir data; touch data/a; {script}"));
            let git = FileStatuses::read(&dir.path().join("data")).await.unwrap();
            let file = ProjectFile {
                path: "a".to_owned(),
                kind: ProjectFileKind::File,
                digest: String::new(),
                size: 0,
                git_status: Some(status),
                origin: None,
                private: None,
            };

            assert_eq!(has_deleted_files(&git, &[file]).await.unwrap(), expected, "{script}");
        }
    }
}
