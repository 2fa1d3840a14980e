//! A target in memory, which checks after each change that all its backups are complete.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::Json;
use backup_repository::{
    Access, Error, ErrorKind, Inspection, OnProgress, Repository, SaveOptions, Secret, Snapshot,
    SnapshotListing, Subset, Target,
};
use backup_schedule::{Manifest, Output, Storage, Tombstones};
use engine_json::Time;
use node_client::backup::{Operation, Record, SaveGroup, SavedCopy, SavedGroup, VolumeSnapshot};
use tokio::io::AsyncWriteExt;
use tonic::async_trait;

use super::full::VOLUME;

/// A snapshot with its repository and its content.
type Entry = (String, Snapshot, Vec<u8>);

thread_local! {
    static TARGET: RefCell<State> = RefCell::default();
}

pub fn with<T>(function: impl FnOnce(&mut State) -> T) -> T {
    TARGET.with_borrow_mut(function)
}

#[derive(Default)]
pub struct State {
    pub owner: Option<String>,
    /// Set while operations may fail, also after their effect.
    pub is_failing: bool,
    /// Set while nodes write to another directory than managers.
    pub is_misplaced: bool,
    /// Set while the cluster must change nothing.
    pub is_protected: bool,
    /// Set while only the reserve has room.
    pub is_full: bool,
    /// Set until a manifest of [`VOLUME`] is in transit. It arrives with [`Self::deliver_manifests`].
    pub is_delaying: bool,
    in_transit: Vec<Entry>,
    /// By their snapshots.
    pub manifests: BTreeMap<String, Manifest>,
    snapshots: BTreeMap<String, Entry>,
}

impl State {
    /// Completes the writes of former leaders, whose snapshots must have been freed.
    pub fn deliver_manifests(&mut self) {
        for entry in std::mem::take(&mut self.in_transit) {
            let id = entry.1.id.clone();
            self.insert(entry);
            let saved = self.manifests[&id].volume(VOLUME).expect("it was delayed for it");
            assert!(!self.snapshots.contains_key(&saved.snapshot), "a full target keeps {saved:?}");
        }
        self.check();
    }

    pub fn clear(&mut self) {
        self.manifests.clear();
        self.snapshots.clear();
    }

    fn insert(&mut self, entry: Entry) {
        if let Ok(manifest) = serde_json::from_slice(&entry.2) {
            self.manifests.insert(entry.1.id.clone(), manifest);
        }
        self.snapshots.insert(entry.1.id.clone(), entry);
    }

    fn content(&self, snapshot: &str) -> Result<Vec<u8>, Error> {
        let content = self.snapshots.get(snapshot).map(|(_, _, content)| content.clone());
        content.ok_or_else(|| Error::new(ErrorKind::NotFound, snapshot))
    }

    fn tombstones(&self) -> Tombstones {
        Tombstones::new(self.snapshots.values().map(|(_, snapshot, _)| snapshot))
    }

    fn forget(&mut self, snapshot: &str) {
        let listed = self.manifests.remove(snapshot).and_then(|stored| self.tombstones().apply(&stored));
        if let Some(manifest) = listed {
            let age = Time::now().since(manifest.instant);
            assert!(age >= Duration::from_secs(48 * 3600), "{manifest:?} expires after {age:?}");
        }
        self.snapshots.remove(snapshot);
    }

    fn check(&self) {
        let tombstones = self.tombstones();
        for manifest in self.manifests.values().filter_map(|stored| tombstones.apply(stored)) {
            self.check_if_stored(&manifest);
        }
    }

    /// Checks that a listed backup is complete, unless it has expired since the listing.
    pub fn check_if_stored(&self, manifest: &Manifest) {
        if self.manifests.values().any(|stored| stored.id == manifest.id) {
            let contents: Result<BTreeSet<_>, _> =
                manifest.snapshots().into_iter().map(|(_, id)| self.content(id)).collect();
            let contents = contents.unwrap_or_else(|error| panic!("{manifest:?} lacks snapshot {error}"));
            assert_eq!(contents.len(), 1, "{manifest:?} is not of one instant");
        }
    }
}

/// Takes the time of a message, which may be lost.
async fn transmit() -> Result<(), Error> {
    tokio::time::sleep(Duration::from_millis(rand::random_range(1..20))).await;
    if with(|state| state.is_failing) && rand::random_ratio(1, 30) {
        return Err(Error::new(ErrorKind::Unreachable, "connection reset"));
    }
    Ok(())
}

async fn write(target: &Target, change: impl FnOnce(&mut State)) -> Result<(), Error> {
    transmit().await?;
    with(|state| {
        assert!(target.access == Access::ReadWrite && !state.is_protected, "a read-only target is changed");
        change(state);
        state.check();
    });
    transmit().await
}

async fn save(
    repository: &Repository,
    content: Vec<u8>,
    tags: BTreeSet<String>,
    time: SystemTime,
) -> Result<Snapshot, Error> {
    let snapshot =
        Snapshot { id: rand::random::<u64>().to_string(), time, tags, size_bytes: 0, added_bytes: 0 };
    let has_volume = serde_json::from_slice::<Manifest>(&content).is_ok_and(|it| it.volume(VOLUME).is_some());
    let entry = (repository.name.clone(), snapshot.clone(), content);
    if has_volume && with(|state| std::mem::take(&mut state.is_delaying)) {
        with(|state| state.in_transit.push(entry));
        return std::future::pending().await;
    }
    write(&repository.target, |state| state.insert(entry)).await?;
    Ok(snapshot)
}

pub struct Client;

#[async_trait]
impl Storage for Client {
    async fn initialize_target(&self, target: &Target, _: &Secret) -> Result<(), Error> {
        write(target, |_| {}).await
    }

    async fn owner(&self, _: &Target) -> Result<Option<String>, Error> {
        transmit().await?;
        Ok(with(|state| state.owner.clone()))
    }

    async fn set_owner(&self, target: &Target, owner: &str) -> Result<(), Error> {
        write(target, |state| state.owner = Some(owner.to_owned())).await
    }

    async fn list_repositories(&self, _: &Target, folder: &str) -> Result<Vec<String>, Error> {
        let names: BTreeSet<String> =
            with(|state| state.snapshots.values().map(|(name, ..)| name.clone()).collect());
        Ok(names.into_iter().filter(|name| name.starts_with(folder)).collect())
    }

    async fn open(&self, target: &Target, name: &str, key: &Secret) -> Result<Repository, Error> {
        Ok(Repository { target: target.clone(), name: name.to_owned(), key: key.clone() })
    }

    async fn open_or_create(&self, target: &Target, name: &str, key: &Secret) -> Result<Repository, Error> {
        self.open(target, name, key).await
    }

    async fn save_bytes(
        &self,
        repository: &Repository,
        _: &str,
        content: Vec<u8>,
        options: SaveOptions,
    ) -> Result<Snapshot, Error> {
        if with(|state| state.is_full) {
            transmit().await?;
            return Err(Error::new(ErrorKind::Full, "no space left"));
        }
        // Only a full target frees a recent snapshot, and only a manifest protects an old one.
        let recent = SystemTime::from(Time::now()) - Duration::from_secs(3600);
        let time = if with(|state| state.is_delaying) { recent } else { UNIX_EPOCH };
        save(repository, content, options.tags, time).await
    }

    async fn save_in_reserve(
        &self,
        repository: &Repository,
        _: &str,
        content: Vec<u8>,
        options: SaveOptions,
    ) -> Result<Snapshot, Error> {
        save(repository, content, options.tags, Time::now().into()).await
    }

    async fn snapshots(&self, repository: &Repository) -> Result<Vec<Snapshot>, Error> {
        transmit().await?;
        Ok(with(|state| {
            let own = state.snapshots.values().filter(|(name, ..)| *name == repository.name);
            own.map(|(_, snapshot, _)| snapshot.clone()).collect()
        }))
    }

    async fn read(&self, _: &Repository, snapshot: &str, _: &str, output: Output<'_>) -> Result<(), Error> {
        transmit().await?;
        let content = with(|state| state.content(snapshot))?;
        output.write_all(&content).await.map_err(|error| Error::new(ErrorKind::Other, error.to_string()))
    }

    async fn read_each(
        &self,
        _: &Repository,
        snapshots: &[String],
        _: &str,
    ) -> Result<Vec<Result<Vec<u8>, Error>>, Error> {
        transmit().await?;
        Ok(with(|state| snapshots.iter().map(|id| state.content(id)).collect()))
    }

    async fn forget(&self, repository: &Repository, snapshots: &[String]) -> Result<(), Error> {
        for id in snapshots {
            write(&repository.target, |state| state.forget(id)).await?;
        }
        Ok(())
    }

    async fn prune(&self, repository: &Repository, _: &[String]) -> Result<(), Error> {
        write(&repository.target, |_| {}).await
    }

    async fn reclaim(&self, repository: &Repository, required: &[String]) -> Result<(), Error> {
        self.prune(repository, required).await
    }

    async fn check(&self, _: &Repository, _: Subset, _: OnProgress<'_>) -> Result<(), Error> {
        transmit().await
    }

    async fn snapshot_listing(&self, repository: &Repository) -> Result<SnapshotListing, Error> {
        Ok(SnapshotListing { readable: self.snapshots(repository).await?, unreadable: Vec::new() })
    }

    async fn inspect(&self, _: &Repository, _: BTreeSet<String>) -> Result<Inspection, Error> {
        Ok(Inspection::default())
    }

    async fn add_passphrase(&self, repository: &Repository, _: &Secret) -> Result<(), Error> {
        write(&repository.target, |_| {}).await
    }

    async fn remove_other_passphrases(&self, repository: &Repository, _: &Secret) -> Result<(), Error> {
        write(&repository.target, |_| {}).await
    }

    async fn repair(&self, repository: &Repository) -> Result<(), Error> {
        write(&repository.target, |_| {}).await
    }
}

/// Answers the call of a manager to a node.
pub async fn serve_operation(Json(operation): Json<Operation>) -> String {
    let Operation::SaveGroup(group) = operation else {
        assert!(matches!(operation, Operation::ListBlobs(_)), "{operation:?}");
        return "{\"Done\":[]}\n".to_owned();
    };
    let record = match save_group(group).await {
        Ok(saved) => Record::Done(saved),
        Err(error) if error.kind == ErrorKind::Full => Record::Failed { status: 507, message: error.message },
        Err(error) => Record::Failed { status: 500, message: error.message },
    };
    serde_json::to_string(&record).expect("all keys are text") + "\n"
}

/// Saves the instant as the content of each volume.
async fn save_group(group: SaveGroup) -> Result<SavedGroup, Error> {
    let is_unchanged = group.volumes.iter().all(|it| it.previous.is_some())
        && !with(|state| state.is_delaying)
        && rand::random_ratio(1, 3);
    let (instant, mut volumes) = (Time::now(), Vec::new());
    for volume in group.volumes {
        let id = match volume.previous {
            _ if with(|state| state.is_misplaced) => "elsewhere".to_owned(),
            Some(previous) if is_unchanged => previous.id,
            _ => {
                let content = instant.to_string().into_bytes();
                Client.save_bytes(&volume.repository, "data", content, SaveOptions::default()).await?.id
            }
        };
        let snapshot = VolumeSnapshot { id, size_bytes: 0, fingerprint: None };
        volumes.push(SavedCopy { name: volume.name, labels: BTreeMap::new(), snapshot, added_bytes: 0 });
    }
    Ok(SavedGroup { instant, pause: Duration::ZERO, volumes })
}
