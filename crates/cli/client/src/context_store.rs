//! Docker's store of contexts, in `~/.docker/contexts`, and Drover's own selection of one.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use file_system::atomic::{self, SyncMode};
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::{DaemonHost, TlsIdentity};

/// The name that stands for no context.
pub const DEFAULT: &str = "default";
/// Not a key of `config.json`, since docker drops those that it does not know.
const SELECTION_FILE: &str = "drover-context";
const TLS_FILES: [&str; 3] = ["ca.pem", "cert.pem", "key.pem"];

/// An error of the store.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("there is no home directory for contexts: set DOCKER_CONFIG")]
    NoHomeDirectory,
    #[error("invalid context name {0:?}: use two or more letters, digits or _.+-, and not \"default\"")]
    InvalidName(String),
    #[error("context {0:?} does not exist: see `drover context ls` and `drover context use`")]
    NotFound(String),
    #[error("access {}", .path.display())]
    File { path: PathBuf, source: io::Error },
}

/// A named way to reach a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredContext {
    pub name: String,
    pub description: String,
    /// The managers, as for `--host`. docker uses the first.
    pub addresses: Vec<String>,
    pub cluster_id: Option<String>,
    pub tls: Option<TlsIdentity>,
    /// The absolute paths of private keys for ssh.
    pub identity_files: Vec<PathBuf>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct ContextFile {
    name: String,
    metadata: Option<Metadata>,
    endpoints: Value,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Metadata {
    description: String,
    #[serde(rename = "DroverClusterID")]
    cluster_id: Option<String>,
    drover_managers: Vec<String>,
    drover_identity_files: Vec<PathBuf>,
}

impl StoredContext {
    /// Returns the context in Docker's format, without its certificates.
    pub fn to_json(&self) -> Value {
        let Self { name, description, addresses, cluster_id, tls: _, identity_files } = self;
        let mut context = json!({
            "Name": name,
            "Metadata": {"Description": description, "DroverClusterID": cluster_id, "DroverManagers": addresses},
            "Endpoints": {"docker": {"Host": addresses.first(), "SkipTLSVerify": false}},
        });
        if !identity_files.is_empty() {
            let paths = identity_files.iter().map(|path| path.to_string_lossy());
            context["Metadata"]["DroverIdentityFiles"] = paths.collect();
        }
        context
    }
}

/// Checks the name of a new context, as docker does.
pub fn validate_name(name: &str) -> Result<(), Error> {
    let is_word = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.+-".contains(c));
    if is_word && name.len() > 1 && name != DEFAULT {
        Ok(())
    } else {
        Err(Error::InvalidName(name.to_owned()))
    }
}

/// The contexts of a user.
#[derive(Debug, Clone)]
pub struct ContextStore {
    directory: PathBuf,
}

impl ContextStore {
    /// Returns the store in `DOCKER_CONFIG` or `~/.docker`.
    pub fn of_user() -> Result<Self, Error> {
        Ok(Self { directory: crate::credentials::user_directory().ok_or(Error::NoHomeDirectory)? })
    }

    /// Returns a context, if it exists.
    pub fn get(&self, name: &str) -> Result<Option<StoredContext>, Error> {
        self.load(&self.path("meta", name))
    }

    /// Returns a context that has to exist.
    pub fn require(&self, name: &str) -> Result<StoredContext, Error> {
        self.get(name)?.ok_or_else(|| Error::NotFound(name.to_owned()))
    }

    /// Returns all contexts, sorted by name.
    pub fn list(&self) -> Result<Vec<StoredContext>, Error> {
        let (path, mut contexts) = (self.directory.join("contexts/meta"), Vec::new());
        for entry in if_exists(&path, fs::read_dir(&path))?.into_iter().flatten() {
            contexts.extend(self.load(&entry.map_err(|source| file_error(&path, source))?.path())?);
        }
        contexts.sort_by(|a: &StoredContext, b| a.name.cmp(&b.name));
        Ok(contexts)
    }

    /// Creates or replaces a context.
    pub fn save(&self, context: &StoredContext) -> Result<(), Error> {
        validate_name(&context.name)?;
        let tls = self.path("tls", &context.name).join("docker");
        if let Some(TlsIdentity { ca, certificate, key }) = &context.tls {
            for (name, pem) in TLS_FILES.into_iter().zip([ca, certificate, key]) {
                write(&tls, name, pem)?;
            }
        } else {
            if_exists(&tls, fs::remove_dir_all(&tls))?;
        }
        write(&self.path("meta", &context.name), "meta.json", &context.to_json().to_string())
    }

    /// Removes a context. If it is selected, commands fail until another one is.
    pub fn remove(&self, name: &str) -> Result<(), Error> {
        let (meta, tls) = (self.path("meta", name), self.path("tls", name));
        let removed = if_exists(&meta, fs::remove_dir_all(&meta))?;
        if_exists(&tls, fs::remove_dir_all(&tls))?;
        removed.ok_or_else(|| Error::NotFound(name.to_owned()))
    }

    /// Selects a context, or [`DEFAULT`], for `drover`. The selection of docker stays.
    pub fn select(&self, name: &str) -> Result<(), Error> {
        if name != DEFAULT {
            self.require(name)?;
        }
        write(&self.directory, SELECTION_FILE, &format!("{name}\n"))
    }

    /// Returns the name of the selected context.
    pub fn selection(&self) -> Result<Option<String>, Error> {
        let path = self.directory.join(SELECTION_FILE);
        // `HOME` may be that of another user, in which no file is visible.
        if !path.exists() {
            return Ok(None);
        }
        Ok(read(&path)?.map(|text| text.trim().to_owned()))
    }

    fn path(&self, kind: &str, name: &str) -> PathBuf {
        self.directory.join(format!("contexts/{kind}/{:x}", Sha256::digest(name)))
    }

    fn load(&self, directory: &Path) -> Result<Option<StoredContext>, Error> {
        let path = directory.join("meta.json");
        let Some(text) = read(&path)? else { return Ok(None) };
        let ContextFile { name, metadata, endpoints } =
            serde_json::from_str::<ContextFile>(&text).map_err(|error| file_error(&path, error.into()))?;
        let Metadata {
            description,
            cluster_id,
            drover_managers: mut addresses,
            drover_identity_files: identity_files,
        } = metadata.unwrap_or_default();
        // After `docker context update`, the other managers may be those of a former cluster.
        let host = endpoints["docker"]["Host"].as_str();
        if addresses.first().map(String::as_str) != host {
            addresses = host.into_iter().map(str::to_owned).collect();
        }
        // Commands compare addresses as text, and an IPv6 address may be stored without its brackets.
        for address in &mut addresses {
            if let Ok(host @ DaemonHost::Ssh(_)) = address.parse() {
                *address = host.to_string();
            }
        }
        let files = self.path("tls", &name).join("docker");
        let [ca, certificate, key] =
            TLS_FILES.map(|file| read(&files.join(file)).map(Option::unwrap_or_default));
        let tls = TlsIdentity { ca: ca?, certificate: certificate?, key: key? };
        let tls = (tls != TlsIdentity::default()).then_some(tls);
        Ok(Some(StoredContext { name, description, addresses, cluster_id, tls, identity_files }))
    }
}

fn read(path: &Path) -> Result<Option<String>, Error> {
    if_exists(path, fs::read_to_string(path))
}

fn write(directory: &Path, name: &str, text: &str) -> Result<(), Error> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .map_err(|source| file_error(directory, source))?;
    atomic::replace(&directory.join(name), text.as_bytes(), 0o600, SyncMode::File)
        .map_err(|atomic::Error { path, source }| Error::File { path, source })
}

fn if_exists<T>(path: &Path, result: io::Result<T>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(None)
        }
        result => result.map(Some).map_err(|source| file_error(path, source)),
    }
}

fn file_error(path: &Path, source: io::Error) -> Error {
    Error::File { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn context_is_stored_with_a_private_key_and_removed_with_it() {
        let dir = tempfile::tempdir().unwrap();
        let store = ContextStore { directory: dir.path().join("docker") };
        let context = StoredContext {
            name: "prod".into(),
            description: "shop".into(),
            addresses: vec!["tcp://a:2376".into(), "tcp://b:2376".into()],
            cluster_id: Some("id".into()),
            tls: Some(TlsIdentity { ca: "a".into(), certificate: "b".into(), key: "c".into() }),
            identity_files: vec!["/keys/prod.pem".into()],
        };
        let key = store.path("tls", "prod").join("docker/key.pem");

        store.select("prod").unwrap_err();
        store.save(&context).unwrap();
        store.select("prod").unwrap();

        assert_eq!(store.list().unwrap(), [context]);
        assert_eq!(store.selection().unwrap().as_deref(), Some("prod"));
        assert_eq!(key.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        store.remove("prod").unwrap();
        assert!(store.list().unwrap().is_empty() && !key.exists());
    }
}
