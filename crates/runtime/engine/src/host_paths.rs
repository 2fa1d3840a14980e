//! What bind mounts would find on this host.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use engine_json::{PathKind, PathStatus, PathStorage};
use volume::VolumeId;

use crate::engine::{Engine, run_blocking};
use crate::{ContainerId, Error};

/// That of a million files.
const GIT_INDEX_BYTES_MAX: u64 = 200_000_000;

impl Engine {
    /// Returns the warnings about running containers that mount the files of Docker.
    pub fn mount_warnings(&self) -> BTreeSet<String> {
        let entries = self.table().all();
        let running = entries.iter().filter(|entry| entry.lifecycle().state.is_alive());
        let devices = self.volumes().unredirected().into_iter().map(|name| {
            format!("volume {name} still shows the files of Docker; for those of Drover, stop all its containers at the same time")
        });
        running
            .flat_map(|entry| self.docker_directory().warnings(&entry.record().mounts))
            .chain(devices)
            .collect()
    }

    /// Returns `true` if new and running containers get the files of Drover at the paths of Docker.
    pub fn serves_docker_paths(&self) -> bool {
        let directory = self.docker_directory();
        let mut unredirected = directory.unredirected.get().into_iter().flatten();
        directory.served_root().is_some()
            && self.volumes().unredirected().is_empty()
            && !unredirected
                .any(|id| self.inner.table.find(id).is_ok_and(|entry| entry.lifecycle().state.is_alive()))
    }

    /// Creates a project volume with a copy of a host path. Dropping the future ends the copy.
    pub async fn adopt_path(&self, name: &str, id: VolumeId, stack: &str, path: &str) -> Result<(), Error> {
        let (volumes, caller) = (self.volumes().clone(), Arc::new(()));
        let source = self.docker_directory().source(Path::new(path)).display().to_string();
        let (name, stack, waiting) = (name.to_owned(), stack.to_owned(), Arc::downgrade(&caller));
        let progress =
            move |_bytes: u64| waiting.upgrade().map(drop).ok_or(io::Error::from(ErrorKind::Interrupted));
        Ok(run_blocking(move || volumes.adopt(&name, id, &stack, &source, &progress)).await?)
    }

    /// Returns the id of a host directory in which files were written since the creation of a container.
    pub async fn written_directory_id(&self, container: &ContainerId, path: &str) -> Option<VolumeId> {
        let since = self.entry(container).ok()?.record().created.into();
        let path = self.docker_directory().source(Path::new(path));
        run_blocking(move || volume::host_directory::id_if_written(&path, since)).await
    }

    /// Returns the id of a host directory that has files.
    pub async fn filled_directory_id(&self, path: &str) -> Option<VolumeId> {
        let path = self.docker_directory().source(Path::new(path));
        run_blocking(move || volume::host_directory::id_if_filled(&path)).await
    }

    /// Returns `true` if a host path is a directory with files that outlast a reboot.
    pub async fn is_filled_directory(&self, path: &str) -> bool {
        let path = self.docker_directory().source(Path::new(path));
        run_blocking(move || volume::host_directory::is_filled(&path)).await
    }

    /// Returns `true` if a container would find no files in a directory on a disk of this host.
    pub async fn would_be_empty(&self, path: &str, creates_path: bool) -> bool {
        let path = self.docker_directory().source(Path::new(path));
        run_blocking(move || {
            creates_path && !path.exists() || volume::host_directory::is_empty_and_local(&path)
        })
        .await
    }

    /// Records whether a host path that a task uses is on a separate file system.
    pub async fn record_file_system(&self, path: &str, is_accepted: bool) {
        let (volumes, path) = (self.volumes().clone(), self.docker_directory().source(Path::new(path)));
        if let Err(error) = run_blocking(move || volumes.record_file_system(&path, is_accepted)).await {
            tracing::warn!(%error, "failed to record the file system of a host path");
        }
    }

    /// Returns `true` if the recorded file system of a host path is not mounted, and a container would get an empty directory.
    pub async fn awaits_file_system(&self, path: &str, creates_path: bool) -> bool {
        let (volumes, path) = (self.volumes().clone(), self.docker_directory().source(Path::new(path)));
        run_blocking(move || (creates_path || path.exists()) && volumes.awaits_file_system(&path)).await
    }

    /// Returns `true` if a host directory has the data of the one with this id.
    pub async fn has_directory(&self, path: &str, id: VolumeId) -> bool {
        let path = self.docker_directory().source(Path::new(path));
        run_blocking(move || volume::host_directory::has_data_of(&path, id)).await
    }

    /// Returns the status of each path.
    pub async fn inspect_host_paths(&self, paths: Vec<String>) -> BTreeMap<String, PathStatus> {
        let directory = self.docker_directory().clone();
        run_blocking(move || {
            paths.iter().map(|path| (path.clone(), status(&directory.source(Path::new(path))))).collect()
        })
        .await
    }
}

fn status(path: &Path) -> PathStatus {
    let kind = match path.metadata().map_err(|error| error.kind()) {
        Ok(metadata) if metadata.is_dir() => PathKind::Directory,
        Ok(metadata) if metadata.is_file() => PathKind::File,
        Ok(_) => PathKind::Other,
        Err(ErrorKind::NotFound | ErrorKind::NotADirectory) => PathKind::Missing,
        Err(_) => PathKind::Unknown,
    };
    let storage = match volume::is_on_network_storage(path) {
        Ok(true) => PathStorage::Network,
        Ok(false) => PathStorage::Local,
        Err(_) => PathStorage::Unknown,
    };
    if !matches!(kind, PathKind::File | PathKind::Directory) {
        return PathStatus { kind, storage, ..PathStatus::default() };
    }
    let is_empty_file = kind == PathKind::File && path.metadata().is_ok_and(|it| it.len() == 0);
    let has_content = !is_empty_file && has_file(path, &|_| false);
    let has_data = has_content && has_untracked_file(path);
    PathStatus { kind, storage, has_content, has_data, identity: project_archive::path_identity(path) }
}

/// Returns `true` if a path is or contains a file that is not `known`. A directory that cannot be read may have one.
fn has_file(path: &Path, is_known: &dyn Fn(&Path) -> bool) -> bool {
    if is_known(path) || path.ends_with(".git") {
        return false;
    }
    let Ok(entries) = path.read_dir() else { return true };
    entries
        .flatten()
        .map(|it| it.path())
        .any(|it| if it.is_symlink() { !is_known(&it) } else { has_file(&it, is_known) })
}

/// A daemon must not run Git in the checkout of a user, and so reads the index: each path in it is followed by a zero byte,
/// and preceded by one and its length. With a compressed index, files count as untracked.
fn has_untracked_file(path: &Path) -> bool {
    let index_of = |dir: &Path| dir.join(".git/index");
    let is_checkout = |dir: &&Path| {
        index_of(dir).metadata().is_ok_and(|it| it.is_file() && it.len() <= GIT_INDEX_BYTES_MAX)
    };
    let Some(root) = path.ancestors().find(is_checkout) else { return true };
    let index = std::fs::read(index_of(root)).unwrap_or_default();
    let tracked: BTreeSet<&[u8]> =
        index.split(|byte| *byte == 0).filter_map(|it| it.get(1..)).filter(|it| !it.is_empty()).collect();
    has_file(path, &|file| {
        file.ends_with(".env")
            || file.strip_prefix(root).is_ok_and(|it| tracked.contains(it.as_os_str().as_encoded_bytes()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_checkout_has_no_data() {
        let checkout = "touch site/page site/sub/a; git init -q; git add -f site";
        let [with_settings, with_upload] =
            ["site/.env other", "site/sub/upload"].map(|it| format!("{checkout}; touch {it}"));
        for (script, expected) in [
            ("true", (false, false)),
            ("touch site/page", (true, true)),
            (checkout, (true, false)),
            (with_settings.as_str(), (true, false)),
            (with_upload.as_str(), (true, true)),
        ] {
            let (dir, mut shell) = (tempfile::tempdir().unwrap(), std::process::Command::new("sh"));
            shell.args(["-ec", &format!("mkdir -p site/sub; {script}")]).current_dir(&dir);
            assert!(shell.status().unwrap().success());

            let [site, same, other] =
                ["site", "site/sub/..", "site/sub"].map(|it| status(&dir.path().join(it)));

            assert_eq!((site.has_content, site.has_data), expected, "{script}");
            assert!(site.identity == same.identity && site.identity != other.identity);
        }
    }
}
