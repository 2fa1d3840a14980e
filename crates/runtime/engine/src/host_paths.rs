//! What bind mounts would find on this host.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use engine_json::{PathKind, PathStatus, PathStorage};
use image::Digest;
use volume::VolumeId;

use crate::Error;
use crate::engine::{Engine, run_blocking};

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
    let digest = project_archive::content_digest(path);
    let has_content = digest != Some(Digest::of(b""));
    let (digest, identity) = (digest.map(|digest| digest.to_string()), project_archive::path_identity(path));
    PathStatus { kind, storage, has_content, digest, identity }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn copies_have_the_same_digest_but_not_the_same_identity() {
        let dir = tempfile::tempdir().unwrap();
        let [a, b] = ["a", "b"].map(|name| dir.path().join(name));
        for path in [&a, &b] {
            fs::create_dir_all(path.join("sub")).unwrap();
            assert!(!status(path).has_content);
            fs::write(path.join("sub/file"), "text").unwrap();
        }
        assert!(status(&a).digest.is_some() && status(&a).digest == status(&b).digest);
        assert!(status(&a).identity != status(&b).identity && status(&a) == status(&a.join("sub/..")));

        fs::write(b.join("large"), vec![1; 2 << 20]).unwrap();

        assert!(status(&a).digest != status(&b).digest);
        assert!(status(&b.join("large")).has_content && status(&b.join("large")).digest.is_none());
    }
}
