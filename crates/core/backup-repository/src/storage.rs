//! The files of a target. All access passes through [`Storage`], which enforces [`Access`].

mod directory;
pub mod s3;

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;

use crate::error::optional;
use crate::{Access, Error, ErrorKind, Location, Secret, Target};

pub const MARKER: &str = "drover-target.json";
/// The file that identifies a target whose marker is lost.
pub const CLUSTER_CONFIG: &str = "cluster/config";

pub fn missing_marker(location: impl Display) -> Error {
    let message = format!(
        "{location} is not a backup target: it lacks {MARKER}; check the path, and that a directory is mounted on this host. If it was emptied, repeat `drover backup target set`"
    );
    Error::new(ErrorKind::MissingMarker, message)
}

#[derive(Clone, Copy)]
pub struct ByteRange {
    pub offset: u64,
    pub length: u64,
}

/// Paths are relative to the target. A missing file is [`ErrorKind::NotFound`], and a missing folder is empty.
trait Driver: Send + Sync {
    /// Returns the paths, relative to the folder, and the sizes of all files below it.
    fn files(&self, folder: &str) -> Result<Vec<(String, u64)>, Error>;
    fn folders(&self, folder: &str) -> Result<Vec<String>, Error>;
    fn read(&self, path: &str, range: Option<ByteRange>) -> Result<Bytes, Error>;
    /// Writes atomically and durably.
    fn write(&self, path: &str, content: Bytes) -> Result<(), Error>;
    fn remove(&self, path: &str) -> Result<(), Error>;
}

/// A target, or one of its folders.
#[derive(Clone)]
pub struct Storage {
    driver: Arc<dyn Driver>,
    access: Access,
    /// Empty, or with a final slash.
    prefix: String,
}

impl Storage {
    pub fn new(target: &Target, proxy: Option<&Secret>) -> Result<Self, Error> {
        let driver: Arc<dyn Driver> = match &target.location {
            Location::Directory(path) => Arc::new(directory::Directory(path.clone())),
            Location::S3(bucket) => Arc::new(s3::S3::new(bucket, proxy)?),
        };
        Ok(Self { driver, access: target.access, prefix: String::new() })
    }

    pub fn folder(&self, name: &str) -> Result<Self, Error> {
        Ok(Self { prefix: self.path(name)? + "/", ..self.clone() })
    }

    pub fn name(&self) -> &str {
        self.prefix.trim_end_matches('/')
    }

    fn path(&self, path: &str) -> Result<String, Error> {
        if path.split('/').any(|part| matches!(part, "" | "." | "..")) {
            return Err(Error::other(format!("invalid path {path:?} in the backup target")));
        }
        Ok(format!("{}{path}", self.prefix))
    }

    pub fn check_writable(&self) -> Result<(), Error> {
        match self.access {
            Access::ReadOnly => Err(Error::new(ErrorKind::ReadOnly, "the backup target is read-only")),
            Access::ReadWrite => Ok(()),
        }
    }

    pub fn files(&self, folder: &str) -> Result<Vec<(String, u64)>, Error> {
        self.driver.files(&self.path(folder)?)
    }

    pub fn folders(&self, folder: &str) -> Result<Vec<String>, Error> {
        self.driver.folders(&self.path(folder)?)
    }

    pub fn read(&self, path: &str) -> Result<Bytes, Error> {
        self.driver.read(&self.path(path)?, None)
    }

    /// Returns `true` if a small file exists.
    pub fn has(&self, path: &str) -> Result<bool, Error> {
        Ok(optional(self.read(path))?.is_some())
    }

    pub fn read_range(&self, path: &str, range: ByteRange) -> Result<Bytes, Error> {
        let path = self.path(path)?;
        let content = self.driver.read(&path, Some(range))?;
        if content.len() as u64 != range.length {
            return Err(Error::damaged(format!("{path} has a wrong size")));
        }
        Ok(content)
    }

    pub fn write(&self, path: &str, content: Bytes) -> Result<(), Error> {
        self.check_writable()?;
        self.driver.write(&self.path(path)?, content)
    }

    /// Removes a file if it exists.
    pub fn remove(&self, path: &str) -> Result<(), Error> {
        self.check_writable()?;
        optional(self.driver.remove(&self.path(path)?)).map(drop)
    }
}
