//! The standbys on this node: copies of a group of volumes of another node, which rounds keep up to date.
//!
//! A standby is the directory `.standby-ID`, and no volume until it is promoted.
//!
//! | Entry | Content |
//! |---|---|
//! | `N/_data` | the files of its volume with the index N |
//! | `state.json`, `log.json` | its volumes and the last round of files; the end of PostgreSQL's log |
//! | `journal/` | a round that is complete, but not applied yet |
//! | `promoted` | present once it accepts no further round |

mod receiving;
mod round;
pub mod wal;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use archive::Root;
use archive::mirror::{Exclusion, Pass, Sender, Writers};
use engine_json::standby::{FilesPosition, StandbyServer, StandbyStatus};
use file_system::atomic::SyncMode;
use model::{VolumeId, inactive_name};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use self::round::{Record, RoundReader, RoundWriter};
use crate::disk::{self, DATA, NewVolume, StagingDir};
use crate::inventory::Priority;
use crate::{ATTACHED_MANIFEST, Error, LowIoPriority, Volumes};

const PREFIX: &str = ".standby-";
const STATE: &str = "state.json";
const LOG: &str = "log.json";
const JOURNAL: &str = "journal";
const PROMOTED: &str = "promoted";
/// The manifest of the deliveries to a volume, beside its `_data`.
const MANIFEST: &str = "received-manifest";

/// A volume of a standby.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Member {
    pub name: String,
    /// The id that a promotion gives it.
    pub id: String,
    pub labels: BTreeMap<String, String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct State {
    members: Vec<Member>,
    files: FilesPosition,
    /// The ids of the images that a takeover needs.
    images: Vec<String>,
}

/// The directory of a standby, which need not exist.
#[derive(Debug, Clone)]
pub struct Standby {
    volumes: Volumes,
    id: String,
    path: PathBuf,
}

impl Volumes {
    pub fn standby(&self, id: &str) -> Result<Standby, Error> {
        crate::name::check(id)?;
        let path = self.disk.root().join(format!("{PREFIX}{id}"));
        Ok(Standby { volumes: self.clone(), id: id.to_owned(), path })
    }

    /// Returns the standbys whose state is readable.
    pub fn standbys(&self) -> Vec<StandbyStatus> {
        self.standby_directories().iter().filter_map(|standby| standby.status().ok()).collect()
    }

    /// Returns the ids of the images that the replicas of these standbys run.
    pub fn standby_images(&self) -> Vec<String> {
        self.standby_directories()
            .iter()
            .filter_map(|it| it.state().ok())
            .flat_map(|state| state.images)
            .collect()
    }

    fn standby_directories(&self) -> Vec<Standby> {
        let paths = self.disk.paths_with_prefix(PREFIX).unwrap_or_default();
        let ids = paths.iter().filter_map(|path| path.file_name()?.to_str()?.strip_prefix(PREFIX));
        ids.filter_map(|id| self.standby(id).ok()).collect()
    }

    /// Creates a directory on the disk of the volumes, which is removed when it is dropped, or after a crash.
    pub fn temporary_directory(&self) -> Result<StagingDir, Error> {
        self.disk.staging_dir()
    }
}

impl Standby {
    /// Returns what its files say. They do not tell how far the replay has come, so all of the log counts as unapplied.
    pub fn status(&self) -> Result<StandbyStatus, Error> {
        let (state, mut log, mut unapplied_bytes) = (self.state()?, None, 0);
        if let Some(server) = &state.files.server {
            let position = read_json(&self.path.join(LOG))?;
            let directory = self.data(state.index_of(server)?).join(&server.directory).join("pg_wal");
            unapplied_bytes = wal::bytes_before_last_segment(&directory, &position);
            log = Some(position);
        }
        let State { members, files, .. } = state;
        let volumes = members.into_iter().map(|member| member.name).collect();
        let is_promoted = self.path.join(PROMOTED).exists();
        Ok(StandbyStatus {
            id: self.id.clone(),
            volumes,
            files,
            log,
            is_promoted,
            replay_error: String::new(),
            unapplied_bytes,
        })
    }

    /// Writes what it has, so that the primary's node can go on with differences.
    pub fn write_index(&self, out: &mut dyn Write) -> Result<(), Error> {
        drop(self.lock()?);
        let _priority = LowIoPriority::enter();
        let (State { members, files, .. }, mut out) = (self.state()?, RoundWriter::new(out));
        for (index, Member { name, .. }) in members.iter().enumerate() {
            let server = files.server.clone().filter(|server| server.volume == *name);
            let pass =
                Pass { writers: Writers::Suspended, settle_time: Duration::ZERO, progress: &|_| Ok(()) };
            let sender = Sender::excluding(server.as_ref().map(exclusion));
            let sender =
                sender.send(&self.root(index)?, pass, &mut io::sink()).map_err(self.error("read"))?;
            let record = Record::Index { token: files.token.clone(), server };
            out.section(&record, |out| sender.write_index(out)).map_err(self.error("send"))?;
        }
        Ok(())
    }

    /// Makes a server in its data directory follow the log. Returns the directory of that volume.
    pub fn prepare_replay(&self, server: &StandbyServer) -> Result<PathBuf, Error> {
        let _lock = self.lock_unpromoted()?;
        let index = self.state()?.index_of(server)?;
        let (root, directory) = (self.root(index)?, Path::new(&server.directory));
        root.open_or_create(&directory.join("standby.signal"), (server.uid, server.gid))
            .and_then(|_| root.remove_file(&directory.join("postmaster.pid")))
            .map_err(self.error("prepare"))?;
        Ok(self.data(index))
    }

    /// Refuses all further rounds.
    pub fn stop_following(&self) -> Result<(), Error> {
        let _lock = self.lock()?;
        write_json(&self.path.join(PROMOTED), &true)
    }

    /// Turns the copies into inactive volumes, once nothing replays the log. It can be repeated.
    pub fn promote(&self) -> Result<(), Error> {
        let (_lock, state) = (self.lock()?, self.state()?);
        for (index, Member { name, id, labels }) in state.members.into_iter().enumerate() {
            let directory = StagingDir::existing(self.path.join(index.to_string()));
            if !directory.data().exists() {
                continue;
            }
            let root = self.root(index)?;
            if let Some(server) = state.files.server.as_ref().filter(|server| server.volume == name) {
                // The next server recovers as after a crash, to the end of the log.
                for file in ["standby.signal", "postmaster.pid"] {
                    root.remove_file(&Path::new(&server.directory).join(file))
                        .map_err(self.error("promote"))?;
                }
                root.sync().map_err(self.error("promote"))?;
            }
            let manifest = directory.data().with_file_name(MANIFEST);
            if fs::rename(manifest, directory.data().join(ATTACHED_MANIFEST)).is_ok() {
                directory.detach_manifest()?;
            }
            let id: VolumeId = id.parse().map_err(|_invalid| refusal("it has an invalid id"))?;
            let (name, mut volumes) = (inactive_name(&name, id), self.volumes.lock());
            volumes.check_receivable(&name)?;
            let volume = NewVolume { name: &name, id: Some(id), labels, options: BTreeMap::new() };
            volumes.insert(self.volumes.disk.create(&directory, volume)?);
            volumes.report(&name, Priority::Required);
        }
        Ok(())
    }

    /// Deletes the standby, if it exists. Promoted copies are volumes, and stay.
    pub fn remove(&self) -> Result<(), Error> {
        let Ok(_lock) = self.lock_directory() else { return Ok(()) };
        // The next start removes what a crash leaves of it.
        let trash = self.volumes.disk.staging_path();
        fs::rename(&self.path, &trash).map_err(Error::file("remove", &self.path))?;
        disk::remove_directory(&trash)
    }

    /// Opens its copy of a volume, which rounds and the replay of a log may be changing.
    pub(crate) fn root_of(&self, name: &str) -> Result<Root, Error> {
        let index = self.state()?.members.iter().position(|member| member.name == name);
        self.root(index.ok_or_else(|| Error::NotFound { name: name.to_owned() })?)
    }

    /// Returns the state after the last complete round.
    fn state(&self) -> Result<State, Error> {
        read_json(&self.path.join(JOURNAL).join(STATE)).or_else(|_| read_json(&self.path.join(STATE)))
    }

    fn lock_directory(&self) -> Result<File, Error> {
        let directory = File::open(&self.path).map_err(|_missing| Error::NotFound { name: self.name() })?;
        directory.lock().map_err(Error::file("lock", &self.path))?;
        Ok(directory)
    }

    /// Locks the standby, and applies a round that a crash or an error has interrupted.
    fn lock(&self) -> Result<File, Error> {
        let lock = self.lock_directory()?;
        self.apply_journal().map(|()| lock)
    }

    fn lock_unpromoted(&self) -> Result<File, Error> {
        let lock = self.lock()?;
        if self.path.join(PROMOTED).exists() { Err(refusal("it has taken over")) } else { Ok(lock) }
    }

    fn data(&self, index: usize) -> PathBuf {
        self.path.join(index.to_string()).join(DATA)
    }

    fn root(&self, index: usize) -> Result<Root, Error> {
        Root::open_volume(&self.data(index)).map_err(self.error("open"))
    }

    fn name(&self) -> String {
        format!("standby {}", self.id)
    }

    fn error(&self, action: &'static str) -> impl Fn(archive::Error) -> Error + use<> {
        Error::content(action, &self.name())
    }
}

impl State {
    fn index_of(&self, server: &StandbyServer) -> Result<usize, Error> {
        let index = self.members.iter().position(|member| member.name == server.volume);
        index.ok_or(refusal("it lacks the volume of the server"))
    }
}

/// Returns what the rounds of files leave to the log.
pub fn exclusion(server: &StandbyServer) -> Exclusion {
    crate::postgres_files(Path::new(&server.directory))
}

fn refusal(reason: &'static str) -> Error {
    Error::RoundRefused { reason }
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Error> {
    fs::read(path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)).map_err(Error::file("read", path))
}

fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    let json = serde_json::to_vec(value).map_err(|error| Error::file("write", path)(error.into()))?;
    file_system::atomic::replace(path, &json, 0o600, SyncMode::FileAndDirectory)
        .map_err(|error| Error::file("write", path)(error.source))
}
