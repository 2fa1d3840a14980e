//! What bind mounts would find on this host.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use engine_json::{PathKind, PathStatus, PathStorage};

use crate::engine::run_blocking;

/// Returns the status of each path.
pub async fn inspect_host_paths(paths: Vec<String>) -> BTreeMap<String, PathStatus> {
    run_blocking(move || paths.iter().map(|path| (path.clone(), status(Path::new(path)))).collect()).await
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
    PathStatus { kind, storage }
}
