//! Creates and opens repositories, and lists their snapshots.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use rustic_core::repofile::{SnapshotFile, SnapshotId};
use rustic_core::{
    ConfigOptions, Credentials, FileType, Id, KeyOptions, OpenStatus, Repository, RepositoryBackends,
    RepositoryOptions, RusticError,
};

use super::backend::{self, Backend, CONFIG};
use super::map_concurrently;
use super::process::own_files;
use super::progress::ByteCounter;
use crate::protocol::{IfAbsent, MasterKey};
use crate::storage::Storage;
use crate::{Error, ErrorKind, Secret, Snapshot, SnapshotListing};

/// About six packs are in memory. By default, they would have 32 MiB and grow with the repository.
const PACK_SIZE: &str = "16 MiB";
/// The folder to which a repair moves damaged files. With copies of the configuration and the index, it is a repository.
const QUARANTINE: &str = "damaged";

/// Errors of the target end the process, so the remaining ones concern the content of the repository.
impl From<Box<RusticError>> for Error {
    fn from(error: Box<RusticError>) -> Self {
        if error.is_incorrect_password() {
            return Self::new(ErrorKind::WrongPassphrase, "wrong passphrase for the backup target");
        }
        match std::error::Error::source(&*error).and_then(|source| source.downcast_ref::<Self>()) {
            Some(own) if own.kind == ErrorKind::Damaged => own.clone(),
            Some(own) => Self::damaged(own),
            None => Self::damaged(summarize(error.display_log().trim_start_matches("Error: "))),
        }
    }
}

/// Shortens a message of `rustic_core` to one line, without its advice for another program.
pub fn summarize(message: &str) -> String {
    let message = message.split_once("To repair:").map_or(message, |(finding, _)| finding);
    message.split_whitespace().take(40).collect::<Vec<_>>().join(" ")
}

pub struct OpenRepository {
    pub backend: Arc<Backend>,
    pub rustic: Repository<OpenStatus>,
    key: Secret,
}

impl OpenRepository {
    pub fn new(storage: Storage, key: &Secret) -> Result<Self, Error> {
        let master_key =
            serde_json::from_str(&key.0).map_err(|_malformed| Error::other("invalid master key"))?;
        let backend = Arc::new(Backend::new(storage));
        match unopened(backend.clone())?.open(&Credentials::Masterkey(master_key)) {
            Ok(rustic) => Ok(Self { backend, rustic, key: key.clone() }),
            Err(error) if backend.storage.has(CONFIG)? => Err(error.into()),
            Err(_) => Err(absent(&backend.storage)),
        }
    }

    /// Returns another handle, since loading the index consumes one.
    pub fn reopen(&self) -> Result<Repository<OpenStatus>, Error> {
        Ok(unopened(self.backend.clone())?.open(&Credentials::Masterkey(self.rustic.key()))?)
    }

    pub fn add_passphrase(&self, passphrase: &Secret) -> Result<(), Error> {
        match self.open_with(passphrase) {
            Err(error) if error.kind == ErrorKind::WrongPassphrase => {
                self.storage().check_writable()?;
                self.rustic.add_key(&passphrase.0, &KeyOptions::default())?;
                Ok(())
            }
            opened => opened.map(drop),
        }
    }

    pub fn remove_other_passphrases(&self, kept: &Secret) -> Result<(), Error> {
        let files = self.backend.files(FileType::Key)?;
        let kept_file = key_file(&self.open_with(kept)?);
        for (id, _) in files.iter().filter(|(id, _)| id.to_hex().as_str() != kept_file) {
            self.storage().remove(&backend::path(FileType::Key, id))?;
        }
        // Two concurrent calls remove each other's files. A repository without a key is lost.
        if self.backend.files(FileType::Key)?.is_empty() {
            self.rustic.add_key(&kept.0, &KeyOptions::default())?;
        }
        Ok(())
    }

    fn open_with(&self, passphrase: &Secret) -> Result<Repository<OpenStatus>, Error> {
        Ok(unopened(self.backend.clone())?.open(&Credentials::Password(passphrase.0.clone()))?)
    }

    pub fn storage(&self) -> &Storage {
        &self.backend.storage
    }

    pub fn quarantine_storage(&self) -> Result<Storage, Error> {
        self.storage().folder(QUARANTINE)
    }

    pub fn quarantine(&self) -> Result<Self, Error> {
        Self::new(self.quarantine_storage()?, &self.key)
    }

    pub fn snapshot(&self, id: Id) -> Result<SnapshotFile, Error> {
        let read = || self.rustic.get_file::<SnapshotFile>(&SnapshotId::from(id));
        let mut snapshot = match read() {
            Ok(snapshot) => snapshot,
            Err(_) if self.storage().has(&backend::path(FileType::Snapshot, &id))? => read()?,
            Err(_) => {
                return Err(Error::new(
                    ErrorKind::NotFound,
                    format!("repository {} has no snapshot {id}", self.storage().name()),
                ));
            }
        };
        snapshot.id = id.into();
        Ok(snapshot)
    }

    pub fn snapshots(&self, cached: &[Snapshot]) -> Result<SnapshotListing, Error> {
        let cached: BTreeMap<String, &Snapshot> =
            cached.iter().map(|snapshot| (snapshot.id.clone(), snapshot)).collect();
        let files = self.backend.files(FileType::Snapshot)?;
        let results = map_concurrently(&files, |(id, _)| match cached.get(id.to_hex().as_str()) {
            Some(snapshot) => Ok(Snapshot::clone(snapshot)),
            None => self.snapshot(*id).map(|file| describe(&file)),
        });
        let mut snapshots = Vec::new();
        let mut damaged = Backend::new(self.quarantine_storage()?).files(FileType::Snapshot)?;
        damaged.retain(|(moved, _)| files.iter().all(|(id, _)| id != moved));
        for (file, result) in files.iter().zip(results) {
            match result {
                Err(error) if error.kind == ErrorKind::NotFound => {}
                Err(error) if error.kind == ErrorKind::Damaged => damaged.push(*file),
                result => snapshots.push(result?),
            }
        }
        snapshots.sort_by(|a, b| (a.time, &a.id).cmp(&(b.time, &b.id)));
        let unreadable = damaged.iter().map(|(id, _)| id.to_hex().as_str().to_owned()).collect();
        Ok(SnapshotListing { readable: snapshots, unreadable })
    }
}

pub fn describe(file: &SnapshotFile) -> Snapshot {
    let summary = file.summary.as_ref();
    Snapshot {
        id: file.id.into_inner().to_hex().as_str().to_owned(),
        time: SystemTime::from(file.time.timestamp()).max(SystemTime::UNIX_EPOCH),
        tags: file.tags.iter().cloned().collect(),
        size_bytes: summary.map_or(0, |summary| summary.total_bytes_processed),
        added_bytes: summary.map_or(0, |summary| summary.data_added_packed),
    }
}

pub fn parse_id(text: &str) -> Result<Id, Error> {
    text.parse::<Id>()
        .map_err(|_malformed| Error::new(ErrorKind::NotFound, format!("invalid snapshot id {text:?}")))
}

pub fn list(target: &Storage, folder: &str) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    for name in target.folders(folder)? {
        let name = format!("{folder}/{name}");
        if target.folder(&name)?.has(CONFIG)? {
            names.push(name);
        }
    }
    names.sort();
    Ok(names)
}

pub fn master_key(
    storage: &Storage,
    passphrase: Secret,
    cached: Option<MasterKey>,
    if_absent: IfAbsent,
) -> Result<MasterKey, Error> {
    let backend = Arc::new(Backend::new(storage.clone()));
    // Listed before the configuration is read, so that none of them belongs to a repository that is created meanwhile.
    let keys = backend.files(FileType::Key)?;
    if let Some(cached) = cached
        && keys.iter().any(|(id, _)| id.to_hex().as_str() == cached.file)
        && OpenRepository::new(storage.clone(), &cached.key).is_ok()
    {
        return Ok(cached);
    }
    let credentials = Credentials::Password(passphrase.0);
    let repository = if storage.has(CONFIG)? {
        if keys.is_empty() {
            return Err(Error::damaged(format!("{}/keys is empty", storage.name())));
        }
        unopened(backend)?.open(&credentials)?
    } else if !backend.files(FileType::Pack)?.is_empty() {
        return Err(Error::damaged(format!("{}/{CONFIG} is missing", storage.name())));
    } else if if_absent == IfAbsent::Create {
        create(backend, &credentials, &keys)?
    } else {
        return Err(absent(storage));
    };
    let key = serde_json::to_string(&repository.key()).map(Secret).map_err(Error::other)?;
    Ok(MasterKey { key, file: key_file(&repository) })
}

/// Returns the id of the key file that a passphrase has opened.
fn key_file(repository: &Repository<OpenStatus>) -> String {
    repository.key_id().map(|id| id.to_hex().as_str().to_owned()).unwrap_or_default()
}

fn create(
    backend: Arc<Backend>,
    credentials: &Credentials,
    old_keys: &[(Id, u32)],
) -> Result<Repository<OpenStatus>, Error> {
    backend.storage.check_writable()?;
    own_files().storage = Some(backend.storage.clone());
    // The key of an interrupted creation opens with the same passphrase, but has another master key.
    for (id, _) in old_keys {
        backend.storage.remove(&backend::path(FileType::Key, id))?;
    }
    let mut options = ConfigOptions::default().set_datapack_growfactor(0_u32).set_treepack_growfactor(0_u32);
    options.set_datapack_size = Some(PACK_SIZE.parse().expect("it is a size"));
    let repository = unopened(backend.clone())?.init(credentials, &KeyOptions::default(), &options)?;
    // A concurrent creation may have removed the new key.
    if let Some(id) = *repository.key_id()
        && !backend.storage.has(&backend::path(FileType::Key, &id))?
    {
        backend.storage.remove(CONFIG)?;
        return Err(Error::new(
            ErrorKind::Locked,
            format!("another process is creating repository {}", backend.storage.name()),
        ));
    }
    Ok(repository)
}

fn unopened(backend: Arc<Backend>) -> Result<Repository<()>, Error> {
    let options = RepositoryOptions::default().no_cache(true);
    Ok(Repository::new_with_progress(&options, &RepositoryBackends::new(backend, None), ByteCounter)?)
}

fn absent(storage: &Storage) -> Error {
    Error::new(ErrorKind::NotFound, format!("the backup target has no repository {}", storage.name()))
}
