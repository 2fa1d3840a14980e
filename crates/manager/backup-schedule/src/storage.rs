//! The operations on targets, as an interface: a simulation starts no process.

use std::collections::BTreeSet;

use async_trait::async_trait;
use backup_repository::{
    Access, Bucket, Client, Error, Inspection, Location, OnProgress, Repository, SaveOptions, Secret,
    Snapshot, SnapshotListing, Subset, Target,
};
use model::{BackupTarget, S3Location, TargetLocation};

/// The receiver of the content of a file.
pub type Output<'a> = &'a mut (dyn tokio::io::AsyncWrite + Send + Unpin);

/// The methods of [`Client`] that managers use.
#[async_trait]
pub trait Storage: Send + Sync {
    async fn initialize_target(&self, target: &Target, passphrase: &Secret) -> Result<(), Error>;
    async fn owner(&self, target: &Target) -> Result<Option<String>, Error>;
    async fn set_owner(&self, target: &Target, owner: &str) -> Result<(), Error>;
    async fn list_repositories(&self, target: &Target, folder: &str) -> Result<Vec<String>, Error>;
    async fn open(&self, target: &Target, name: &str, passphrase: &Secret) -> Result<Repository, Error>;
    async fn open_or_create(
        &self,
        target: &Target,
        name: &str,
        passphrase: &Secret,
    ) -> Result<Repository, Error>;
    async fn save_bytes(
        &self,
        repository: &Repository,
        file_name: &str,
        content: Vec<u8>,
        options: SaveOptions,
    ) -> Result<Snapshot, Error>;
    async fn save_in_reserve(
        &self,
        repository: &Repository,
        file_name: &str,
        content: Vec<u8>,
        options: SaveOptions,
    ) -> Result<Snapshot, Error>;
    async fn snapshots(&self, repository: &Repository) -> Result<Vec<Snapshot>, Error>;
    async fn read(
        &self,
        repository: &Repository,
        snapshot: &str,
        path: &str,
        output: Output<'_>,
    ) -> Result<(), Error>;
    async fn read_bytes(
        &self,
        repository: &Repository,
        snapshot: &str,
        path: &str,
    ) -> Result<Vec<u8>, Error> {
        let mut content = Vec::new();
        self.read(repository, snapshot, path, &mut content).await.map(|()| content)
    }
    async fn read_each(
        &self,
        repository: &Repository,
        snapshots: &[String],
        path: &str,
    ) -> Result<Vec<Result<Vec<u8>, Error>>, Error>;
    async fn forget(&self, repository: &Repository, snapshots: &[String]) -> Result<(), Error>;
    async fn prune(&self, repository: &Repository, required: &[String]) -> Result<(), Error>;
    async fn reclaim(&self, repository: &Repository, required: &[String]) -> Result<(), Error>;
    async fn check(
        &self,
        repository: &Repository,
        subset: Subset,
        progress: OnProgress<'_>,
    ) -> Result<(), Error>;
    async fn snapshot_listing(&self, repository: &Repository) -> Result<SnapshotListing, Error>;
    async fn inspect(
        &self,
        repository: &Repository,
        snapshots: BTreeSet<String>,
    ) -> Result<Inspection, Error>;
    async fn repair(&self, repository: &Repository) -> Result<(), Error>;
    async fn add_passphrase(&self, repository: &Repository, passphrase: &Secret) -> Result<(), Error>;
    async fn remove_other_passphrases(&self, repository: &Repository, kept: &Secret) -> Result<(), Error>;
}

#[async_trait]
impl Storage for Client {
    async fn initialize_target(&self, target: &Target, passphrase: &Secret) -> Result<(), Error> {
        Client::initialize_target(self, target, passphrase).await
    }

    async fn owner(&self, target: &Target) -> Result<Option<String>, Error> {
        Client::owner(self, target).await
    }

    async fn set_owner(&self, target: &Target, owner: &str) -> Result<(), Error> {
        Client::set_owner(self, target, owner).await
    }

    async fn list_repositories(&self, target: &Target, folder: &str) -> Result<Vec<String>, Error> {
        Client::list_repositories(self, target, folder).await
    }

    async fn open(&self, target: &Target, name: &str, passphrase: &Secret) -> Result<Repository, Error> {
        Client::open(self, target, name, passphrase).await
    }

    async fn open_or_create(
        &self,
        target: &Target,
        name: &str,
        passphrase: &Secret,
    ) -> Result<Repository, Error> {
        Client::open_or_create(self, target, name, passphrase).await
    }

    async fn save_bytes(
        &self,
        repository: &Repository,
        file_name: &str,
        content: Vec<u8>,
        options: SaveOptions,
    ) -> Result<Snapshot, Error> {
        Client::save_bytes(self, repository, file_name, content.into(), options).await
    }

    async fn save_in_reserve(
        &self,
        repository: &Repository,
        file_name: &str,
        content: Vec<u8>,
        options: SaveOptions,
    ) -> Result<Snapshot, Error> {
        Client::save_in_reserve(self, repository, file_name, content.into(), options).await
    }

    async fn snapshots(&self, repository: &Repository) -> Result<Vec<Snapshot>, Error> {
        Client::snapshots(self, repository).await
    }

    async fn read(
        &self,
        repository: &Repository,
        snapshot: &str,
        path: &str,
        output: Output<'_>,
    ) -> Result<(), Error> {
        Client::read(self, repository, snapshot, path, output).await
    }

    async fn read_each(
        &self,
        repository: &Repository,
        snapshots: &[String],
        path: &str,
    ) -> Result<Vec<Result<Vec<u8>, Error>>, Error> {
        Client::read_each(self, repository, snapshots, path).await
    }

    async fn forget(&self, repository: &Repository, snapshots: &[String]) -> Result<(), Error> {
        Client::forget(self, repository, snapshots).await
    }

    async fn prune(&self, repository: &Repository, required: &[String]) -> Result<(), Error> {
        Client::prune(self, repository, required).await
    }

    async fn reclaim(&self, repository: &Repository, required: &[String]) -> Result<(), Error> {
        Client::reclaim(self, repository, required).await
    }

    async fn check(
        &self,
        repository: &Repository,
        subset: Subset,
        progress: OnProgress<'_>,
    ) -> Result<(), Error> {
        Client::check(self, repository, subset, progress).await
    }

    async fn repair(&self, repository: &Repository) -> Result<(), Error> {
        Client::repair(self, repository).await
    }

    async fn add_passphrase(&self, repository: &Repository, passphrase: &Secret) -> Result<(), Error> {
        Client::add_passphrase(self, repository, passphrase).await
    }

    async fn remove_other_passphrases(&self, repository: &Repository, kept: &Secret) -> Result<(), Error> {
        Client::remove_other_passphrases(self, repository, kept).await
    }

    async fn snapshot_listing(&self, repository: &Repository) -> Result<SnapshotListing, Error> {
        Client::snapshot_listing(self, repository).await
    }

    async fn inspect(
        &self,
        repository: &Repository,
        snapshots: BTreeSet<String>,
    ) -> Result<Inspection, Error> {
        Client::inspect(self, repository, snapshots).await
    }
}

/// Returns the address of a target, through which nothing can be written.
pub(crate) fn read_only(target: &BackupTarget) -> Target {
    let location = match target.location.clone() {
        TargetLocation::Directory(path) => Location::Directory(path.into()),
        TargetLocation::S3(location) => {
            let S3Location { bucket, prefix, endpoint, region, credentials, ca_pem } = *location;
            Location::S3(Box::new(Bucket {
                name: bucket,
                prefix,
                endpoint,
                region,
                access_key_id: credentials.access_key_id,
                secret_access_key: Secret(credentials.secret_access_key.0),
                ca_pem,
            }))
        }
    };
    Target { location, access: Access::ReadOnly }
}

/// Returns the address of a target for its owner.
pub(crate) fn writable(target: &BackupTarget) -> Target {
    Target { access: Access::ReadWrite, ..read_only(target) }
}

pub(crate) fn passphrase(target: &BackupTarget) -> Secret {
    Secret(target.passphrase.0.clone())
}
