//! The state file of a lab, and the lock that serializes operations on it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use file_system::atomic::SyncMode;
use serde::{Deserialize, Serialize};

use crate::delay::Delay;
use crate::error::{Error, Result};
use crate::host::LabHost;
use crate::process::DaemonCommand;

/// The name of the state file.
pub(crate) const STATE_FILE: &str = "lab.json";
/// The names of its temporary file: the present one, and that of earlier versions.
pub(crate) const TEMPORARY_FILES: [&str; 2] = [".lab.json.tmp", ".lab.json.part"];
/// The name of the lock file.
pub(crate) const LOCK_FILE: &str = "lock";

/// The state of a lab that cannot be read from the kernel.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct State {
    pub(crate) name: String,
    /// The third byte of the lab's subnet 10.99.x.0/24, once it is chosen.
    pub(crate) subnet: Option<u8>,
    pub(crate) hosts: Vec<LabHost>,
    /// The last command of each host's daemon.
    pub(crate) commands: BTreeMap<String, DaemonCommand>,
    /// The pairs of sender and receiver whose traffic is dropped.
    pub(crate) cuts: BTreeSet<(String, String)>,
    /// The delays by sender and receiver. Absent if there are none, so that earlier releases can read the file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) delays: BTreeMap<String, BTreeMap<String, Delay>>,
}

impl State {
    /// Reads a lab's state.
    pub(crate) fn load(dir: &Path) -> Result<Self> {
        let path = dir.join(STATE_FILE);
        let text = fs::read_to_string(&path).map_err(|error| match error.kind() {
            ErrorKind::NotFound | ErrorKind::NotADirectory => Error::NotFound(dir.to_owned()),
            _ => Error::file("read", &path)(error),
        })?;
        serde_json::from_str(&text).map_err(|error| Error::State { path, reason: error.to_string() })
    }

    /// Replaces the state file atomically.
    pub(crate) fn save(&self, dir: &Path) -> Result<()> {
        let path = dir.join(STATE_FILE);
        let text = serde_json::to_string_pretty(self).expect("the state has only text keys");
        file_system::atomic::replace(&path, text.as_bytes(), 0o666, SyncMode::None)
            .map_err(|error| Error::file("write", &path)(error.source))
    }
}

/// An exclusive lock on a lab, held until it is dropped.
#[derive(Debug)]
pub(crate) struct Lock {
    _file: File,
}

impl Lock {
    /// Waits for the lock. Returns [`Error::NotFound`] if the lab was removed meanwhile.
    pub(crate) fn acquire(dir: &Path) -> Result<Self> {
        let path: PathBuf = dir.join(LOCK_FILE);
        let absent = |error: std::io::Error| match error.kind() {
            ErrorKind::NotFound | ErrorKind::NotADirectory => Error::NotFound(dir.to_owned()),
            _ => Error::file("open", &path)(error),
        };
        let file = File::create(&path).map_err(absent)?;
        file.lock().map_err(Error::file("lock", &path))?;
        let (locked, current) = (file.metadata().map_err(absent)?, fs::metadata(&path).map_err(absent)?);
        if locked.ino() != current.ino() {
            return Err(Error::NotFound(dir.to_owned()));
        }
        Ok(Self { _file: file })
    }
}
