//! The users of volumes. The first one mounts a volume, and the last one unmounts it.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::MutexGuard;

use model::{VolumeContent, VolumeId};

use crate::inventory::Priority;
use crate::volumes::{State, lock};
use crate::{CreateOptions, Error, Volume, Volumes, options};

/// The kind of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Container,
    Export,
    /// It excludes new users.
    Import,
}

/// Returns the replacement of a device, if it has one in the directory that is the second argument.
pub(crate) type ResolveDevice = fn(&Path, &Path) -> Option<PathBuf>;

impl Volumes {
    /// Mounts `resolve(device, root)` instead of a device from now on. Only the first call has an effect.
    pub fn redirect_devices(&self, root: PathBuf, resolve: ResolveDevice) {
        self.device_redirect.get_or_init(|| (root, resolve));
    }

    /// Returns the names of the volumes that are still mounted with a device that is now redirected.
    pub fn unredirected(&self) -> BTreeSet<String> {
        lock(&self.unredirected).clone()
    }

    fn lacks_redirect(&self, volume: &Volume) -> bool {
        let inode = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
        let options = self.mount_options(&volume.options);
        options != volume.options
            && options
                .get("device")
                .is_some_and(|device| inode(Path::new(device)) != inode(&volume.mount_point))
    }

    fn mount_options(&self, stored: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let mut options = stored.clone();
        if let Some((root, resolve)) = self.device_redirect.get()
            && let Some(device) = options.get_mut("device")
            && let Some(path) = resolve(Path::new(device.as_str()), root)
        {
            *device = path.display().to_string();
        }
        options
    }

    /// Registers `user` as a user of a volume, mounts the volume if necessary, and returns its directory. Fails during
    /// an import.
    ///
    /// Idempotent: a user who acquires a volume twice releases it once.
    pub fn acquire(&self, name: &str, user: &str) -> Result<PathBuf, Error> {
        self.add_user(self.lock(), name, user, Access::Container)
    }

    /// Creates a volume if necessary and acquires it for a task, in one step.
    ///
    /// With `id`, the volume must exist with this id. Mount options that differ from those of an existing volume
    /// replace them, or are refused.
    pub fn acquire_for_task(
        &self,
        request: CreateOptions,
        id: Option<VolumeId>,
        user: &str,
    ) -> Result<PathBuf, Error> {
        let mut state = self.lock();
        if let (Some(name), Some(id)) = (&request.name, id) {
            state.activate(name, id)?;
        }
        let requested = request.options.clone();
        let volume = state.create(request)?;
        if !requested.is_empty() && requested != volume.options {
            self.change_options(&mut state, &volume.name, requested)?;
        }
        state.report(&volume.name, Priority::Required);
        self.add_user(state, &volume.name, user, Access::Container)
    }

    /// Fails unless the volume of this name has this id. An inactive copy with the id is activated.
    pub fn check_bound_copy(&self, name: &str, id: VolumeId) -> Result<(), Error> {
        self.lock().activate(name, id)
    }

    /// Unregisters `user` as a user of a volume, and unmounts the volume after the last one.
    pub fn release(&self, name: &str, user: &str) -> Result<(), Error> {
        let Some(mount_lock) = self.lock().volumes.get(name).map(|entry| entry.mount_lock.clone()) else {
            return Ok(());
        };
        self.lock().remove_user(name, user);
        let _guard = lock(&mount_lock);
        // Another user may have acquired it in the meantime.
        let unused = self
            .lock()
            .volumes
            .get(name)
            .filter(|entry| entry.users.is_empty())
            .map(|entry| entry.volume.clone());
        let Some(volume) = unused else { return Ok(()) };
        options::unmount_volume(&volume.options, &volume.mount_point)?;
        lock(&self.unredirected).remove(name);
        Ok(())
    }

    /// Returns `true` if this user has acquired a volume.
    pub fn is_used_by(&self, name: &str, user: &str) -> bool {
        self.lock().volumes.get(name).is_some_and(|entry| entry.users.contains_key(user))
    }

    /// Records that a volume may have been written to without being acquired.
    pub fn record_write(&self, name: &str) {
        let mut state = self.lock();
        state.confirm(name);
        if let Some(entry) = state.volumes.get_mut(name) {
            entry.generation = rand::random();
        }
        state.examine(name);
    }

    /// Unmounts all volumes without users. Called once at start, after running containers have acquired theirs.
    /// Finds the [`Volumes::unredirected`] ones among the others.
    pub fn unmount_unused(&self) -> Result<(), Error> {
        let state = self.lock();
        for (name, entry) in &state.volumes {
            if !entry.users.is_empty() && self.lacks_redirect(&entry.volume) {
                lock(&self.unredirected).insert(name.clone());
            }
        }
        let unused = state.volumes.values().filter(|entry| entry.users.is_empty());
        let results =
            unused.map(|entry| options::unmount_volume(&entry.volume.options, &entry.volume.mount_point));
        results.fold(Ok(()), Result::and)
    }

    /// Registers a user while the state is still locked, and then mounts the volume, which may block for long.
    pub(crate) fn add_user(
        &self,
        mut state: MutexGuard<'_, State>,
        name: &str,
        user: &str,
        access: Access,
    ) -> Result<PathBuf, Error> {
        if state.provisional.get(name).is_some_and(|creators| !creators.contains(user)) {
            state.confirm(name);
        }
        state.examine(name);
        let entry = state.get(name)?;
        if entry.has_user(Access::Import) {
            return Err(Error::Importing { name: name.to_owned() });
        }
        if access == Access::Export {
            entry.check_exportable()?;
        }
        if entry.content.is_none() {
            self.disk.recreate_content(name)?;
        }
        entry.users.insert(user.to_owned(), access);
        if access != Access::Export {
            entry.generation = rand::random();
        }
        let (volume, mount_lock) = (entry.volume.clone(), entry.mount_lock.clone());
        state.examine(name);
        drop(state);
        let _guard = lock(&mount_lock);
        let path = volume.mount_point;
        let mounted = options::is_mounted(&path).and_then(|is_mounted| {
            if is_mounted {
                Ok(())
            } else {
                lock(&self.unredirected).remove(name);
                options::mount_volume(&self.mount_options(&volume.options), &path)
            }
        });
        mounted.map(|()| path).inspect_err(|_| self.lock().remove_user(name, user))
    }

    /// Replaces the mount options of a volume, unless it is used or has local files.
    fn change_options(
        &self,
        state: &mut State,
        name: &str,
        requested: BTreeMap<String, String>,
    ) -> Result<(), Error> {
        state.examine(name);
        let entry = state.get(name)?;
        let (name, stored) = (name.to_owned(), &entry.volume.options);
        if stored.is_empty() && entry.content == Some(VolumeContent::Files) {
            return Err(Error::OptionsHideFiles { name, requested: options::describe(&requested) });
        }
        if !entry.users.is_empty() {
            let (stored, requested) = (options::describe(stored), options::describe(&requested));
            return Err(Error::OptionsInUse { name, stored, requested });
        }
        // The last user may not have unmounted it yet.
        options::unmount_volume(stored, &entry.volume.mount_point)?;
        self.disk.update_metadata(&crate::Volume { options: requested.clone(), ..entry.volume.clone() })?;
        entry.volume.options = requested;
        Ok(())
    }
}

impl State {
    pub(crate) fn remove_user(&mut self, name: &str, user: &str) {
        let Some(entry) = self.volumes.get_mut(name) else { return };
        match entry.users.remove(user) {
            Some(Access::Container | Access::Import) => entry.generation = rand::random(),
            Some(Access::Export) | None => return,
        }
        self.examine(name);
    }
}
