//! The access of a host to targets. It needs no cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use backup::{Backup, EncryptedBackup, Passphrase};
use backup_repository::{CLUSTER_REPOSITORY, Client, ErrorKind, Repository, Secret};
use file_system::{FileSystem, unblock};
use model::{BackupSubject, BackupTarget};
use serde::Deserialize;
use tokio::sync::{Mutex, RwLock, watch};

use crate::encryption::{Encryption, StandardEncryption};
use crate::storage::{Output, Storage, passphrase, read_only};
use crate::{BackupConfig, BackupFiles, Error, Manifest, SavedVolume, Step, Tombstones, Unreadable};

/// The names of the files in the snapshots of the cluster's repository, which are also their tags.
pub(crate) const MANIFEST_FILE: &str = "manifest.json";
pub(crate) const STATE_FILE: &str = "state.backup";

/// The backups of a host. Clones share their state.
#[derive(Clone)]
pub struct Backups {
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) file_system: Arc<dyn FileSystem>,
    pub(crate) encryption: Arc<dyn Encryption>,
    files: Option<BackupFiles>,
    /// The stored manifests of the last listing, by their snapshots, which are immutable.
    pub(crate) cache: watch::Sender<BTreeMap<String, Manifest>>,
    /// The current steps of the jobs of this manager, by their first subjects.
    pub(crate) steps: watch::Sender<BTreeMap<BackupSubject, Step>>,
    /// The subjects whose last attempts on this manager have found the target full.
    pub(crate) lacking_space: watch::Sender<BTreeSet<BackupSubject>>,
    /// All jobs write to the cluster's repository. They wait here instead of failing on its exclusive lock.
    pub(crate) cluster_lock: Arc<RwLock<()>>,
    /// A change of the passphrase continues without its client, and the next one has to start from its result.
    pub(crate) passphrase_lock: Arc<Mutex<()>>,
}

/// The manifests in a target.
#[derive(Default)]
pub(crate) struct Listing {
    /// The backups, by the snapshots of their manifests.
    pub manifests: BTreeMap<String, Manifest>,
    /// The snapshots whose manifests are damaged.
    pub unreadable: Vec<Unreadable>,
    /// The snapshots of the manifests of which tombstones leave no backup.
    pub obsolete: Vec<String>,
    /// The snapshots of the tombstones that apply to a manifest.
    pub needed_tombstones: BTreeSet<String>,
}

impl Listing {
    /// Returns the backups, oldest first.
    pub fn into_manifests(self) -> Vec<Manifest> {
        let mut manifests: Vec<_> = self.manifests.into_values().collect();
        manifests.sort_by_key(|manifest| manifest.instant);
        crate::run::migrate(&mut manifests);
        manifests
    }

    pub fn apply(&mut self, tombstones: &Tombstones) {
        for (snapshot, stored) in std::mem::take(&mut self.manifests) {
            self.needed_tombstones.extend(tombstones.needed_by(&stored));
            match tombstones.apply(&stored) {
                Some(manifest) => drop(self.manifests.insert(snapshot, manifest)),
                None => self.obsolete.push(snapshot),
            }
        }
    }
}

impl Backups {
    pub fn new(client: Client, files: Option<BackupConfig>) -> Self {
        Self::with_storage(Arc::new(client), files, file_system::real(), Arc::new(StandardEncryption))
    }

    /// Creates a handle that writes to any storage and file system.
    pub fn with_storage(
        storage: Arc<dyn Storage>,
        files: Option<BackupConfig>,
        file_system: Arc<dyn FileSystem>,
        encryption: Arc<dyn Encryption>,
    ) -> Self {
        let files = files.map(|config| BackupFiles::new(config, file_system.clone(), encryption.clone()));
        let (cache, steps, lacking_space, cluster_lock, passphrase_lock) = Default::default();
        Self {
            storage,
            file_system,
            encryption,
            files,
            cache,
            steps,
            lacking_space,
            cluster_lock,
            passphrase_lock,
        }
    }

    /// Returns the backups that the settings of the daemon ask for.
    pub fn files(&self) -> Option<&BackupFiles> {
        self.files.as_ref()
    }

    /// Returns a repository with its key, for reading.
    pub async fn repository(&self, target: &BackupTarget, name: &str) -> Result<Repository, Error> {
        Ok(self.storage.open(&read_only(target), name, &passphrase(target)).await?)
    }

    /// Returns the backups in a target, oldest first, without those whose manifests are damaged.
    pub async fn list(&self, target: &BackupTarget) -> Result<Vec<Manifest>, Error> {
        Ok(self.list_all(target).await?.0)
    }

    /// Like [`Self::list`], with the damaged manifests.
    pub async fn list_all(&self, target: &BackupTarget) -> Result<(Vec<Manifest>, Vec<Unreadable>), Error> {
        let mut listing = self.listing(target).await?;
        let unreadable = std::mem::take(&mut listing.unreadable);
        Ok((listing.into_manifests(), unreadable))
    }

    /// Returns the cluster state of a backup.
    pub async fn read_state(&self, target: &BackupTarget, manifest: &Manifest) -> Result<Backup, Error> {
        let state = manifest.state().ok_or_else(|| Error::NoState(manifest.id.clone()))?;
        let repository = self.repository(target, CLUSTER_REPOSITORY).await?;
        let bytes = self.storage.read_bytes(&repository, &state.snapshot, STATE_FILE).await?;
        let newest = self.decrypt_state(&bytes, &passphrase(target)).await;
        if newest.is_err() {
            for former in self.former_passphrases(&repository).await? {
                if let Ok(backup) = self.decrypt_state(&bytes, &former).await {
                    return Ok(backup);
                }
            }
        }
        newest
    }

    async fn decrypt_state(&self, bytes: &[u8], passphrase: &Secret) -> Result<Backup, Error> {
        let (bytes, passphrase) = (bytes.to_vec(), Passphrase::parse(passphrase.0.as_bytes())?);
        let open = move || EncryptedBackup::parse(bytes).and_then(|encrypted| encrypted.open(&passphrase));
        Ok(unblock(&*self.file_system, open).await?)
    }

    /// Copies a file from the snapshot of a volume.
    pub async fn read_file(
        &self,
        target: &BackupTarget,
        saved: &SavedVolume,
        path: &str,
        output: Output<'_>,
    ) -> Result<(), Error> {
        let repository = self.repository(target, &saved.repository).await?;
        Ok(self.storage.read(&repository, &saved.snapshot, path, output).await?)
    }

    pub(crate) async fn listing(&self, target: &BackupTarget) -> Result<Listing, Error> {
        self.listing_in(target, &self.repository(target, CLUSTER_REPOSITORY).await?).await
    }

    pub(crate) async fn listing_in(
        &self,
        target: &BackupTarget,
        cluster: &Repository,
    ) -> Result<Listing, Error> {
        loop {
            if let Some(mut listing) = self.try_listing(cluster).await? {
                if let Some(writer) = self.followed_writer(target).await? {
                    crate::ownership::mark_foreign(&mut listing.manifests, &writer);
                }
                return Ok(listing);
            }
        }
    }

    /// Returns `None` if a manifest was removed meanwhile, because a newer backup may have replaced it.
    async fn try_listing(&self, repository: &Repository) -> Result<Option<Listing>, Error> {
        let (mut listing, mut unknown) = (Listing::default(), Vec::new());
        let snapshots = self.storage.snapshot_listing(repository).await?;
        let tombstones = Tombstones::new(&snapshots.readable);
        for snapshot in snapshots.readable {
            if let Some(manifest) = self.cache.borrow().get(&snapshot.id) {
                listing.manifests.insert(snapshot.id, manifest.clone());
            } else if snapshot.tags.contains(MANIFEST_FILE) {
                unknown.push(snapshot);
            }
        }
        if !unknown.is_empty() {
            let ids: Vec<String> = unknown.iter().map(|snapshot| snapshot.id.clone()).collect();
            let files = self.storage.read_each(repository, &ids, MANIFEST_FILE).await?;
            for (snapshot, file) in unknown.into_iter().zip(files) {
                match parse(file)? {
                    Some(manifest) => drop(listing.manifests.insert(snapshot.id, manifest)),
                    None => listing
                        .unreadable
                        .push(Unreadable { snapshot: snapshot.id, time: Some(snapshot.time.into()) }),
                }
            }
        }
        if !listing.unreadable.is_empty() {
            let present = self.snapshot_ids(repository).await?;
            if listing.unreadable.iter().any(|it| !present.contains(&it.snapshot)) {
                return Ok(None);
            }
        }
        listing
            .unreadable
            .extend(snapshots.unreadable.into_iter().map(|snapshot| Unreadable { snapshot, time: None }));
        self.cache.send_replace(listing.manifests.clone());
        listing.apply(&tombstones);
        Ok(Some(listing))
    }
}

/// Returns the manifest in a file, or `None` if the file is damaged.
fn parse(file: Result<Vec<u8>, backup_repository::Error>) -> Result<Option<Manifest>, Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Header {
        version: u32,
    }

    let bytes = match file {
        Err(error) if matches!(error.kind, ErrorKind::Damaged | ErrorKind::NotFound) => return Ok(None),
        file => file?,
    };
    match serde_json::from_slice(&bytes) {
        Ok(Header { version }) if version > Manifest::VERSION => Err(Error::NewerManifest(version)),
        _ => Ok(serde_json::from_slice(&bytes).ok()),
    }
}
