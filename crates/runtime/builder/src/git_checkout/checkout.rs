//! The steps of a checkout: resolving the reference, fetching, and preparing the files.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::git_checkout::command::Git;
use crate::git_checkout::source::{is_hexadecimal, reference};
use crate::git_checkout::{Error, RemoteAccess, Source};

const SHA1_DIGITS: usize = 40;
const SHA256_DIGITS: usize = 64;
/// The shortest abbreviation of a commit that git accepts.
const ABBREVIATED_DIGITS_MIN: usize = 4;

/// The files of a commit. They have the time of the checkout.
#[derive(Debug)]
pub struct Checkout {
    /// The directory that the source names.
    pub path: PathBuf,
    /// A text that differs whenever the files do. They are no substitute: `.git` differs between equal checkouts.
    pub identity: String,
}

/// A reference of the server.
#[derive(Debug, PartialEq, Eq)]
struct Reference {
    name: String,
    object: String,
}

/// Checks a source out below an empty directory, which the caller removes. Dropping the future ends all processes.
pub async fn checkout(source: &Source, access: &RemoteAccess, directory: &Path) -> Result<Checkout, Error> {
    if source.scheme == "ssh" && access.ssh_agent.is_none() {
        return Err(Error::NoSshAgent);
    }
    let home = directory.canonicalize()?;
    let git = Git {
        directory: home.join("tree"),
        environment: access.environment(source, &home),
        timeout: access.timeout,
    };
    fs::create_dir(&git.directory)?;
    let wanted = source.reference.as_deref().unwrap_or("HEAD");
    let revision = fetch(&git, &source.remote, wanted).await?;
    let commit = match git.run("rev-parse", &["--verify", &format!("{revision}^{{commit}}")]).await {
        Err(Error::Failed { .. }) => return Err(Error::NoSuchReference(wanted.to_owned())),
        commit => commit?,
    };
    if let Some(expected) = source.checksum.clone().filter(|expected| !commit.starts_with(expected)) {
        return Err(Error::Checksum { expected, commit });
    }
    git.run("checkout", &["--quiet", "--force", "--detach", &commit]).await?;
    let has_submodules = source.has_submodules != Some(false) && git.directory.join(".gitmodules").exists();
    if has_submodules {
        // Without `--force`, a second attempt leaves those empty that the first one has cloned.
        run_shallow(&git, "submodule", &["--quiet", "update", "--force", "--init", "--recursive"], &[])
            .await?;
    }
    let keeps_git_dir = source.keeps_git_dir == Some(true);
    let git_dir =
        if keeps_git_dir { Some((&source.remote, git.run("for-each-ref", &[]).await?)) } else { None };
    let subdirectory = source.directory.clone().unwrap_or_default();
    let identity = format!("{commit} {subdirectory:?} {has_submodules} {git_dir:?}");
    let prepare = move || {
        normalize(&git.directory, |path| !keeps_git_dir && path.ends_with(".git"))?;
        let path = git.directory.join(&subdirectory).canonicalize().ok();
        path.filter(|path| path.starts_with(&git.directory) && path.is_dir())
            .ok_or(Error::NoSuchDirectory(subdirectory))
    };
    let path = tokio::task::spawn_blocking(prepare).await.map_err(io::Error::other)??;
    Ok(Checkout { path, identity })
}

/// Creates the repository, and fetches a reference or commit. Returns its name there.
async fn fetch(git: &Git, remote: &str, wanted: &str) -> Result<String, Error> {
    // No branch can take the place of a commit by having its name.
    let is_commit = is_hexadecimal(wanted) && matches!(wanted.len(), SHA1_DIGITS | SHA256_DIGITS);
    let found = if is_commit {
        None
    } else {
        select(&git.run("ls-remote", &["--symref", "--", remote, wanted]).await?, wanted)
    };
    if found.is_none() && !(is_hexadecimal(wanted) && wanted.len() >= ABBREVIATED_DIGITS_MIN) {
        return Err(Error::NoSuchReference(wanted.to_owned()));
    }
    let digits = found.as_ref().map_or(wanted, |found| &found.object).len();
    let format = if digits == SHA256_DIGITS { "--object-format=sha256" } else { "--object-format=sha1" };
    git.run("init", &["--quiet", format]).await?;
    git.run("remote", &["add", "--", "origin", remote]).await?;
    if let Some(Reference { name, .. }) = found {
        let refspec = if name == "HEAD" { name } else { format!("+{name}:{name}") };
        run_shallow(git, "fetch", &["--quiet", "--no-tags", "--update-head-ok"], &["--", "origin", &refspec])
            .await?;
        return Ok("FETCH_HEAD".to_owned());
    }
    match git.run("fetch", &["--quiet", "--no-tags", "--depth=1", "--", "origin", wanted]).await {
        // Not all servers send single commits, and none knows abbreviations.
        Err(Error::Failed { .. }) => git.run("fetch", &["--quiet", "--tags", "origin"]).await?,
        result => result?,
    };
    Ok(wanted.to_owned())
}

/// Runs a command without history, or else with it: a static HTTP server cannot leave it out.
async fn run_shallow(
    git: &Git,
    command: &'static str,
    options: &[&str],
    operands: &[&str],
) -> Result<(), Error> {
    match git.run(command, &[options, &["--depth=1"], operands].concat()).await {
        Err(Error::Failed { .. }) => git.run(command, &[options, operands].concat()).await.map(drop),
        result => result.map(drop),
    }
}

/// Finds a name in the output of `ls-remote`. As in BuildKit, a branch takes precedence over a tag.
fn select(listing: &str, wanted: &str) -> Option<Reference> {
    ["", "refs/", "refs/heads/", "refs/tags/"].into_iter().find_map(|prefix| {
        let name = format!("{prefix}{wanted}");
        let values = || listing.lines().filter_map(|line| line.strip_suffix(&name)?.strip_suffix('\t'));
        let object = values().find(|value| is_hexadecimal(value))?.to_owned();
        let target = values().find_map(|value| reference(value.strip_prefix("ref: ")?).ok());
        Some(Reference { name: target.unwrap_or(name), object })
    })
}

/// Removes some paths of a tree, and gives the others permissions that do not depend on the umask of the daemon.
fn normalize(top: &Path, is_removed: impl Fn(&Path) -> bool) -> io::Result<()> {
    let mut pending = vec![top.to_owned()];
    while let Some(path) = pending.pop() {
        let metadata = path.symlink_metadata()?;
        if is_removed(&path) {
            if metadata.is_dir() {
                fs::remove_dir_all(&path)?
            } else {
                fs::remove_file(&path)?
            }
            continue;
        }
        if metadata.is_dir() {
            for entry in path.read_dir()? {
                pending.push(entry?.path());
            }
        }
        if !metadata.is_symlink() {
            let mode = if metadata.permissions().mode() & 0o100 == 0 { 0o644 } else { 0o755 };
            fs::set_permissions(&path, Permissions::from_mode(mode))?;
        }
    }
    Ok(())
}
