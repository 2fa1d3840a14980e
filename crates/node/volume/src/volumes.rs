//! The volumes of a host and their reference counts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::{NodeVolume, VolumeInventory};
use tokio::sync::watch;

use crate::disk::{Disk, remove_directory};
use crate::{ANONYMOUS_LABEL, CreateOptions, DRIVER, Error, Unreadable, Volume, name, options};

/// The maximum size of the names that are reported to the cluster, whose managers store them: thousands of volumes.
const LOCAL_NAMES_BYTES_MAX: usize = 64 << 10;

/// The volumes of a host. Clones share the same state.
#[derive(Debug, Clone)]
pub struct Volumes {
    pub(crate) shared: Arc<SharedState>,
}

#[derive(Debug)]
pub(crate) struct SharedState {
    pub(crate) disk: Disk,
    volumes: Mutex<BTreeMap<String, VolumeEntry>>,
    /// The names for [`Volumes::local_names`].
    local_names: watch::Sender<VolumeInventory>,
}

/// A volume and its current users.
#[derive(Debug)]
struct VolumeEntry {
    volume: Volume,
    users: BTreeSet<String>,
    /// Held while the volume is mounted, unmounted or populated.
    mount_lock: Arc<Mutex<()>>,
}

impl VolumeEntry {
    fn new(volume: Volume) -> VolumeEntry {
        VolumeEntry { volume, users: BTreeSet::new(), mount_lock: Arc::default() }
    }
}

impl Volumes {
    /// Opens the directory of volumes, and removes temporary directories left by a crash.
    ///
    /// Mounts outlive the daemon. After a start, acquire the volumes that are in use, then call
    /// [`Volumes::unmount_unused`].
    pub fn open(root: &Path) -> Result<Volumes, Error> {
        let shared = SharedState {
            disk: Disk::open(root)?,
            volumes: Mutex::default(),
            local_names: watch::Sender::default(),
        };
        let volumes = Volumes { shared: Arc::new(shared) };
        for Unreadable { name, reason, .. } in volumes.unreadable()? {
            tracing::error!(volume = name, "{reason}");
        }
        Ok(volumes)
    }

    /// Creates a volume, or returns the existing one of this name, whatever its labels and options.
    pub fn create(&self, request: CreateOptions) -> Result<Volume, Error> {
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
        let mut volumes = self.lock_volumes();
        if let Some(existing) = self.find(&mut volumes, &name)? {
            return Ok(existing);
        }
        let volume = self.shared.disk.create(&name, labels, options)?;
        self.insert(&mut volumes, &volume);
        Ok(volume)
    }

    /// Returns the sorted names of the volumes whose files are only on this host, now and after each change. Anonymous
    /// volumes are left out, and so are further ones after several thousand.
    pub fn local_names(&self) -> watch::Receiver<VolumeInventory> {
        self.shared.local_names.subscribe()
    }

    /// Returns all volumes, sorted by name.
    pub fn list(&self) -> Vec<Volume> {
        self.lock_volumes().values().map(|entry| entry.volume.clone()).collect()
    }

    /// Returns the volumes whose metadata cannot be read. Also loads volumes that were repaired or created by hand.
    pub fn unreadable(&self) -> Result<Vec<Unreadable>, Error> {
        let mut volumes = self.lock_volumes();
        let mut unreadable = Vec::new();
        for name in self.shared.disk.file_names()? {
            if let Err(error) = self.find(&mut volumes, &name) {
                let (mount_point, reason) = (self.shared.disk.mount_point(&name), error.to_string());
                unreadable.push(Unreadable { name, mount_point, reason });
            }
        }
        Ok(unreadable)
    }

    /// Returns a volume, which may also be a directory that was created by hand.
    pub fn get(&self, name: &str) -> Result<Volume, Error> {
        let found = self.find(&mut self.lock_volumes(), name)?;
        found.ok_or_else(|| Error::NotFound { name: name.to_owned() })
    }

    /// Removes a volume with its contents, unless it is acquired. Its metadata need not be readable.
    pub fn remove(&self, name: &str) -> Result<(), Error> {
        let volume = match self.get(name) {
            Err(Error::Unreadable { .. }) => None,
            found => Some(found?),
        };
        let mut volumes = self.lock_volumes();
        let users: Vec<_> =
            volumes.get(name).map(|entry| entry.users.iter().cloned().collect()).unwrap_or_default();
        if !users.is_empty() {
            return Err(Error::InUse { name: name.to_owned(), users });
        }
        match volume {
            Some(volume) => options::unmount_volume(&volume.options, &volume.mount_point)?,
            // An earlier process may have mounted a device, whose files must not be removed.
            None => options::unmount(&self.shared.disk.mount_point(name))?,
        }
        let trash = self.shared.disk.move_to_trash(name)?;
        volumes.remove(name);
        self.shared.local_names.send_if_modified(|VolumeInventory { volumes: names, removed: _ }| {
            let position = names.binary_search_by(|other| other.name.as_str().cmp(name));
            position.map(|position| names.remove(position)).is_ok()
        });
        drop(volumes);
        trash.map_or(Ok(()), |trash| remove_directory(&trash))
    }

    /// Returns the directory with a volume's contents.
    pub fn mount_point(&self, name: &str) -> Result<PathBuf, Error> {
        Ok(self.get(name)?.mount_point)
    }

    /// Registers `user` as a user of a volume, mounts the volume if necessary, and returns its directory.
    ///
    /// Idempotent: a user who acquires a volume twice releases it once.
    pub fn acquire(&self, name: &str, user: &str) -> Result<PathBuf, Error> {
        let (volume, mount_lock) = self.add_user(name, user)?;
        let _guard = lock(&mount_lock);
        let path = &volume.mount_point;
        let mount = || {
            if options::is_mounted(path)? {
                return Ok(());
            }
            fs::create_dir_all(path).map_err(Error::file("create", path))?;
            options::mount_volume(&volume.options, path)
        };
        match mount() {
            Ok(()) => Ok(volume.mount_point),
            Err(error) => {
                self.remove_user(name, user);
                Err(error)
            }
        }
    }

    /// Unregisters `user` as a user of a volume, and unmounts the volume after the last one.
    pub fn release(&self, name: &str, user: &str) -> Result<(), Error> {
        let Some((volume, mount_lock)) = self.remove_user(name, user) else { return Ok(()) };
        let _guard = lock(&mount_lock);
        // Another user may have acquired it in the meantime.
        if self.lock_volumes().get(name).is_some_and(|entry| entry.users.is_empty()) {
            options::unmount_volume(&volume.options, &volume.mount_point)?;
        }
        Ok(())
    }

    /// Unmounts all volumes without users. Called once at start, after running containers have acquired theirs.
    pub fn unmount_unused(&self) -> Result<(), Error> {
        let volumes = self.lock_volumes();
        let unused = volumes.values().filter(|entry| entry.users.is_empty());
        let results =
            unused.map(|entry| options::unmount_volume(&entry.volume.options, &entry.volume.mount_point));
        results.fold(Ok(()), Result::and)
    }

    /// Returns a volume from memory or from disk.
    fn find(&self, volumes: &mut BTreeMap<String, VolumeEntry>, name: &str) -> Result<Option<Volume>, Error> {
        if let Some(entry) = volumes.get(name) {
            return Ok(Some(entry.volume.clone()));
        }
        let found = self.shared.disk.read(name)?;
        if let Some(volume) = &found {
            self.insert(volumes, volume);
        }
        Ok(found)
    }

    fn insert(&self, volumes: &mut BTreeMap<String, VolumeEntry>, volume: &Volume) {
        volumes.insert(volume.name.clone(), VolumeEntry::new(volume.clone()));
        if volume.is_anonymous() || !volume.options.is_empty() {
            return;
        }
        self.shared.local_names.send_if_modified(
            |VolumeInventory { volumes: names, removed: _ }| match names
                .binary_search_by(|other| other.name.cmp(&volume.name))
            {
                Err(position)
                    if names.iter().map(|other| other.name.len()).sum::<usize>() < LOCAL_NAMES_BYTES_MAX =>
                {
                    names.insert(position, NodeVolume::named(&volume.name));
                    true
                }
                _ => false,
            },
        );
    }

    fn add_user(&self, name: &str, user: &str) -> Result<(Volume, Arc<Mutex<()>>), Error> {
        let mut volumes = self.lock_volumes();
        self.find(&mut volumes, name)?;
        let entry = volumes.get_mut(name).ok_or_else(|| Error::NotFound { name: name.to_owned() })?;
        entry.users.insert(user.to_owned());
        Ok((entry.volume.clone(), entry.mount_lock.clone()))
    }

    fn remove_user(&self, name: &str, user: &str) -> Option<(Volume, Arc<Mutex<()>>)> {
        let mut volumes = self.lock_volumes();
        let entry = volumes.get_mut(name)?;
        entry.users.remove(user);
        Some((entry.volume.clone(), entry.mount_lock.clone()))
    }

    /// Returns the lock that serializes mounting, unmounting and populating a volume.
    pub(crate) fn mount_lock(&self, name: &str) -> Arc<Mutex<()>> {
        self.lock_volumes().get(name).map(|entry| entry.mount_lock.clone()).unwrap_or_default()
    }

    fn lock_volumes(&self) -> MutexGuard<'_, BTreeMap<String, VolumeEntry>> {
        lock(&self.shared.volumes)
    }
}

/// Locks a mutex, ignoring poisoning: every change under these locks is a single step, so a panic leaves no partial
/// state.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
