//! What Git knows about the project: the commit from which a stack is deployed, and the status of its files.
//!
//! A path is in a checkout if it or a parent has `.git`. Git then has to answer, since a guess would deliver half a commit.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use engine_json::GitStatus;
use project_archive::{Tree, tree};
use tokio::process::Command;

/// Far above the time for the largest checkouts, because a timeout stops the deployment.
const TIMEOUT: Duration = Duration::from_secs(300);
/// Hooks set these, which would make Git answer for another checkout.
const LOCATION_VARIABLES: [&str; 3] = ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"];
/// The number of paths that fit on any command line.
const PATHS_PER_COMMAND: usize = 200;

/// Returns the abbreviated commit of a directory, with `-dirty` if tracked files differ from it. Returns `None` without
/// a checkout, and before its first commit.
pub(super) async fn commit(dir: Option<PathBuf>) -> Result<Option<String>> {
    let Some(dir) = &dir else { return Ok(None) };
    let Some(commit) = ask(dir, &["rev-parse", "--verify", "--quiet", "--short=12", "HEAD"]).await? else {
        return Ok(None);
    };
    let changes = ask(dir, &["status", "--porcelain", "--untracked-files=no"]).await?;
    Ok(Some(if changes.is_none() { commit } else { format!("{commit}-dirty") }))
}

/// Returns `true` if `HEAD` does not include a commit, as [`commit`] writes it. A shallow clone cannot tell.
pub(super) async fn lacks_commit(dir: Option<PathBuf>, commit: &str) -> bool {
    let Some(dir) = &dir else { return false };
    // Another user has stored that text.
    let commit = commit.trim_end_matches("-dirty");
    if commit.is_empty() || !commit.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return false;
    }
    let is_shallow = ask(dir, &["rev-parse", "--is-shallow-repository"]).await;
    // Git fails for a commit that it does not know.
    is_shallow.is_ok_and(|answer| answer.as_deref() == Some("false"))
        && !matches!(ask(dir, &["rev-list", "--max-count=1", commit, "^HEAD", "--"]).await, Ok(None))
}

/// Returns the root of the work tree that has a directory.
pub(super) async fn work_tree(dir: &Path) -> Result<Option<PathBuf>> {
    Ok(ask(dir, &["rev-parse", "--show-toplevel"]).await?.map(PathBuf::from))
}

/// Returns the address from which the repository of a directory was cloned. It may have credentials.
pub(super) async fn remote(dir: &Path) -> Result<Option<String>> {
    ask(dir, &["config", "--local", "--get", "remote.origin.url"]).await
}

/// The statuses of the files of a source, by their paths in it. The source itself has the empty path.
#[derive(Default)]
pub(super) struct FileStatuses {
    source: PathBuf,
    /// The root of its checkout.
    root: Option<PathBuf>,
    /// The files that are not ignored, and nested repositories that are no submodules.
    listed: BTreeMap<String, GitStatus>,
    /// The tracked files that differ from their version in the index.
    pub modified: BTreeSet<String>,
    /// The tracked files that a sparse checkout leaves out.
    pub sparse: BTreeSet<String>,
    /// The submodules that are not checked out.
    pub absent_submodules: Vec<String>,
}

impl FileStatuses {
    /// The source is a file or directory, which need not exist.
    pub(super) async fn read(source: &Path) -> Result<Self> {
        let source = resolve(source);
        let mut statuses = Self { root: checkout_root(&source), source, ..Self::default() };
        let mut checkouts = Vec::from_iter(statuses.root.clone());
        while let Some(checkout) = checkouts.pop() {
            checkouts.extend(statuses.add_checkout(&checkout).await?);
        }
        Ok(statuses)
    }

    /// Adds the files of a checkout, and returns those of its submodules that are in the source.
    async fn add_checkout(&mut self, checkout: &Path) -> Result<Vec<PathBuf>> {
        let scope = Path::new(".").join(self.source.strip_prefix(checkout).unwrap_or(Path::new("")));
        let scope = scope.to_string_lossy();
        let untracked =
            run(checkout, &["ls-files", "-z", "--others", "--exclude-standard", "--", &scope]).await?;
        for file in untracked.split_terminator('\0') {
            let name = self.name_of(&checkout.join(file));
            self.listed.extend(name.map(|name| (name, GitStatus::Untracked)));
        }
        let modified = run(checkout, &["ls-files", "-z", "--modified", "--", &scope]).await?;
        for file in modified.split_terminator('\0') {
            let name = self.name_of(&checkout.join(file));
            self.modified.extend(name);
        }
        let mut submodules = Vec::new();
        // Each line is `TAG MODE OBJECT STAGE\tPATH`.
        let index = run(checkout, &["ls-files", "-z", "-t", "--stage"]).await?;
        for (fields, file) in index.split_terminator('\0').filter_map(|line| line.split_once('\t')) {
            let path = checkout.join(file);
            let is_submodule = fields.split(' ').nth(1) == Some("160000");
            let is_in_submodule = is_submodule && self.source.starts_with(&path);
            let Some(name) = self.name_of(&path).or(is_in_submodule.then(String::new)) else { continue };
            if is_submodule && path.join(".git").exists() {
                submodules.push(path);
                continue;
            }
            if is_submodule && !path.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
                self.absent_submodules.push(name.clone());
            } else if fields.starts_with('S') && path.symlink_metadata().is_err() {
                self.sparse.insert(name.clone());
            }
            self.listed.insert(name, GitStatus::Tracked);
        }
        Ok(submodules)
    }

    fn name_of(&self, path: &Path) -> Option<String> {
        let relative: PathBuf = path.strip_prefix(&self.source).ok()?.components().collect();
        Some(relative.to_string_lossy().into_owned())
    }

    /// Writes some of the `sparse` files to an empty directory, and returns them with their parents.
    pub(super) async fn check_out(&self, names: &[&String], dir: &Path) -> Result<Tree> {
        let root = self.root.as_ref().context("there is no checkout")?;
        let (dir, source) = (dir.canonicalize()?, self.source.strip_prefix(root)?);
        let prefix = format!("--prefix={}/", dir.display());
        let path_of =
            |name: &&String| PathBuf::from_iter(source.join(name).components()).display().to_string();
        for names in names.chunks(PATHS_PER_COMMAND) {
            let paths: Vec<String> = names.iter().map(path_of).collect();
            let mut arguments = vec!["checkout-index", "--ignore-skip-worktree-bits", prefix.as_str(), "--"];
            arguments.extend(paths.iter().map(String::as_str));
            run(root, &arguments).await.context("read the files outside of the sparse checkout")?;
        }
        Ok(tree::read(&dir.join(source), std::slice::from_ref(&dir))?)
    }

    /// Returns those of these files that the source lacks, unless Git ignores them or has not checked them out.
    pub(super) async fn deleted(&self, names: &BTreeSet<String>) -> Result<BTreeSet<String>> {
        let mut deleted = names.clone();
        deleted.retain(|name| {
            let path = self.source.join(name);
            path.symlink_metadata().is_err()
                && resolve(&path) == path
                && !self.sparse.contains(name)
                && !self.absent_submodules.iter().any(|dir| Path::new(name).starts_with(dir))
        });
        Ok(&deleted - &self.ignored(&deleted).await?)
    }

    /// Returns those of these paths that match a pattern of ignored files. Neither they nor the source need to exist.
    pub(super) async fn ignored(&self, names: &BTreeSet<String>) -> Result<BTreeSet<String>> {
        let (Some(root), mut ignored) = (&self.root, BTreeSet::new()) else { return Ok(BTreeSet::new()) };
        let mut paths = Vec::new();
        for path in names.iter().map(|name| PathBuf::from_iter(self.source.join(name).components())) {
            // Git does not answer for a path behind a link.
            if resolve(&path) == path {
                paths.push(format!("./{}", path.strip_prefix(root)?.display()));
            }
        }
        for paths in paths.chunks(PATHS_PER_COMMAND) {
            let mut arguments =
                vec!["--no-literal-pathspecs", "-c", "core.quotePath=false", "check-ignore", "--no-index"];
            arguments.extend(paths.iter().map(String::as_str));
            ignored
                .extend(run(root, &arguments).await?.lines().filter_map(|it| self.name_of(&root.join(it))));
        }
        Ok(ignored)
    }

    /// Returns the statuses of a repository that ignores all but one file.
    #[cfg(test)]
    pub(super) fn tracking(path: &str) -> Self {
        let listed = [(path.to_owned(), GitStatus::Tracked)].into();
        Self { root: Some(PathBuf::new()), listed, ..Self::default() }
    }

    /// Returns `true` for a file that is as other clones have it. An application may have written any other.
    pub(super) fn is_committed(&self, path: &str) -> bool {
        self.of(path) == GitStatus::Tracked && !self.modified.contains(path)
    }

    pub(super) fn has_repository(&self) -> bool {
        self.root.is_some()
    }

    /// Returns `true` if Git ignores a file, or all files in a directory.
    pub(super) fn ignores_all_of(&self, path: &str) -> bool {
        let prefix = if path.is_empty() { String::new() } else { format!("{path}/") };
        let first_inside = self.listed.range(prefix.clone()..).next();
        self.of(path) == GitStatus::Ignored
            && first_inside.is_none_or(|(inner, _)| !inner.starts_with(&prefix))
    }

    /// Returns the status of a relative path. Git lists a link or a nested repository instead of the files in it, and does
    /// not say which of those are tracked.
    pub(super) fn of(&self, path: &str) -> GitStatus {
        let is_in_listed = || {
            self.listed.contains_key("")
                || path.match_indices('/').any(|(end, _)| self.listed.contains_key(&path[..end]))
        };
        match self.listed.get(path) {
            Some(status) => *status,
            None if !self.has_repository() || is_in_listed() => GitStatus::Untracked,
            None => GitStatus::Ignored,
        }
    }
}

/// Resolves the links to directories in a path, as far as it exists.
pub(super) fn resolve(path: &Path) -> PathBuf {
    match (path.canonicalize(), path.parent().zip(path.file_name())) {
        (Ok(resolved), _) if resolved.is_dir() => resolved,
        (_, Some((parent, name))) => resolve(parent).join(name),
        (_, None) => path.to_owned(),
    }
}

fn checkout_root(resolved: &Path) -> Option<PathBuf> {
    resolved.ancestors().find(|dir| dir.join(".git").exists()).map(Path::to_owned)
}

/// Returns the answer of Git about a directory, or `None` if it is empty or there is no checkout.
async fn ask(dir: &Path, arguments: &[&str]) -> Result<Option<String>> {
    let Some(root) = checkout_root(&resolve(dir)) else { return Ok(None) };
    let output = run(&root, arguments).await?;
    Ok(Some(output.trim_end_matches('\n').to_owned()).filter(|answer| !answer.is_empty()))
}

async fn run(checkout: &Path, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new("git");
    command.args(["--no-optional-locks", "--literal-pathspecs", "-c", "core.fsmonitor=", "-C"]).arg(checkout);
    command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    for name in LOCATION_VARIABLES {
        command.env_remove(name);
    }
    let place = checkout.display();
    let output = tokio::time::timeout(TIMEOUT, command.output())
        .await
        .with_context(|| format!("Git has not answered in {place} within {} s", TIMEOUT.as_secs()))?
        .with_context(|| format!("{place} is a Git checkout, so its deployment needs the program git"))?;
    // This is how Git says that a setting or a commit does not exist.
    let is_absent = output.status.code() == Some(1) && output.stderr.is_empty();
    ensure!(
        output.status.success() || is_absent,
        "git {} fails in {place}: {}",
        arguments[0],
        format::escape::line(
            &Vec::from_iter(String::from_utf8_lossy(&output.stderr).split_whitespace()).join(" ")
        )
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
pub(super) mod tests {
    use GitStatus::{Ignored, Tracked, Untracked};

    use super::*;

    /// Runs a script in a new directory. Its command `save` commits all files of the current directory.
    pub(crate) fn checkout(script: &str) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let save =
            "save() { git init -q; git add -A; git -c user.name=a -c user.email=a@a.test commit -qm a; }";
        let mut shell = std::process::Command::new("sh");
        shell.args(["-ec", &format!("umask 022; {save}; {script}")]).current_dir(&dir);
        let output = shell.env("GIT_CONFIG_GLOBAL", "/dev/null").output().unwrap();
        assert!(output.status.success(), "{output:?}");
        dir
    }

    #[tokio::test]
    async fn files_of_submodules_and_with_spaces_have_their_status() {
        let dir = checkout(
            "mkdir -p site/theme site/cache; echo 'log' | tee .gitignore site/theme/.gitignore
             touch 'site/ a' site/log site/cache/log site/theme/page site/theme/log
             (cd site/theme; save); save; touch site/new site/theme/new; echo 1 >site/theme/page",
        );

        let statuses = FileStatuses::read(&dir.path().join("site")).await.unwrap();

        let found =
            [" a", "new", "log", "theme/page", "theme/new", "theme/log"].map(|path| statuses.of(path));
        assert_eq!(found, [Tracked, Untracked, Ignored, Tracked, Untracked, Ignored]);
        assert_eq!([" a", "new", "theme/page"].map(|path| statuses.is_committed(path)), [true, false, false]);
        let ignored = ["", "theme", "log", "cache"].map(|path| statuses.ignores_all_of(path));
        assert_eq!(ignored, [false, false, true, true]);
        assert_eq!(FileStatuses::read(&dir.path().join("site/ a")).await.unwrap().of(""), Tracked);
    }

    #[tokio::test]
    async fn missing_file_is_deleted_unless_git_ignores_it() {
        let dir = checkout("mkdir site; echo '*.log' >.gitignore; touch site/page; save");
        let names = BTreeSet::from(["page", "old/page", "logs/a.log"].map(str::to_owned));

        let statuses = FileStatuses::read(&dir.path().join("site")).await.unwrap();

        assert_eq!(Vec::from_iter(statuses.deleted(&names).await.unwrap()), ["old/page"]);
    }

    #[tokio::test]
    async fn files_that_a_checkout_leaves_out_are_known() {
        let dir = checkout(
            "mkdir -p full/site/docs full/site/theme full/site/kept; cd full; echo 1 | tee site/docs/a site/kept/a site/kept/b site/theme/a
             (cd site/theme; save); save; git clone -q . ../part; cd ../part; git sparse-checkout set site/kept; rm site/kept/b",
        );
        let read = async |path: &str| FileStatuses::read(&dir.path().join(path)).await.unwrap();
        let (statuses, output) = (read("part/site").await, tempfile::tempdir().unwrap());

        let tree = statuses.check_out(&Vec::from_iter(&statuses.sparse), output.path()).await.unwrap();

        assert_eq!(Vec::from_iter(tree.keys()), ["", "docs", "docs/a"]);
        assert_eq!(statuses.of("docs/a"), Tracked);
        assert_eq!(statuses.absent_submodules, ["theme"]);
        assert_eq!(read("part/site/theme/inner").await.absent_submodules, [""]);
        assert!(read("full/site").await.absent_submodules.is_empty());
    }

    #[tokio::test]
    async fn failure_of_git_differs_from_the_absence_of_an_answer() {
        for (script, error) in [
            ("true", None),
            ("git init -q", None),
            ("touch a; save; echo [ >.git/config", Some("bad config")),
        ] {
            let dir = checkout(script);

            let results = [
                commit(Some(dir.path().to_owned())).await.map(|commit| assert_eq!(commit, None)),
                remote(dir.path()).await.map(|remote| assert_eq!(remote, None)),
                work_tree(dir.path()).await.map(drop),
                FileStatuses::read(dir.path()).await.map(drop),
            ];

            for message in results.map(|result| result.err().map(|error| error.to_string())) {
                assert_eq!(message.is_some(), error.is_some(), "{script}: {message:?}");
                assert!(message.unwrap_or_default().contains(error.unwrap_or_default()), "{script}");
            }
        }
    }
}
