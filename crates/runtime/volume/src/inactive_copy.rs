//! Inactive copies: the other copies of a volume on this node, before and after a restore.
//!
//! The binding alone says which copy has the name of the volume. A task that is bound to an inactive copy activates it, so
//! that a crash between the renames, or between those of two volumes, needs no recovery.

use std::fs;

use model::{CopyAction, VolumeId, inactive_name};

use crate::inventory::Priority;
use crate::volumes::State;
use crate::{Error, Volumes, disk};

impl Volumes {
    /// Applies an action to the copy of a volume with this id.
    pub fn change_copy(&self, name: &str, id: VolumeId, action: CopyAction) -> Result<(), Error> {
        if model::is_host_directory(name) {
            return crate::host_path::change_copy(name, id, action);
        }
        let mut state = self.lock();
        match action {
            CopyAction::Check => state.check_inactive(name, id),
            CopyAction::Activate => state.activate(name, id),
            CopyAction::Deactivate if state.has_copy(name, id)? => {
                state.rename_volume(name, &inactive_name(name, id))
            }
            CopyAction::Deactivate => Err(Error::OtherCopy { name: name.to_owned(), id }),
        }
    }
}

impl State {
    /// Ensures that the volume of this name is the copy with this id.
    pub(crate) fn activate(&mut self, name: &str, id: VolumeId) -> Result<(), Error> {
        if self.has_copy(name, id)? {
            return Ok(());
        }
        self.check_inactive(name, id)?;
        let former = self.find(name)?.and_then(|entry| entry.volume.id);
        if self.disk.root().join(name).exists() {
            self.rename_volume(name, &inactive_name(name, former.unwrap_or_else(crate::identity::random)))?;
        }
        self.rename_volume(&inactive_name(name, id), name)
    }

    fn has_copy(&mut self, name: &str, id: VolumeId) -> Result<bool, Error> {
        Ok(self.find_intact(name)?.is_some_and(|entry| entry.volume.id == Some(id)))
    }

    fn check_inactive(&mut self, name: &str, id: VolumeId) -> Result<(), Error> {
        let inactive = inactive_name(name, id);
        if !self.has_copy(&inactive, id)? {
            return Err(Error::BoundCopyMissing { name: name.to_owned(), id });
        }
        self.check_renamable(&inactive)?;
        self.check_renamable(name)
    }

    fn check_renamable(&mut self, name: &str) -> Result<(), Error> {
        if let Some(entry) = self.find(name)?.filter(|entry| !entry.users.is_empty()) {
            return Err(Error::InUse { name: name.to_owned(), users: entry.users.keys().cloned().collect() });
        }
        // After a reboot, the file system would be mounted over the other copy.
        let mount = disk::find_mount(&self.disk.root().join(name));
        mount.map_or(Ok(()), |path| Err(Error::HasMount { name: name.to_owned(), path }))
    }

    /// Renames a volume. It is reported under one of its names at all times.
    fn rename_volume(&mut self, from: &str, to: &str) -> Result<(), Error> {
        self.check_renamable(from)?;
        let root = self.disk.root().to_owned();
        let source = root.join(from);
        fs::rename(&source, root.join(to)).map_err(Error::file("rename", &source))?;
        self.volumes.remove(from);
        self.volumes.remove(to);
        self.find(to)?;
        self.report(to, Priority::Required);
        self.inventory.remove(from, self.tombstones.ids());
        disk::sync(&root)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ImportOptions;

    #[test]
    fn bound_copy_is_activated_after_a_crash_and_the_other_one_is_kept() {
        let (old, new) = (VolumeId::from_bits(1 << 120), VolumeId::from_bits(2 << 120));
        for old_name in ["data".to_owned(), inactive_name("data", old)] {
            let dir = tempfile::tempdir().unwrap();
            let volumes = Volumes::open(dir.path()).unwrap();
            for (name, id) in [(old_name, old), (inactive_name("data", new), new)] {
                let options = ImportOptions { id: Some(id), ..ImportOptions::default() };
                volumes.import(&name, options, &[0_u8; 1024][..]).unwrap();
            }
            let volumes = Volumes::open(dir.path()).unwrap();

            for (bound, other) in [(new, old), (old, new)] {
                volumes.check_bound_copy("data", bound).unwrap();

                let found = Vec::from_iter(volumes.list().into_iter().map(|it| (it.name, it.id)));
                assert_eq!(
                    found,
                    [("data".to_owned(), Some(bound)), (inactive_name("data", other), Some(other))]
                );
            }
            volumes.acquire("data", "container").unwrap();
            assert!(matches!(volumes.check_bound_copy("data", new), Err(Error::InUse { .. })));
        }
    }
}
