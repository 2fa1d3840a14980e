//! The volumes of a host: creation, lookup and removal.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use model::{NodeVolume, VolumeContent, VolumeInventory};
use tokio::sync::watch;

use crate::disk::{self, Disk, NewVolume};
use crate::inventory::{Inventory, Priority};
use crate::late_mounts::MountedPaths;
use crate::tombstones::Tombstones;
use crate::transfer::Transfers;
use crate::usage::{Access, ResolveDevice};
use crate::{
    ANONYMOUS_LABEL, CreateOptions, DRIVER, Error, RemovalCondition, Unreadable, Volume, VolumeState,
    identity, name, options,
};

/// The volumes of a host. Clones share the same state.
#[derive(Debug, Clone)]
pub struct Volumes {
    pub(crate) disk: Arc<Disk>,
    state: Arc<Mutex<State>>,
    pub(crate) device_redirect: Arc<OnceLock<(PathBuf, ResolveDevice)>>,
    /// Apart from the state, whose lock waits for the disk.
    pub(crate) unredirected: Arc<Mutex<BTreeSet<String>>>,
    pub(crate) transfers: Arc<Mutex<Transfers>>,
    pub(crate) mounted_paths: Arc<MountedPaths>,
}

/// What is known about the volumes, under one lock.
#[derive(Debug)]
pub(crate) struct State {
    pub volumes: BTreeMap<String, VolumeEntry>,
    pub inventory: Inventory,
    pub tombstones: Tombstones,
    /// The creators of provisional volumes, by the names of these.
    pub provisional: BTreeMap<String, BTreeSet<String>>,
    pub disk: Arc<Disk>,
}

/// A volume and its current users.
#[derive(Debug)]
pub(crate) struct VolumeEntry {
    pub volume: Volume,
    pub users: BTreeMap<String, Access>,
    /// What its directory contained when it was last examined; `None` if the directory has vanished.
    pub content: Option<VolumeContent>,
    /// The [stamp](identity::stamp) of that directory at that time.
    stamp: Option<String>,
    /// Random, so that no value is repeated after a restart.
    pub generation: u128,
    /// Held while the volume is mounted, unmounted or populated.
    pub mount_lock: Arc<Mutex<()>>,
}

impl VolumeEntry {
    pub(crate) fn has_user(&self, access: Access) -> bool {
        self.users.values().any(|other| *other == access)
    }

    /// Fails if the files have vanished: an empty archive would be taken for them.
    pub(crate) fn check_exportable(&self) -> Result<(), Error> {
        if self.content.is_none() && self.volume.options.is_empty() {
            return Err(Error::NotFound { name: self.volume.name.clone() });
        }
        Ok(())
    }

    fn is_unsettled(&self) -> bool {
        let lacks_files = self.report().is_none_or(|report| report.content == VolumeContent::Empty);
        // Containers keep the directory that they have mounted.
        let is_replaced = || self.users.is_empty() && self.stamp != disk::stamp(&self.volume);
        !self.volume.is_anonymous() && (lacks_files || self.volume.id.is_none() || is_replaced())
    }

    fn state(&self) -> VolumeState {
        VolumeState { id: self.volume.id, generation: format!("{:032x}", self.generation) }
    }

    fn report(&self) -> Option<NodeVolume> {
        let content = match self.content? {
            _ if !self.volume.options.is_empty() => VolumeContent::Mounted,
            _ if self.has_user(Access::Container) || self.has_user(Access::Import) => VolumeContent::Files,
            content => content,
        };
        let Volume { name, id, labels, .. } = &self.volume;
        let stack = labels.get(model::STACK_LABEL).filter(|stack| name.starts_with(&format!("{stack}_")));
        let stack_length = stack.and_then(|stack| stack.len().try_into().ok()).unwrap_or(0);
        Some(NodeVolume { name: name.clone(), id: *id, content, stack_length })
    }
}

impl Volumes {
    /// Opens the directory of volumes, removes the staging directories left by a crash, and completes interrupted
    /// removals.
    ///
    /// Mounts outlive the daemon. After a start, acquire the volumes that are in use, then call
    /// [`Volumes::unmount_unused`].
    pub fn open(root: &Path) -> Result<Volumes, Error> {
        let disk = Arc::new(Disk::open(root)?);
        let (inventory, tombstones) = (Inventory::default(), Tombstones::read(root));
        let mut state = State {
            volumes: BTreeMap::new(),
            inventory,
            tombstones,
            provisional: BTreeMap::new(),
            disk: disk.clone(),
        };
        let trash = disk.trash()?;
        trash
            .iter()
            .filter_map(|dir| identity::read(dir).ok()?)
            .for_each(|stored| state.tombstones.insert(stored.id));
        state.inventory.publish_tombstones(state.tombstones.ids());
        for name in
            disk.file_names()?.iter().filter(|name| name::check(name).is_ok() && disk.was_reported(name))
        {
            state.inventory.admit(name, Priority::Required);
        }
        let volumes = Volumes {
            disk,
            state: Arc::new(Mutex::new(state)),
            device_redirect: Arc::default(),
            unredirected: Arc::default(),
            transfers: Arc::default(),
            mounted_paths: Arc::new(MountedPaths::read(root)),
        };
        for error in trash.iter().filter_map(|dir| volumes.empty_trash(dir).err()) {
            tracing::warn!(%error, "failed to remove a temporary volume directory");
        }
        for Unreadable { name, reason, .. } in volumes.unreadable()? {
            tracing::error!(volume = name, "{reason}");
        }
        Ok(volumes)
    }

    /// Creates a volume, or returns the existing one of this name, whatever its labels and options.
    pub fn create(&self, request: CreateOptions) -> Result<Volume, Error> {
        self.lock().create(request)
    }

    /// Returns the named volumes and the ids of the last removed ones, now and after each change. Beyond about two
    /// thousand volumes, further ones are added only by [`Volumes::require_report`].
    pub fn inventory(&self) -> watch::Receiver<VolumeInventory> {
        self.lock().inventory.subscribe()
    }

    /// Adds a volume that a task uses to the inventory, even if that has no room for others.
    pub fn require_report(&self, name: &str) {
        self.lock().report(name, Priority::Required);
    }

    /// Examines the volumes that other programs may have changed in a way that matters to the cluster: empty ones,
    /// vanished ones, those without an id, and those that a mount has brought or covered. To be called every few seconds.
    pub fn refresh(&self) {
        // This loads the volumes of a disk that was mounted after the start.
        if let Err(error) = self.unreadable() {
            tracing::debug!(%error, "failed to look for new volumes");
        }
        let names = Vec::from_iter(self.lock().volumes.keys().cloned());
        for name in names {
            let mut state = self.lock();
            if state.volumes.get(&name).is_some_and(VolumeEntry::is_unsettled) {
                state.examine(&name);
            }
        }
    }

    /// Returns all volumes, sorted by name.
    pub fn list(&self) -> Vec<Volume> {
        self.lock().volumes.values().map(|entry| entry.volume.clone()).collect()
    }

    /// Returns the volumes whose metadata cannot be read. Also loads volumes that were repaired or created by hand.
    pub fn unreadable(&self) -> Result<Vec<Unreadable>, Error> {
        let mut state = self.lock();
        let mut unreadable = Vec::new();
        for name in self.disk.file_names()? {
            if let Err(error) = state.find(&name) {
                let (mount_point, reason) = (self.disk.mount_point(&name), error.to_string());
                unreadable.push(Unreadable { name, mount_point, reason });
            }
        }
        Ok(unreadable)
    }

    /// Returns a volume, which may also be a directory that was created by hand.
    pub fn get(&self, name: &str) -> Result<Volume, Error> {
        Ok(self.lock().get(name)?.volume.clone())
    }

    /// Returns the id and the generation of a volume. An anonymous one gets its id now, so that it can be moved.
    pub fn state(&self, name: &str) -> Result<VolumeState, Error> {
        let mut state = self.lock();
        let entry = state.find_intact(name)?;
        let entry = entry.ok_or_else(|| Error::NotFound { name: name.to_owned() })?;
        if entry.volume.is_anonymous() && entry.volume.id.is_none() {
            entry.volume.id = self.disk.assign_id(&entry.volume).ok();
        }
        Ok(entry.state())
    }

    /// Removes a volume with its contents, unless it is acquired. Its metadata need not be readable.
    pub fn remove(&self, name: &str) -> Result<(), Error> {
        let trash = self.lock().move_to_trash(name)?;
        trash.map_or(Ok(()), |trash| self.empty_trash(&trash))
    }

    /// Like [`Volumes::remove`], but only if the volume meets a condition.
    pub fn remove_if(&self, name: &str, condition: &RemovalCondition) -> Result<(), Error> {
        let mut state = self.lock();
        let current = state.find_intact(name)?.map(|entry| entry.state());
        let Some(current) = current.filter(|current| current.id == Some(condition.id)) else {
            return Err(Error::OtherCopy { name: name.to_owned(), id: condition.id });
        };
        if condition.generation.as_ref().is_some_and(|generation| *generation != current.generation) {
            return Err(Error::Changed { name: name.to_owned() });
        }
        let trash = state.move_to_trash(name)?;
        drop(state);
        trash.map_or(Ok(()), |trash| self.empty_trash(&trash))
    }

    /// Deletes a removed volume. Its id stays in the trash until the tombstone is on disk, for which the deletion of
    /// the content makes room.
    pub(crate) fn empty_trash(&self, trash: &Path) -> Result<(), Error> {
        let removed = disk::remove_content(trash);
        if (trash.join(identity::FILE).exists() || !trash.exists())
            && let Err(error) = self.lock().tombstones.write()
        {
            tracing::warn!(%error, "failed to record the removal of a volume; the next start does it");
            return removed;
        }
        removed.and_then(|()| disk::remove_directory(trash))
    }

    /// Returns the directory with a volume's contents.
    pub fn mount_point(&self, name: &str) -> Result<PathBuf, Error> {
        Ok(self.get(name)?.mount_point)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl State {
    pub(crate) fn create(&mut self, request: CreateOptions) -> Result<Volume, Error> {
        let CreateOptions { name, driver, options, mut labels } = request;
        let name = name.filter(|name| !name.is_empty()).unwrap_or_else(|| {
            labels.insert(ANONYMOUS_LABEL.to_owned(), String::new());
            name::random_name()
        });
        if !driver.is_empty() && driver != DRIVER {
            return Err(Error::UnknownDriver { name, driver });
        }
        name::check(&name)?;
        options::check(&name, &options)?;
        if let Some(existing) = self.find(&name)? {
            return Ok(existing.volume.clone());
        }
        let id = (!labels.contains_key(ANONYMOUS_LABEL)).then(identity::random);
        let volume =
            self.disk.create(&self.disk.staging_dir()?, NewVolume { name: &name, id, labels, options })?;
        self.insert_new(volume);
        Ok(self.get(&name)?.volume.clone())
    }

    /// Returns a volume from memory or from disk.
    pub(crate) fn find(&mut self, name: &str) -> Result<Option<&mut VolumeEntry>, Error> {
        if !self.volumes.contains_key(name)
            && let Some(volume) = self.disk.read(name)?
        {
            self.insert(volume);
        }
        Ok(self.volumes.get_mut(name))
    }

    pub(crate) fn get(&mut self, name: &str) -> Result<&mut VolumeEntry, Error> {
        self.find(name)?.ok_or_else(|| Error::NotFound { name: name.to_owned() })
    }

    /// Returns a volume as it is on disk now, unless its content has vanished.
    pub(crate) fn find_intact(&mut self, name: &str) -> Result<Option<&mut VolumeEntry>, Error> {
        self.examine(name);
        Ok(self.find(name)?.filter(|entry| entry.content.is_some()))
    }

    /// Adds a volume that may have data.
    pub(crate) fn insert(&mut self, volume: Volume) {
        self.provisional.remove(&volume.name);
        self.insert_new(volume);
    }

    /// Adds a volume that has only its initial files.
    pub(crate) fn insert_new(&mut self, volume: Volume) {
        let name = volume.name.clone();
        let (users, mount_lock) = (BTreeMap::new(), Arc::default());
        let entry =
            VolumeEntry { volume, users, content: None, stamp: None, generation: rand::random(), mount_lock };
        self.volumes.insert(name.clone(), entry);
        self.examine(&name);
        self.report(&name, Priority::Ordinary);
    }

    /// Reads the id and the kind of content of a volume from disk, and publishes them.
    pub(crate) fn examine(&mut self, name: &str) {
        let Some(entry) = self.volumes.get_mut(name) else { return };
        entry.stamp = disk::stamp(&entry.volume);
        entry.content = self.disk.content(name);
        let id = entry.content.map_or(Ok(None), |content| self.disk.identify(&entry.volume, content));
        entry.volume.id = id.unwrap_or_else(|error| {
            // The volume can be used nevertheless, for example on a full disk.
            tracing::debug!(volume = name, %error, "a volume has no id");
            None
        });
        let (id, report) = (entry.volume.id, entry.report());
        // It was restored. A later loss must not be taken for that removal; if the write fails, the next start repeats it.
        if id.is_some_and(|id| self.tombstones.remove(id)) {
            self.inventory.publish_tombstones(self.tombstones.ids());
            let _repeated = self.tombstones.write();
        }
        self.inventory.publish(name, report);
    }

    /// Adds a named volume to the inventory if there is room, also for the time after a restart.
    pub(crate) fn report(&mut self, name: &str, priority: Priority) {
        if self.provisional.contains_key(name) {
            return;
        }
        let Some(entry) = self.volumes.get(name).filter(|entry| !entry.volume.is_anonymous()) else { return };
        self.inventory.admit(name, priority);
        if !self.inventory.is_admitted(name) {
            if priority == Priority::Required {
                tracing::warn!(
                    volume = name,
                    "this node has too many volumes to report that of a task; remove some"
                );
            }
            return;
        }
        if !self.disk.was_reported(name)
            && let Err(error) = self.disk.mark_reported(name)
        {
            tracing::warn!(volume = name, %error, "failed to record that a volume is reported");
        }
        self.inventory.publish(name, entry.report());
    }

    /// Removes an unused volume by renaming its directory, and returns the new path.
    pub(crate) fn move_to_trash(&mut self, name: &str) -> Result<Option<PathBuf>, Error> {
        let known_id = match self.get(name) {
            // An earlier process may have mounted a device, whose files must not be removed.
            Err(Error::Unreadable { .. }) => options::unmount(&self.disk.mount_point(name)).map(|()| None)?,
            found => {
                let VolumeEntry { volume, users, .. } = found?;
                if !users.is_empty() {
                    return Err(Error::InUse {
                        name: name.to_owned(),
                        users: users.keys().cloned().collect(),
                    });
                }
                options::unmount_volume(&volume.options, &volume.mount_point)?;
                volume.id
            }
        };
        let trash = self.disk.move_to_trash(name)?;
        let stored_id = |trash: &PathBuf| {
            identity::read(trash).ok().filter(|_| trash.exists()).map_or(known_id, |stored| Some(stored?.id))
        };
        if let Some(id) = trash.as_ref().and_then(stored_id)
            // A directory that was copied by hand has the id of its original.
            && !self.volumes.iter().any(|(other, entry)| other != name && entry.volume.id == Some(id))
        {
            self.tombstones.insert(id);
        }
        self.volumes.remove(name);
        self.inventory.remove(name, self.tombstones.ids());
        Ok(trash)
    }
}

/// Locks a mutex, ignoring poisoning: every change under these locks is a single step, so a panic leaves no partial
/// state.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
