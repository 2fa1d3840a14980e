//! A client, a temporary directory, and restic as the independent reader.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use backup_repository::{
    Access, Bucket, Client, Error, ErrorKind, Location, Repository, SaveOptions, Secret, Snapshot, Target,
};
use harness::S3Server;

pub struct Fixture {
    pub client: Client,
    runtime: tokio::runtime::Runtime,
    directory: tempfile::TempDir,
}

pub fn passphrase() -> Secret {
    Secret("correct horse".to_owned())
}

pub fn s3_target(endpoint: &str, secret_access_key: &str) -> Target {
    let bucket = Bucket {
        name: "target".to_owned(),
        prefix: "prod".to_owned(),
        endpoint: Some(endpoint.to_owned()),
        region: None,
        access_key_id: S3Server::ACCESS_KEY_ID.to_owned(),
        secret_access_key: Secret(secret_access_key.to_owned()),
        ca_pem: None,
    };
    Target { location: Location::S3(Box::new(bucket)), access: Access::ReadWrite }
}

impl Fixture {
    pub fn create() -> Self {
        let fixture = Self {
            client: Client::new("/proc/self/exe".into(), http_client::Proxies::default()),
            runtime: tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime"),
            directory: tempfile::tempdir().expect("a temporary directory"),
        };
        fixture.shell("mkdir source target");
        fixture
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    #[track_caller]
    pub fn ok<T>(&self, operation: impl Future<Output = Result<T, Error>>) -> T {
        self.runtime.block_on(operation).expect("the operation succeeds")
    }

    #[track_caller]
    pub fn fails<T>(&self, expected: ErrorKind, operation: impl Future<Output = Result<T, Error>>) {
        let Err(error) = self.runtime.block_on(operation) else { panic!("the operation has succeeded") };
        assert_eq!(error.kind, expected, "{error}");
    }

    pub fn command(&self, script: &str) -> Command {
        let mut command = Command::new("sh");
        command
            .args(["-ec", script])
            .current_dir(self.directory.path())
            .env("RESTIC_REPOSITORY", self.path("target/cluster"))
            .env("RESTIC_CACHE_DIR", self.path("cache"))
            .env("RESTIC_PASSWORD", passphrase().0)
            // Without keys, restic asks the metadata service of a cloud.
            .env("AWS_ACCESS_KEY_ID", S3Server::ACCESS_KEY_ID)
            .env("AWS_SECRET_ACCESS_KEY", S3Server::SECRET_ACCESS_KEY);
        command
    }

    #[track_caller]
    pub fn shell(&self, script: &str) -> String {
        let output = self.command(script).output().expect("sh starts");
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    pub fn directory_target(&self) -> Target {
        Target { location: Location::Directory(self.path("target")), access: Access::ReadWrite }
    }

    pub fn initialize(&self, target: &Target) -> Repository {
        self.ok(self.client.initialize_target(target, &passphrase()));
        self.ok(self.client.open(target, "cluster", &passphrase()))
    }

    /// Saves the source, with the snapshot that it has saved before as the parent.
    pub async fn save(&self, repository: &Repository) -> Result<Snapshot, Error> {
        let last_id = self.path("last-snapshot");
        let options =
            SaveOptions { parent: std::fs::read_to_string(&last_id).ok(), ..SaveOptions::default() };
        let saved = self.client.save_directory(repository, &self.path("source"), options, &|_| {}).await?;
        std::fs::write(last_id, &saved.id).expect("the directory of the test is writable");
        Ok(saved)
    }

    pub async fn restore(
        &self,
        repository: &Repository,
        snapshot: &Snapshot,
        name: &str,
    ) -> Result<(), Error> {
        self.client.restore_directory(repository, &snapshot.id, &self.path(name), &|_| {}).await
    }

    /// Returns the metadata and checksums of a directory.
    pub fn listing(&self, name: &str) -> String {
        self.shell(&format!("cd {name}; find . -printf '%p %y %m %U:%G %n %T@ %l\\n' -type f -exec cksum {{}} ';' | LC_ALL=C sort"))
    }

    pub async fn wait_for_locks(&self, count: usize) -> Result<(), Error> {
        let deadline = Instant::now() + Duration::from_secs(60);
        while self.shell("find target -path '*/locks/*' ! -name '*tmp*' || true").lines().count() != count {
            if Instant::now() > deadline {
                return Err(Error::new(ErrorKind::Other, format!("expected {count} locks")));
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }
}
