//! Read access to the directory of a volume.

use std::path::{Path, PathBuf};
use std::time::Duration;

use archive::Root;
use model::VolumeId;

use crate::staging_copy::fingerprint_text;
use crate::usage::Access;
use crate::{Error, Volumes, name};

/// Keeps a volume mounted, and prevents its removal. Dropping it blocks.
#[derive(Debug)]
pub struct Reading {
    pub(crate) volumes: Volumes,
    pub(crate) name: String,
    /// Absent for a host path.
    user: Option<String>,
    path: PathBuf,
}

impl Volumes {
    /// Begins to read a volume. With `id`, it must be that copy.
    pub fn read(&self, name: &str, id: Option<VolumeId>) -> Result<Reading, Error> {
        let mut state = self.lock();
        if let Some(id) = id
            && state.find_intact(name)?.and_then(|entry| entry.volume.id) != Some(id)
        {
            return Err(Error::OtherCopy { name: name.to_owned(), id });
        }
        let user = name::random_name();
        let path = self.add_user(state, name, &user, Access::Export)?;
        Ok(Reading { volumes: self.clone(), name: name.to_owned(), user: Some(user), path })
    }

    /// Begins to read a directory or a file of the host.
    pub fn read_host_path(&self, name: &str) -> Result<Reading, Error> {
        let path = std::fs::canonicalize(name).map_err(Error::file("open", Path::new(name)))?;
        if self.disk.root().starts_with(&path) {
            // Its staging copy would be a part of it.
            return Err(Error::file("save", &path)(std::io::Error::other("it contains the data root")));
        }
        Ok(Reading { volumes: self.clone(), name: name.to_owned(), user: None, path })
    }
}

impl Reading {
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn root(&self) -> Result<Root, Error> {
        Root::open_volume(&self.path).map_err(Error::content("open", &self.name))
    }

    /// Returns a hash of the paths, sizes and ctimes of all files.
    pub fn fingerprint(&self) -> Result<Option<u64>, Error> {
        let summary = archive::mirror::survey(&self.root()?, &|_| Ok(()));
        Ok(summary.map_err(Error::content("read", &self.name))?.fingerprint)
    }

    /// Returns the fingerprint of a directory without recent writes. A [`crate::StagingCopy`] can later tell whether it
    /// has stayed unchanged.
    pub fn settled_fingerprint(&self, settle_time: Duration) -> Result<Option<String>, Error> {
        if self.path.is_file() {
            return Ok(None);
        }
        let fingerprint = archive::mirror::settled_fingerprint(&self.root()?, settle_time);
        Ok(fingerprint.map_err(Error::content("read", &self.name))?.map(fingerprint_text))
    }

    /// Returns a value that changes when the daemon writes to the volume, or a container acquires it.
    pub fn generation(&self) -> Result<u128, Error> {
        if self.user.is_none() {
            return Ok(0);
        }
        let mut state = self.volumes.lock();
        let entry = state.get(&self.name)?;
        if entry.has_user(Access::Import) {
            return Err(Error::Importing { name: self.name.clone() });
        }
        Ok(entry.generation)
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        if let Some(user) = &self.user
            && let Err(error) = self.volumes.release(&self.name, user)
        {
            tracing::warn!(volume = self.name, %error, "failed to release a volume");
        }
    }
}
