//! What bind mounts would find on this host.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use engine_json::{PathKind, PathStatus, PathStorage};
use image::Digest;

use crate::engine::{Engine, run_blocking};

/// The limits of the content that gets a digest.
const DIGEST_BYTES_MAX: u64 = 1 << 20;
const DIGEST_ENTRIES_MAX: usize = 1000;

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
    let content = match kind {
        PathKind::File => read_file(path, DIGEST_BYTES_MAX),
        PathKind::Directory => list_files(path).map(String::into_bytes),
        PathKind::Other | PathKind::Missing | PathKind::Unknown => {
            return PathStatus { kind, storage, ..PathStatus::default() };
        }
    };
    let has_content = content.as_ref().is_none_or(|bytes| !bytes.is_empty());
    PathStatus { kind, storage, has_content, digest: content.map(|bytes| Digest::of(&bytes).to_string()) }
}

fn read_file(path: &Path, bytes_max: u64) -> Option<Vec<u8>> {
    let metadata = path.metadata().ok().filter(|it| it.is_file() && it.len() <= bytes_max)?;
    let mut bytes = Vec::new();
    // The files of the kernel have no blocks, and reading them can have effects.
    if metadata.blocks() > 0 {
        File::open(path).ok()?.take(metadata.len()).read_to_end(&mut bytes).ok()?;
    }
    (bytes.len() as u64 == metadata.len()).then_some(bytes)
}

/// Returns the names and digests of the files in a small directory of one file system.
fn list_files(root: &Path) -> Option<String> {
    let device = root.metadata().ok()?.dev();
    let (mut bytes_left, mut entries_left) = (DIGEST_BYTES_MAX, DIGEST_ENTRIES_MAX);
    let (mut directories, mut lines) = (vec![root.to_owned()], Vec::new());
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).ok()? {
            entries_left = entries_left.checked_sub(1)?;
            let path = entry.ok()?.path();
            let metadata = path.symlink_metadata().ok()?;
            if metadata.is_dir() {
                directories.push((metadata.dev() == device).then_some(path)?);
                continue;
            }
            let bytes = match fs::read_link(&path) {
                Ok(link) => link.into_os_string().into_encoded_bytes(),
                Err(_) => read_file(&path, bytes_left)?,
            };
            bytes_left = bytes_left.checked_sub(bytes.len() as u64)?;
            lines.push(format!("{} {}\0", Digest::of(&bytes), path.strip_prefix(root).ok()?.display()));
        }
    }
    lines.sort();
    Some(lines.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_content_has_a_digest() {
        let dir = tempfile::tempdir().unwrap();
        let [a, b] = ["a", "b"].map(|name| dir.path().join(name));
        for path in [&a, &b] {
            fs::create_dir_all(path.join("sub")).unwrap();
            assert!(!status(path).has_content);
            fs::write(path.join("sub/file"), "text").unwrap();
        }
        assert!(status(&a).digest.is_some() && status(&a) == status(&b));

        fs::write(b.join("large"), vec![1; DIGEST_BYTES_MAX as usize]).unwrap();

        assert!(status(&b).has_content && status(&b).digest.is_none());
    }
}
