//! New volumes that appear only with their complete content.

use std::collections::BTreeMap;
use std::path::PathBuf;

use model::VolumeId;

use crate::disk::{NewVolume, StagingDir};
use crate::inventory::Priority;
use crate::staging_copy::check_space;
use crate::{Error, Volume, Volumes, name};

/// The directory of a future volume. It is removed when this is dropped, or after a crash.
pub struct PendingVolume {
    name: String,
    staging: StagingDir,
}

impl PendingVolume {
    /// Returns the directory, which the caller fills and syncs.
    pub fn path(&self) -> PathBuf {
        self.staging.data()
    }
}

impl Volumes {
    /// Creates an empty directory for a volume that does not exist, if the disk has space for its content.
    pub fn prepare(&self, name: &str, size_bytes: u64) -> Result<PendingVolume, Error> {
        name::check(name)?;
        self.lock().check_receivable(name)?;
        let (name, staging) = (name.to_owned(), self.disk.staging_dir()?);
        match check_space(&staging.data(), size_bytes, 1) {
            Ok(()) => Ok(PendingVolume { name, staging }),
            Err(source) => Err(Error::NoSpaceForCopy { name, source }),
        }
    }

    /// Turns the directory into a volume with one rename, and reports that to the cluster.
    pub fn complete(
        &self,
        pending: PendingVolume,
        id: VolumeId,
        labels: BTreeMap<String, String>,
    ) -> Result<Volume, Error> {
        let name = pending.name.as_str();
        pending.staging.detach_manifest()?;
        let mut state = self.lock();
        state.check_receivable(name)?;
        let volume = NewVolume { name, id: Some(id), labels, options: BTreeMap::new() };
        state.insert(self.disk.create(&pending.staging, volume)?);
        state.report(name, Priority::Required);
        Ok(state.get(name)?.volume.clone())
    }
}
