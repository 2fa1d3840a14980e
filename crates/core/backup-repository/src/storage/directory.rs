//! A target in a directory.

use std::fs::{self, DirBuilder, File, Metadata};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use file_system::atomic::{self, SyncMode};

use super::{ByteRange, CLUSTER_CONFIG, Driver, MARKER, missing_marker};
use crate::error::{is_full, optional};
use crate::{Error, ErrorKind};

pub struct Directory(pub PathBuf);

impl Directory {
    /// Detects a file system that was unmounted during the operation.
    fn check_mounted(&self, path: &str) -> Result<(), Error> {
        if path == MARKER || self.0.join(MARKER).exists() || self.0.join(CLUSTER_CONFIG).exists() {
            Ok(())
        } else {
            Err(missing_marker(self.0.display()))
        }
    }

    fn access<T>(&self, path: &str, run: impl FnOnce(&Path) -> io::Result<T>) -> Result<T, Error> {
        self.check_mounted(path)?;
        let path = self.0.join(path);
        run(&path).map_err(|error| {
            let detail = format!("{}: {error}", path.display());
            match error.kind() {
                io::ErrorKind::NotFound => Error::new(ErrorKind::NotFound, detail),
                io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => Error::denied(detail),
                _ if is_full(&error) => Error::full(detail),
                _ => Error::unreachable(detail),
            }
        })
    }

    fn entries(&self, folder: &str) -> Result<Vec<(String, Metadata)>, Error> {
        let entries = self.access(folder, |path| {
            let mut entries = Vec::new();
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                match entry.metadata() {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    metadata => entries.push((entry.file_name().to_string_lossy().into_owned(), metadata?)),
                }
            }
            Ok(entries)
        });
        Ok(optional(entries)?.unwrap_or_default())
    }
}

impl Driver for Directory {
    fn files(&self, folder: &str) -> Result<Vec<(String, u64)>, Error> {
        let mut files = Vec::new();
        for (name, metadata) in self.entries(folder)? {
            if metadata.is_dir() {
                let below = self.files(&format!("{folder}/{name}"))?;
                files.extend(below.into_iter().map(|(path, size)| (format!("{name}/{path}"), size)));
            } else {
                files.push((name, metadata.len()));
            }
        }
        Ok(files)
    }

    fn folders(&self, folder: &str) -> Result<Vec<String>, Error> {
        Ok(self
            .entries(folder)?
            .into_iter()
            .filter(|(_, metadata)| metadata.is_dir())
            .map(|(name, _)| name)
            .collect())
    }

    fn read(&self, path: &str, range: Option<ByteRange>) -> Result<Bytes, Error> {
        let content = self.access(path, |path| {
            let Some(ByteRange { offset, length }) = range else { return fs::read(path) };
            let mut file = File::open(path)?;
            file.seek(SeekFrom::Start(offset))?;
            let mut content = Vec::with_capacity(length as usize);
            file.take(length).read_to_end(&mut content)?;
            Ok(content)
        });
        content.map(Bytes::from)
    }

    fn write(&self, path: &str, content: Bytes) -> Result<(), Error> {
        if !self.0.is_dir() {
            return Err(Error::unreachable(format!(
                "{} is not a directory; create or mount it",
                self.0.display()
            )));
        }
        for (end, _) in path.match_indices('/') {
            self.access(&path[..end], |folder| match DirBuilder::new().mode(0o700).create(folder) {
                Ok(()) => File::open(folder.join(".."))?.sync_all(),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
                Err(error) => Err(error),
            })?;
        }
        self.access(path, |path| {
            atomic::replace(path, &content, 0o600, SyncMode::FileAndDirectory).map_err(|error| error.source)
        })
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        self.access(path, |path| {
            fs::remove_file(path)?;
            // After a power failure, an index must not return without its packs.
            File::open(path.parent().unwrap_or(path))?.sync_all()
        })
    }
}
