//! Decides whether a mounted directory is shared or exclusive.
//!
//! The decision is the same for named, anonymous and project volumes, and for host directories. Nodes make it with the
//! files, and report it. Managers make it without the files, so that they know a usual database before its first start.

use std::path::Path;

use crate::program::image_name;
use crate::{ContainerSpec, Labels, Mount, MountKind, TaskVolume};

/// The file with which a user declares a directory exclusive.
pub const EXCLUSIVE_MARKER: &str = ".drover-exclusive";

/// Files at the top of a directory that only one server may use.
///
/// SQLite is left out, since its locks let the processes of one host share a file. So is `dump.rdb`, which Redis also
/// writes when it is only a cache.
pub const DATABASE_FILES: &[&str] = &[
    EXCLUSIVE_MARKER,
    "PG_VERSION",
    "ibdata1",
    "aria_log_control",
    "WiredTiger",
    "appendonlydir",
    "appendonly.aof",
    "mnesia",
    "node.lock",
    "meta.properties",
    "member/wal",
    "chunks_head",
    "influxd.bolt",
    "COCKROACHDB_VERSION",
    "databases/store_lock",
    ".minio.sys",
];

/// The targets at which the usual images keep a database, some in a subdirectory. They also apply to derived images,
/// whose names say nothing.
const DATABASE_TARGETS: &[&str] = &[
    "/var/lib/postgresql",
    "/var/lib/postgresql/data",
    "/var/lib/pgsql/data",
    "/var/lib/mysql",
    "/var/lib/mysql/data",
    "/var/lib/rabbitmq/mnesia",
    "/var/lib/cassandra",
    "/var/lib/clickhouse",
    "/var/lib/influxdb",
    "/var/lib/kafka/data",
    "/var/opt/mssql",
    "/opt/couchdb/data",
    "/usr/share/elasticsearch/data",
    "/usr/share/opensearch/data",
    "/bitnami/postgresql",
    "/bitnami/mariadb",
    "/bitnami/mysql",
    "/bitnami/mongodb",
];

/// Images with a database at a target that other programs use too.
const DATABASE_IMAGES: &[(&str, &str)] = &[
    ("mariadb", "/config"),
    ("mongo", "/data/db"),
    ("rabbitmq", "/var/lib/rabbitmq"),
    ("redis", "/data"),
    ("valkey", "/data"),
    ("minio", "/data"),
    ("neo4j", "/data"),
    ("prometheus", "/prometheus"),
];

/// The number of servers that may write to a directory. A *server* is a task that is not part of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VolumeAccess {
    /// Any number, as for uploads, static files and sockets.
    Shared,
    /// One at a time, as for a database.
    Exclusive,
}

impl VolumeAccess {
    /// Returns the access that the labels of a volume declare.
    pub fn declared_in(labels: &Labels) -> Option<Self> {
        match label::VOLUME_ACCESS.text_in(labels)?.to_ascii_lowercase().as_str() {
            "shared" => Some(Self::Shared),
            "exclusive" => Some(Self::Exclusive),
            _ => None,
        }
    }
}

/// What a directory is known to contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DirectoryContent {
    /// Nothing, or the files have not been seen.
    Empty,
    /// One of [`DATABASE_FILES`].
    Database,
    OtherFiles,
}

/// A directory as one container mounts it.
#[derive(Debug, Clone, Copy)]
pub struct MountedDirectory<'a> {
    pub declared: Option<VolumeAccess>,
    pub content: DirectoryContent,
    pub is_anonymous: bool,
    pub target: &'a str,
    pub image: &'a str,
    pub env: &'a [String],
}

impl MountedDirectory<'_> {
    /// Returns the access by the user's declaration, by the files, or by the image and the target.
    pub fn access(&self) -> VolumeAccess {
        if let Some(declared) = self.declared {
            return declared;
        }
        let is_database = match self.content {
            DirectoryContent::Database => true,
            // Caches and the clients of a database have its image too, and leave its `VOLUME` anonymous.
            DirectoryContent::Empty if self.is_anonymous => false,
            DirectoryContent::OtherFiles if self.is_anonymous => self.has_database_target(),
            DirectoryContent::Empty | DirectoryContent::OtherFiles => {
                self.has_database_target() || self.has_database_image()
            }
        };
        if is_database { VolumeAccess::Exclusive } else { VolumeAccess::Shared }
    }

    fn has_database_target(&self) -> bool {
        DATABASE_TARGETS.contains(&self.target.trim_end_matches('/'))
    }

    fn has_database_image(&self) -> bool {
        let name = image_name(self.image);
        if name == "postgres" {
            let data_dir = self.env.iter().find_map(|variable| variable.strip_prefix("PGDATA="));
            return data_dir.is_some_and(|path| Path::new(path).starts_with(self.target));
        }
        DATABASE_IMAGES.contains(&(name, self.target.trim_end_matches('/')))
    }
}

impl ContainerSpec {
    /// Returns the access of a mount as far as the spec shows it, without the files.
    pub fn access_of(&self, mount: &Mount) -> VolumeAccess {
        let declared = match &mount.kind {
            MountKind::Volume(options) => VolumeAccess::declared_in(&options.labels),
            MountKind::Bind(_) => None,
            MountKind::Tmpfs(_) | MountKind::Image { .. } => return VolumeAccess::Shared,
        };
        let directory = MountedDirectory {
            declared,
            content: DirectoryContent::Empty,
            is_anonymous: mount.source.is_empty(),
            target: &mount.target,
            image: &self.image,
            env: &self.env,
        };
        directory.access()
    }
}

impl Mount {
    /// Returns `true` if two mounts show the same directory on a node, also under different names of volumes.
    pub fn is_same_directory(&self, other: &Self) -> bool {
        let subpath =
            |mount: &Self| mount.named_volume().map(|volume| volume.subpath.clone()).unwrap_or_default();
        (self.source == other.source || self.server_and_path() == other.server_and_path())
            && subpath(self) == subpath(other)
    }

    /// Returns the name of the binding that a host path gets if it has a database.
    pub fn host_path(&self) -> Option<&str> {
        let is_bind = matches!(self.kind, MountKind::Bind(_));
        (is_bind && !self.source.contains("{{")).then(|| self.source.trim_end_matches('/'))
    }

    /// Returns an option of the driver of a named volume.
    pub fn driver_option(&self, name: &str) -> Option<&str> {
        let (_, options) = self.named_volume()?.driver.as_ref()?;
        options.get(name).map(String::as_str)
    }

    fn server_and_path(&self) -> (Option<&str>, &Path) {
        let server = self
            .driver_option("o")
            .and_then(|flags| flags.split(',').find_map(|flag| flag.strip_prefix("addr=")));
        let device = self.driver_option("device").filter(|device| device.contains('/'));
        (server, Path::new(device.unwrap_or(&self.source)))
    }
}

/// What a node has found in the writable mounts of a task, by their targets.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MountReport {
    pub exclusive: Vec<String>,
    /// Those that are exclusive only because the task has a database open below their top. Other programs may share them.
    pub nested_databases: Vec<String>,
    pub anonymous: Vec<String>,
    /// The anonymous volumes whose files differ from those of the image.
    pub written: Vec<String>,
    /// The exclusive host directories that are on a disk of the node.
    pub local_databases: Vec<String>,
    /// The named volumes without files. The inventory of a node does not examine a volume that is in use.
    pub empty: Vec<String>,
    /// The written volumes that began with files of the image.
    pub populated: Vec<String>,
    /// The directories with a database of SQLite.
    pub sqlite: Vec<String>,
    /// Set once the task has ended, if it has written no file of an exclusive directory and no database of SQLite.
    pub has_unchanged_databases: bool,
    /// The host directories on a disk of the node in which the task has written files, by their paths and with their ids.
    pub written_directories: Vec<TaskVolume>,
    /// The host directories that have files, also read-only ones, by their paths.
    pub filled_directories: Vec<String>,
}

impl MountReport {
    /// Returns `true` if the directory at a target is exclusive.
    pub fn is_exclusive(&self, target: &str) -> bool {
        self.exclusive.iter().any(|exclusive| Path::new(exclusive) == Path::new(target))
    }
}

#[cfg(test)]
mod tests {
    use super::DirectoryContent::{Database, Empty, OtherFiles};
    use super::VolumeAccess::{Exclusive, Shared};
    use super::*;

    const UPLOADS: MountedDirectory<'static> = MountedDirectory {
        declared: None,
        content: OtherFiles,
        is_anonymous: false,
        target: "/uploads",
        image: "shop",
        env: &[],
    };

    #[test]
    fn only_evidence_of_a_database_makes_a_directory_exclusive() {
        let env = ["PGDATA=/pg/data".to_owned()];
        // The last two columns are the results for a named and for an anonymous volume.
        for (image, target, content, expected) in [
            ("shop", "/data", Empty, [Shared, Shared]),
            ("shop", "/data", OtherFiles, [Shared, Shared]),
            ("shop", "/data", Database, [Exclusive, Exclusive]),
            ("shop_db", "/var/lib/mysql/", Empty, [Exclusive, Shared]),
            ("postgres:18", "/var/lib/postgresql", OtherFiles, [Exclusive, Exclusive]),
            ("postgres", "/var/run/postgresql", OtherFiles, [Shared, Shared]),
            ("postgresql-16", "/var/lib/pgsql/data", Empty, [Exclusive, Shared]),
            ("lscr.io/linuxserver/mariadb", "/config", Empty, [Exclusive, Shared]),
            ("postgres", "/pg", Empty, [Exclusive, Shared]),
            ("shop", "/pg", OtherFiles, [Shared, Shared]),
            ("localhost:5000/mongo:7@sha256:0", "/data/db", Empty, [Exclusive, Shared]),
            ("mongo", "/data/configdb", Empty, [Shared, Shared]),
            ("mongo-express", "/data/db", Empty, [Shared, Shared]),
            ("redis", "/data", OtherFiles, [Exclusive, Shared]),
        ] {
            let named = MountedDirectory { content, target, image, env: &env, ..UPLOADS };
            let anonymous = MountedDirectory { is_anonymous: true, ..named };

            assert_eq!([named.access(), anonymous.access()], expected, "{named:?}");
        }
    }

    #[test]
    fn declaration_takes_precedence_over_the_files() {
        assert_eq!(MountedDirectory { declared: Some(Exclusive), ..UPLOADS }.access(), Exclusive);
        assert_eq!(
            MountedDirectory { declared: Some(Shared), content: Database, ..UPLOADS }.access(),
            Shared
        );
    }
}
