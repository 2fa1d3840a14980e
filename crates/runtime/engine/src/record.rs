//! The on-disk records of containers.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use container_config::mounts::Mount;
use container_config::spec::ContainerMetadata;
use engine_json::container::{Config, HostConfig, NetworkingConfig};
use engine_json::{GoDeserializer, Time};
use file_system::atomic::SyncMode;
use serde::de::{self, DeserializeOwned, Deserializer};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ContainerId;
use crate::overlays::AttachableNetwork;

/// The record of a container: its configuration as requested, and its history.
///
/// Records are replaced atomically by renaming a temporary file. They are not synced: after a power failure a record
/// may be slightly outdated, and the state in the crate `container` takes precedence.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub id: ContainerId,
    /// The name without a leading slash.
    pub name: String,
    pub created: Time,
    /// The image reference as given by the user.
    pub image: String,
    /// The image ID, `sha256:…`.
    pub image_id: String,
    /// The portable configuration, merged with the image's.
    #[serde(deserialize_with = "as_clients_write")]
    pub config: Config,
    /// The host configuration, with Docker's defaults.
    #[serde(deserialize_with = "as_clients_write")]
    pub host_config: HostConfig,
    /// The network endpoints.
    #[serde(deserialize_with = "as_clients_write")]
    pub networking: NetworkingConfig,
    /// The cluster networks that the container is or was connected to.
    #[serde(default)]
    pub overlays: Vec<AttachableNetwork>,
    pub mounts: Vec<Mount>,
    /// The number of automatic restarts since a user last started the container.
    pub restart_count: u32,
    /// Whether a user stopped the container, which the restart policy respects.
    #[serde(rename = "stopped_by_hand")]
    pub is_stopped_by_user: bool,
    pub origin: Origin,
    /// The progress of the creation or removal, for recovery after a crash.
    pub stage: Stage,
    pub started_at: Time,
    /// The error of the last start, if it failed.
    pub failure: Option<StartFailure>,
}

/// The creator of a container, who also decides about restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Origin {
    /// A user of this host.
    User,
    /// A service: it provides the networks, and only the runner of the task starts the container.
    Task,
}

/// The progress of a container's creation or removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// The container is being created. After a crash, its parts are removed.
    #[serde(rename = "Making")]
    Creating,
    /// The container exists.
    #[serde(rename = "Whole")]
    Ready,
    /// The container is being removed. After a crash, the removal is completed.
    #[serde(rename = "Going")]
    Removing {
        /// Whether its anonymous volumes are removed too.
        with_volumes: bool,
    },
}

/// The error of a failed start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StartFailure {
    /// 127 if the executable was not found, 126 if it could not be executed, 128 for all other errors.
    pub code: i32,
    pub text: String,
    pub at: Time,
}

/// A container whose record cannot be read.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct UnreadableRecord {
    /// The readable parts of the record. Never written to disk.
    pub record: Record,
    /// The file and the error.
    pub reason: String,
}

const EXTENSION: &str = "json";
const TEMPORARY_EXTENSION: &str = "tmp";
/// Readable only by root, because environment variables may contain passwords.
const FILE_MODE: u32 = 0o600;

impl Record {
    pub(crate) fn identity(&self) -> ContainerMetadata {
        let Record { name, image_id, image, created, .. } = self;
        ContainerMetadata {
            name: name.clone(),
            image_id: image_id.clone(),
            image_name: image.clone(),
            created: created.to_string(),
        }
    }

    /// Returns a record for tests.
    #[cfg(test)]
    pub(crate) fn sample(id: &str, name: &str) -> Record {
        Record { name: name.to_owned(), image: "busybox".to_owned(), ..Record::with_defaults(id) }
    }

    /// Returns a record with default values, for a container of which only the ID is known.
    pub(crate) fn with_defaults(id: &str) -> Record {
        Record {
            id: ContainerId::new(id),
            name: format::short_id(id).to_owned(),
            created: Time::default(),
            image: String::new(),
            image_id: String::new(),
            config: Config::default(),
            host_config: HostConfig::default(),
            networking: NetworkingConfig::default(),
            overlays: Vec::new(),
            mounts: Vec::new(),
            restart_count: 0,
            is_stopped_by_user: false,
            origin: Origin::User,
            stage: Stage::Ready,
            started_at: Time::default(),
            failure: None,
        }
    }

    /// Returns a record from the readable fields of an invalid one.
    fn from_readable_fields(id: &str, text: &[u8]) -> Record {
        let value: Value = serde_json::from_slice(text).unwrap_or_default();
        let defaults = Record::with_defaults(id);
        Record {
            name: read_field(&value, "name").unwrap_or(defaults.name),
            created: read_field(&value, "created").unwrap_or_default(),
            image: read_field(&value, "image").unwrap_or_default(),
            image_id: read_field(&value, "image_id").unwrap_or_default(),
            // Needed so that the container's volumes are not removed as unused.
            mounts: read_field(&value, "mounts").unwrap_or_default(),
            ..defaults
        }
    }

    /// Writes the record atomically into the directory of records.
    pub(crate) fn write(&self, dir: &Path) -> io::Result<()> {
        let text = serde_json::to_vec(self)?;
        Ok(file_system::atomic::replace(&path(dir, &self.id), &text, FILE_MODE, SyncMode::None)?)
    }

    /// Removes a record from the directory; succeeds if it does not exist.
    pub(crate) fn remove(dir: &Path, id: &str) -> io::Result<()> {
        file_system::ignore_not_found(fs::remove_file(path(dir, id)))
    }

    /// Reads all records of the directory, which is created if necessary, and removes temporary files. Unreadable
    /// records are returned separately and never deleted: they may come from a newer version.
    pub(crate) fn read_all(dir: &Path) -> io::Result<(Vec<Record>, Vec<UnreadableRecord>)> {
        fs::create_dir_all(dir)?;
        // Records hold the environment variables of containers.
        fs::set_permissions(dir, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
        let (mut records, mut unreadable) = (Vec::new(), Vec::new());
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            let extension = path.extension().and_then(|extension| extension.to_str());
            if extension == Some(TEMPORARY_EXTENSION) {
                fs::remove_file(&path)?;
            } else if extension == Some(EXTENSION) {
                let text = fs::read(&path);
                let parsed = text.as_ref().map(|text| format_version::record::parse::<Record>(text));
                let error = match parsed {
                    Ok(Ok(record)) => {
                        records.push(record);
                        continue;
                    }
                    Ok(Err(error)) => error.to_string(),
                    Err(error) => error.to_string(),
                };
                let id = path.file_stem().unwrap_or_default().to_string_lossy();
                let record = Record::from_readable_fields(&id, text.as_deref().unwrap_or_default());
                unreadable
                    .push(UnreadableRecord { record, reason: format!("read {}: {error}", path.display()) });
            }
        }
        Ok((records, unreadable))
    }
}

/// Deserializes the types of the Engine API, which serialize empty values as `null`.
fn as_clients_write<'de, T: DeserializeOwned, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::deserialize(GoDeserializer(Value::deserialize(deserializer)?)).map_err(de::Error::custom)
}

/// Reads a single field of an invalid record.
fn read_field<T: DeserializeOwned>(record: &Value, name: &str) -> Option<T> {
    serde_json::from_value(record.get(name)?.clone()).ok()
}

/// Returns the path of a container's record in the directory.
pub(crate) fn path(dir: &Path, id: &str) -> PathBuf {
    dir.join(id).with_extension(EXTENSION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_round_trip() {
        let dir = tempfile::tempdir().unwrap();
        let sample = Record::sample("aa11", "web");
        let failure = StartFailure { code: 127, text: "gone".to_owned(), at: Time::from_nanoseconds(1) };
        let stage = Stage::Removing { with_volumes: true };
        let record = Record { stage, origin: Origin::Task, failure: Some(failure), ..sample };

        record.write(dir.path()).unwrap();
        fs::write(dir.path().join("bb22.tmp"), "{").unwrap();
        let newer_record = r#"{"name":"db","image_id":"sha256:00","stage":"Unheard"}"#;
        fs::write(dir.path().join("cc33.json"), newer_record).unwrap();
        fs::write(dir.path().join("dd44.json"), "{").unwrap();

        let (records, mut unreadable) = Record::read_all(dir.path()).unwrap();
        unreadable.sort_by_key(|found| found.record.id.clone());
        let names: Vec<_> = unreadable.iter().map(|found| found.record.name.as_str()).collect();
        assert_eq!(records, [record]);
        assert_eq!((names, unreadable[0].record.image_id.as_str()), (vec!["db", "dd44"], "sha256:00"));
        assert!(unreadable[1].reason.contains("dd44.json"), "{}", unreadable[1].reason);
        assert!(!dir.path().join("bb22.tmp").exists() && dir.path().join("cc33.json").exists());
        Record::remove(dir.path(), "aa11").unwrap();
        Record::remove(dir.path(), "aa11").unwrap();
        assert_eq!(Record::read_all(dir.path()).unwrap().0, []);
    }
}
