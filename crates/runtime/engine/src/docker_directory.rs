//! The files that collectors expect in `/var/lib/docker`, in the subdirectory `docker` of the data root.
//!
//! It is apart from the directories of the containers, where a pattern such as `*/*.log` would match both names of a
//! log, and which hold environment variables and writable layers. Shims link the logs into it. All of it is derived, so
//! that a failure to write it stops no container.

mod bind_source;
mod decision;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use container_config::DockerPaths;
use container_config::mounts::{Mount, MountSource};
use file_system::atomic::{self, SyncMode};
use volume::Volumes;

use crate::record::Record;
use crate::{ContainerId, Error};

const DIRECTORY: &str = "docker";
/// The writable layer that cAdvisor is given for all containers. It adds the size of `containers/ID`, with the real one.
const EMPTY_LAYER: &str = "empty";

/// The writer of the directory. Without a data root, it does nothing.
#[derive(Clone)]
pub(crate) struct DockerDirectory {
    data_root: Option<PathBuf>,
    paths: DockerPaths,
    /// The recovered containers whose mounts are not redirected. Readers need no lock of a record, which waits for the disk.
    pub unredirected: Arc<OnceLock<Vec<ContainerId>>>,
}

impl DockerDirectory {
    /// Must be called before the directory `records` is created, which shows that a daemon has run.
    pub(crate) fn open(data_root: Option<PathBuf>, records: &Path, setting: Option<DockerPaths>) -> Self {
        let decide =
            |root: &Path| decision::load(setting, root, records, Path::new(bind_source::DOCKER_ROOT));
        let paths = data_root.as_deref().map_or(DockerPaths::Host, decide);
        Self { data_root, paths, unredirected: Arc::default() }
    }

    /// Creates the directory, with exactly these containers.
    pub(crate) fn reconcile(&self, records: &[Record]) {
        let unredirected = records.iter().filter(|record| !self.warnings(&record.mounts).is_empty());
        self.unredirected.get_or_init(|| unredirected.map(|record| record.id.clone()).collect());
        let (Some(data_root), Some(containers)) = (&self.data_root, self.containers()) else { return };
        if let Err(error) = create_layout(data_root) {
            tracing::warn!(%error, "cannot create the directories for collectors");
        }
        let ids: BTreeSet<&str> = records.iter().map(|record| record.id.as_str()).collect();
        for entry in fs::read_dir(containers).into_iter().flatten().flatten() {
            if entry.file_name().to_str().is_some_and(|name| is_id(name) && !ids.contains(name)) {
                delete(&entry.path());
            }
        }
        records.iter().for_each(|record| self.write(record));
    }

    /// Adds or updates a container. Its log appears if its shim starts afterwards.
    pub(crate) fn write(&self, record: &Record) {
        if let Some(containers) = self.containers()
            && let Err(error) = write_container(&containers.join(record.id.as_str()), record)
        {
            tracing::warn!(container = record.id.as_str(), %error, "cannot write the files for collectors");
        }
    }

    /// Removes a container, and returns its open files. Closing them frees their blocks, which can wait for the disk.
    pub(crate) fn remove(&self, id: &str) -> Vec<File> {
        let Some(dir) = self.containers().map(|containers| containers.join(id)) else { return Vec::new() };
        let entries = fs::read_dir(&dir).into_iter().flatten().flatten();
        let files = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
        let paths = files.map(|entry| entry.path()).chain([dir.clone()]);
        let open = paths.filter_map(|path| File::open(path).ok()).collect();
        delete(&dir);
        open
    }

    /// Replaces the sources of bind mounts in `/var/lib/docker`, unless they mean the paths of the host.
    ///
    /// Fails if an empty directory would be created in place of files of the host.
    pub(crate) fn redirect(&self, mounts: Vec<Mount>) -> Result<Vec<Mount>, Error> {
        let Some(data_root) = self.served_root() else { return Ok(mounts) };
        for mount in &mounts {
            if let MountSource::Bind { path, is_created_if_missing: true, .. } = &mount.source
                && let Some(own) = bind_source::resolve(Path::new(path), data_root)
                && !own.exists()
                && decision::may_be_used(Path::new(path))
            {
                return Err(Error::invalid(format!(
                    "the mount of {path} would be empty, because docker-paths is drover: copy the files of the host to {}",
                    own.display()
                )));
            }
        }
        Ok(bind_source::redirect(&mounts, data_root))
    }

    /// Returns a warning if a record has `/var/lib/docker` only through the mount of a parent.
    pub(crate) fn parent_warning(&self, mounts: &[Mount]) -> Option<String> {
        let sources: Vec<&Path> = mounts.iter().filter_map(bind_source::of).collect();
        bind_source::parent_warning(&sources, self.data_root.as_deref()?)
    }

    /// Makes the devices of volumes mean the same as the sources of bind mounts.
    pub(crate) fn redirect_devices(&self, volumes: &Volumes) {
        if let Some(data_root) = self.served_root() {
            volumes.redirect_devices(data_root.to_owned(), bind_source::resolve);
        }
    }

    /// Returns the path that a bind mount of `path` gets.
    pub(crate) fn source(&self, path: &Path) -> PathBuf {
        self.served_root()
            .and_then(|root| bind_source::resolve(path, root))
            .unwrap_or_else(|| path.to_owned())
    }

    /// Returns a warning for each mount of a record that gets a path of the host, where it may expect the data of Drover.
    pub(crate) fn warnings(&self, mounts: &[Mount]) -> Vec<String> {
        mounts.iter().filter_map(|mount| self.warning(bind_source::of(mount)?)).collect()
    }

    /// Returns that warning for the source of a mount.
    fn warning(&self, path: &Path) -> Option<String> {
        bind_source::warning(path, self.data_root.as_deref()?)
    }

    pub(crate) fn served_root(&self) -> Option<&Path> {
        self.data_root.as_deref().filter(|_| self.paths == DockerPaths::Drover)
    }

    fn containers(&self) -> Option<PathBuf> {
        Some(self.data_root.as_ref()?.join(DIRECTORY).join("containers"))
    }
}

fn is_id(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn create_layout(data_root: &Path) -> io::Result<()> {
    create_dir(&data_root.join(DIRECTORY).join("containers"))?;
    create_dir(&data_root.join(DIRECTORY).join("volumes"))?;
    // cAdvisor reads these below `DockerRootDir`, and ignores a container without `mounts/ID/mount-id`.
    create_dir(&data_root.join("overlay2").join(EMPTY_LAYER).join("diff"))?;
    let layers = data_root.join("image/overlay2/layerdb");
    create_dir(&layers)?;
    match symlink(format!("../../../{DIRECTORY}/containers"), layers.join("mounts")) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        result => result,
    }
}

fn write_container(dir: &Path, record: &Record) -> io::Result<()> {
    let (id, config) = (record.id.as_str(), &record.config);
    let labels: BTreeMap<_, _> =
        config.labels.iter().filter(|(name, _)| !model::is_confidential_label(name)).collect();
    let description = serde_json::json!({
        "ID": id,
        "Name": format!("/{}", record.name),
        "Created": record.created,
        "Image": record.image_id,
        "LogPath": format!("{}/containers/{id}/{id}-json.log", bind_source::DOCKER_ROOT),
        "Config": {"Hostname": config.hostname, "Image": record.image, "Labels": labels},
    })
    .to_string();
    create_dir(dir)?;
    for (name, text) in [("config.v2.json", description.as_str()), ("mount-id", EMPTY_LAYER)] {
        let path = dir.join(name);
        if !fs::read_to_string(&path).is_ok_and(|present| present == text) {
            atomic::replace(&path, text.as_bytes(), 0o600, SyncMode::None).map_err(|error| error.source)?;
        }
    }
    Ok(())
}

fn create_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

fn delete(dir: &Path) {
    // Collectors may store their positions in files beside the directories.
    if dir.is_dir()
        && let Err(error) = fs::remove_dir_all(dir)
    {
        tracing::warn!(%error, "cannot delete {}", dir.display());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_of_collectors_are_kept() {
        let root = tempfile::tempdir().unwrap();
        let directory =
            DockerDirectory::open(Some(root.path().to_owned()), root.path(), Some(DockerPaths::Drover));
        let dirs =
            ["state".to_owned(), "a".repeat(64)].map(|name| directory.containers().unwrap().join(name));
        for dir in &dirs {
            create_dir(dir).unwrap();
        }

        directory.reconcile(&[]);

        assert_eq!(dirs.map(|dir| dir.exists()), [true, false]);
    }

    #[test]
    fn paths_of_the_host_are_kept_with_a_warning() {
        let directory = DockerDirectory {
            data_root: Some("/d".into()),
            paths: DockerPaths::Host,
            unredirected: Arc::default(),
        };
        let path = Path::new("/var/lib/docker/volumes/db");

        assert_eq!(directory.source(path), path);
        assert!(directory.warning(path).unwrap().contains("/d/volumes/db"));
    }
}
