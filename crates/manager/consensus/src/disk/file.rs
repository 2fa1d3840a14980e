//! File operations with an error that names the operation and the path.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use file_system::{FileSystem, OpenMode, ignore_not_found};

use super::Error;

/// The directory of a manager. Methods take the whole path of a file in it.
#[derive(Clone)]
pub(crate) struct Directory {
    pub file_system: Arc<dyn FileSystem>,
    pub path: PathBuf,
}

/// A file that is being written, with its path.
pub(crate) struct File {
    file_system: Arc<dyn FileSystem>,
    file: Box<dyn file_system::File>,
    path: PathBuf,
}

impl Directory {
    pub fn new(file_system: &Arc<dyn FileSystem>, path: &Path) -> Self {
        Self { file_system: file_system.clone(), path: path.to_path_buf() }
    }

    /// Creates the directory if it is missing, and makes its name durable, which a former process may have failed to do.
    pub fn ensure_exists(&self) -> Result<(), Error> {
        self.file_system.create_dir_all(&self.path, 0o700).map_err(Error::io("create", &self.path))?;
        let parent = self.path.parent().filter(|parent| !parent.as_os_str().is_empty());
        Self::new(&self.file_system, parent.unwrap_or(Path::new("."))).sync()
    }

    /// Creates an empty file, truncating an existing one.
    pub fn create(&self, path: &Path) -> Result<File, Error> {
        self.open_as("create", path, OpenMode::Truncate)
    }

    pub fn open(&self, path: &Path) -> Result<File, Error> {
        self.open_as("open", path, OpenMode::Existing)
    }

    fn open_as(&self, action: &'static str, path: &Path, mode: OpenMode) -> Result<File, Error> {
        let file = self.file_system.open(path, mode).map_err(Error::io(action, path))?;
        Ok(File { file_system: self.file_system.clone(), file, path: path.to_path_buf() })
    }

    pub fn exists(&self, path: &Path) -> Result<bool, Error> {
        self.file_system.exists(path).map_err(Error::io("inspect", path))
    }

    pub fn read(&self, path: &Path) -> Result<Vec<u8>, Error> {
        self.file_system.read(path).map_err(Error::io("read", path))
    }

    /// Returns the names of the files, in any order.
    pub fn list(&self) -> Result<Vec<String>, Error> {
        let names = self.file_system.list(&self.path).map_err(Error::io("list", &self.path))?;
        Ok(names.into_iter().filter_map(|name| name.into_string().ok()).collect())
    }

    /// Removes a file if it exists.
    pub fn remove(&self, path: &Path) -> Result<(), Error> {
        ignore_not_found(self.file_system.remove_file(path)).map_err(Error::io("remove", path))
    }

    /// Makes renames and removals durable.
    pub fn sync(&self) -> Result<(), Error> {
        self.file_system.sync_dir(&self.path).map_err(Error::io("sync", &self.path))
    }
}

impl File {
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes bytes. They are durable after the next successful sync.
    pub fn write(&self, bytes: &[u8], offset: u64) -> Result<(), Error> {
        self.file.write_all_at(bytes, offset).map_err(Error::io("write", &self.path))
    }

    /// Flushes the content to disk (`fdatasync`).
    pub fn sync_data(&self) -> Result<(), Error> {
        self.file.sync_data().map_err(Error::io("sync", &self.path))
    }

    /// Flushes the content and the metadata to disk (`fsync`).
    pub fn sync(&self) -> Result<(), Error> {
        self.file.sync_all().map_err(Error::io("sync", &self.path))
    }

    /// Truncates the file durably.
    pub fn truncate(&self, length: u64) -> Result<(), Error> {
        self.file.set_len(length).map_err(Error::io("truncate", &self.path))?;
        self.sync()
    }

    /// Renames the file. The new name is durable after a sync of the directory.
    pub fn rename(&mut self, path: &Path) -> Result<(), Error> {
        self.file_system.rename(&self.path, path).map_err(Error::io("rename", &self.path))?;
        self.path = path.to_path_buf();
        Ok(())
    }
}
