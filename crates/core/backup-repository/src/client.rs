//! The asynchronous interface.

mod process;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use http_client::Proxies;
use serde::de::DeserializeOwned;
use tokio::io::AsyncWrite;
use tokio::sync::Mutex;

use crate::protocol::{IfAbsent, MasterKey, Operation, Request, TargetOperation};
use crate::{
    CLUSTER_REPOSITORY, Error, ErrorKind, Inspection, Location, Progress, Repository, SaveOptions, Secret,
    Snapshot, SnapshotListing, Subset, Target, storage,
};
use process::Streams;

/// Receives the progress of an operation, about once per second.
pub type OnProgress<'a> = &'a (dyn Fn(Progress) + Send + Sync);

/// Runs operations in child processes. Dropping a future ends its process. Clones share their caches.
#[derive(Debug, Clone)]
pub struct Client {
    program: PathBuf,
    proxies: Proxies,
    caches: Arc<Caches>,
}

/// Entries are validated against the target at each use.
#[derive(Debug, Default)]
struct Caches {
    /// The master keys of each location. Its lock serializes the creation of repositories, and scrypt, which takes 128 MiB.
    keys: Mutex<BTreeMap<String, Arc<Mutex<Keys>>>>,
    /// By the name of the repository.
    snapshots: Mutex<BTreeMap<String, Vec<Snapshot>>>,
}

/// Master keys by the name of the repository and the passphrase.
type Keys = BTreeMap<(String, Secret), MasterKey>;

impl Client {
    /// Creates a client that executes `program` with the argument [`crate::SUBCOMMAND`].
    pub fn new(program: PathBuf, proxies: Proxies) -> Self {
        Self { program, proxies, caches: Arc::default() }
    }

    /// Creates the marker, the reserve and [`CLUSTER_REPOSITORY`] if they are absent, and checks the passphrase and the permissions.
    pub async fn initialize_target(&self, target: &Target, passphrase: &Secret) -> Result<(), Error> {
        self.run::<()>(target, TargetOperation::Initialize, Streams::default()).await?;
        self.open_or_create(target, CLUSTER_REPOSITORY, passphrase).await.map(drop)
    }

    /// Reads the marker, without which nothing is saved.
    pub async fn check_target(&self, target: &Target) -> Result<(), Error> {
        self.owner(target).await.map(drop)
    }

    /// Returns the owner that the marker names.
    pub async fn owner(&self, target: &Target) -> Result<Option<String>, Error> {
        self.run(target, TargetOperation::Owner, Streams::default()).await
    }

    pub async fn set_owner(&self, target: &Target, owner: &str) -> Result<(), Error> {
        self.run(target, TargetOperation::SetOwner(owner.to_owned()), Streams::default()).await
    }

    /// Returns the full names of the repositories in a folder.
    pub async fn list_repositories(&self, target: &Target, folder: &str) -> Result<Vec<String>, Error> {
        let folder = folder.trim_matches('/').to_owned();
        self.run(target, TargetOperation::ListRepositories { folder }, Streams::default()).await
    }

    pub async fn open(&self, target: &Target, name: &str, passphrase: &Secret) -> Result<Repository, Error> {
        self.open_with(target, name, passphrase, IfAbsent::Fail).await
    }

    pub async fn open_or_create(
        &self,
        target: &Target,
        name: &str,
        passphrase: &Secret,
    ) -> Result<Repository, Error> {
        self.open_with(target, name, passphrase, IfAbsent::Create).await
    }

    async fn open_with(
        &self,
        target: &Target,
        name: &str,
        passphrase: &Secret,
        if_absent: IfAbsent,
    ) -> Result<Repository, Error> {
        let keys = self.caches.keys.lock().await.entry(target.location.to_string()).or_default().clone();
        let mut keys = keys.lock().await;
        let entry = (name.to_owned(), passphrase.clone());
        let cached_key = keys.get(&entry).cloned();
        let operation = TargetOperation::Open {
            name: name.to_owned(),
            passphrase: passphrase.clone(),
            cached_key,
            if_absent,
        };
        let master: MasterKey = self.run(target, operation, Streams::default()).await?;
        keys.insert(entry, master.clone());
        Ok(Repository { target: target.clone(), name: name.to_owned(), key: master.key })
    }

    /// Lets a further passphrase open a repository, unless it does so already.
    pub async fn add_passphrase(&self, repository: &Repository, passphrase: &Secret) -> Result<(), Error> {
        self.run_in(repository, Operation::AddPassphrase(passphrase.clone()), Streams::default()).await
    }

    /// Removes all key files but one that this passphrase opens.
    pub async fn remove_other_passphrases(
        &self,
        repository: &Repository,
        kept: &Secret,
    ) -> Result<(), Error> {
        self.run_in(repository, Operation::RemoveOtherPassphrases(kept.clone()), Streams::default()).await
    }

    /// Saves a directory as `/data`, without its sockets. A file that cannot be read is an error.
    ///
    /// A file is not read if its inode, size, mtime and ctime equal those in the newest snapshot.
    pub async fn save_directory(
        &self,
        repository: &Repository,
        directory: &Path,
        options: SaveOptions,
        on_progress: OnProgress<'_>,
    ) -> Result<Snapshot, Error> {
        let operation = Operation::SaveDirectory { directory: directory.to_owned(), options };
        self.run_in(repository, operation, Streams::with_progress(on_progress)).await
    }

    /// Saves one file. There is a snapshot only if the stream ends without an error.
    pub async fn save_stream(
        &self,
        repository: &Repository,
        file_name: &str,
        content: impl Stream<Item = io::Result<Bytes>> + Send,
        options: SaveOptions,
        on_progress: OnProgress<'_>,
    ) -> Result<Snapshot, Error> {
        let operation = Operation::SaveStream { file_name: file_name.to_owned(), options };
        let streams = Streams { input: Some(content.boxed()), output: None, on_progress: Some(on_progress) };
        self.run_in(repository, operation, streams).await
    }

    pub async fn save_bytes(
        &self,
        repository: &Repository,
        file_name: &str,
        content: Bytes,
        options: SaveOptions,
    ) -> Result<Snapshot, Error> {
        self.save_stream(repository, file_name, stream::iter([Ok(content)]), options, &|_| {}).await
    }

    /// Like [`Self::save_bytes`], for a small file that precedes [`Self::reclaim`]. If there is no room for it, it
    /// releases the reserve of the target.
    pub async fn save_in_reserve(
        &self,
        repository: &Repository,
        file_name: &str,
        content: Bytes,
        options: SaveOptions,
    ) -> Result<Snapshot, Error> {
        let operation =
            || Operation::SaveInReserve { file_name: file_name.to_owned(), options: options.clone() };
        match self.run_in::<Snapshot>(repository, operation(), Streams::with_input(content.clone())).await {
            Err(error) if error.kind == ErrorKind::Full => {}
            result => return result,
        }
        self.run::<()>(&repository.target, TargetOperation::ReleaseReserve, Streams::default()).await?;
        self.run_in(repository, operation(), Streams::with_input(content)).await
    }

    /// Lists the snapshots, oldest first, and reads only the new ones. Damaged ones are omitted; [`Self::check`] reports them.
    pub async fn snapshots(&self, repository: &Repository) -> Result<Vec<Snapshot>, Error> {
        Ok(self.snapshot_listing(repository).await?.readable)
    }

    /// Like [`Self::snapshots`], with the damaged ones.
    pub async fn snapshot_listing(&self, repository: &Repository) -> Result<SnapshotListing, Error> {
        let cached = self.caches.snapshots.lock().await.get(&repository.name).cloned().unwrap_or_default();
        let snapshots: SnapshotListing =
            self.run_in(repository, Operation::Snapshots { cached }, Streams::default()).await?;
        self.caches.snapshots.lock().await.insert(repository.name.clone(), snapshots.readable.clone());
        Ok(snapshots)
    }

    /// Copies a file of a snapshot. After an error, the output may have a part of it.
    pub async fn read(
        &self,
        repository: &Repository,
        snapshot: &str,
        path: &str,
        output: &mut (dyn AsyncWrite + Send + Unpin),
    ) -> Result<(), Error> {
        let operation = Operation::Read { snapshot: snapshot.to_owned(), path: path.to_owned() };
        self.run_in(repository, operation, Streams { input: None, output: Some(output), on_progress: None })
            .await
    }

    pub async fn read_bytes(
        &self,
        repository: &Repository,
        snapshot: &str,
        path: &str,
    ) -> Result<Vec<u8>, Error> {
        let mut content: Vec<u8> = Vec::new();
        self.read(repository, snapshot, path, &mut content).await?;
        Ok(content)
    }

    /// Reads a small file of each snapshot, in one process.
    pub async fn read_each(
        &self,
        repository: &Repository,
        snapshots: &[String],
        path: &str,
    ) -> Result<Vec<Result<Vec<u8>, Error>>, Error> {
        if snapshots.is_empty() {
            return Ok(Vec::new());
        }
        let operation = Operation::ReadEach { snapshots: snapshots.to_vec(), path: path.to_owned() };
        let files: Vec<Result<String, Error>> =
            self.run_in(repository, operation, Streams::default()).await?;
        Ok(files.into_iter().map(|file| hex::decode(file?).map_err(Error::other)).collect())
    }

    /// Restores a directory to an absent or empty one, and syncs it. After an error, it may have a part of the files.
    pub async fn restore_directory(
        &self,
        repository: &Repository,
        snapshot: &str,
        destination: &Path,
        on_progress: OnProgress<'_>,
    ) -> Result<(), Error> {
        let operation =
            Operation::Restore { snapshot: snapshot.to_owned(), destination: destination.to_owned() };
        self.run_in(repository, operation, Streams::with_progress(on_progress)).await
    }

    /// Removes those of the snapshots that exist.
    pub async fn forget(&self, repository: &Repository, snapshots: &[String]) -> Result<(), Error> {
        self.run_in(repository, Operation::Forget { snapshots: snapshots.to_vec() }, Streams::default()).await
    }

    /// Marks unused packs, and deletes those marked 23 hours ago, provided that the target lists the `required` snapshots.
    pub async fn prune(&self, repository: &Repository, required: &[String]) -> Result<(), Error> {
        self.run_in(repository, Operation::Prune { required: required.to_vec() }, Streams::default()).await
    }

    /// Like [`Self::prune`], for a full target: deletes unused data at once. If there is no room for that, it releases
    /// the reserve of the target, which the next save has to write again.
    pub async fn reclaim(&self, repository: &Repository, required: &[String]) -> Result<(), Error> {
        let operation = || Operation::Reclaim { required: required.to_vec() };
        match self.run_in::<()>(repository, operation(), Streams::default()).await {
            Err(error) if error.kind == ErrorKind::Full => {}
            result => return result,
        }
        self.run::<()>(&repository.target, TargetOperation::ReleaseReserve, Streams::default()).await?;
        self.run_in(repository, operation(), Streams::default()).await
    }

    /// Checks the keys, snapshots, index and trees, and the content of some packs. After a repair, it leaves incomplete
    /// snapshots to [`Self::inspect`].
    pub async fn check(
        &self,
        repository: &Repository,
        subset: Subset,
        on_progress: OnProgress<'_>,
    ) -> Result<(), Error> {
        self.run_in(repository, Operation::Check(subset), Streams::with_progress(on_progress)).await
    }

    /// Compares the index with the listing of packs. If they differ, or after a repair, reads the trees of some snapshots.
    pub async fn inspect(
        &self,
        repository: &Repository,
        snapshots: BTreeSet<String>,
    ) -> Result<Inspection, Error> {
        self.run_in(repository, Operation::Inspect { snapshots }, Streams::default()).await
    }

    /// Reads the whole repository and moves damaged files to its folder `damaged`, so that new snapshots do not refer to
    /// them. Restores still use their intact parts.
    pub async fn repair(&self, repository: &Repository) -> Result<(), Error> {
        self.run_in(repository, Operation::Repair, Streams::default()).await
    }

    async fn run_in<T: DeserializeOwned>(
        &self,
        repository: &Repository,
        operation: Operation,
        streams: Streams<'_>,
    ) -> Result<T, Error> {
        let Repository { target, name, key } = repository;
        self.run(
            target,
            TargetOperation::InRepository { name: name.clone(), key: key.clone(), operation },
            streams,
        )
        .await
    }

    async fn run<T: DeserializeOwned>(
        &self,
        target: &Target,
        operation: TargetOperation,
        streams: Streams<'_>,
    ) -> Result<T, Error> {
        let proxy = match &target.location {
            Location::Directory(_) => None,
            Location::S3(bucket) => self.proxies.select(storage::s3::address(bucket)?.base_url()),
        };
        let proxy = proxy.map(|proxy| Secret(proxy.with_credentials().into()));
        let request = Request { target: target.clone(), proxy, operation };
        let value = Box::pin(process::run(&self.program, request, streams)).await?;
        serde_json::from_value(value).map_err(Error::other)
    }
}
