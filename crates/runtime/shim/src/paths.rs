//! The files and directories of a container.

use std::collections::hash_map::DefaultHasher;
use std::fs::{self, File};
use std::hash::{Hash, Hasher};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use file_system::atomic::SyncMode;
use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};

use crate::{ExecStatus, Exit, Spec, Started};

/// The maximum length of a Unix socket address: 108 bytes with the terminating zero.
const SOCKET_PATH_MAX: usize = 107;
/// The reserved space for the exit status: a block of common file systems.
const EXIT_BYTES: usize = 4096;

/// The paths of a container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerPaths {
    /// The container's directory.
    pub dir: PathBuf,
    /// The shim's control socket.
    pub socket: PathBuf,
}

/// The configuration of a container and its shim, stored as `container.json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct LaunchConfig {
    pub spec: Spec,
    #[serde(rename = "place")]
    pub paths: ContainerPaths,
    /// The path of the cgroup in each hierarchy.
    pub cgroup: PathBuf,
}

/// The progress of a container according to its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The creation was interrupted, so nothing ever ran in it.
    Unfinished,
    /// It has never been started.
    Created,
    /// It has been started, and may have exited.
    Started,
}

impl LaunchConfig {
    /// Writes the record atomically.
    pub fn write(&self) -> io::Result<()> {
        let text = serde_json::to_vec(self)?;
        file_system::atomic::replace(&self.paths.launch(), &text, 0o666, SyncMode::None)
            .map_err(|error| error.source)
    }
}

impl ContainerPaths {
    /// Returns the paths of a container with this ID.
    pub fn new(root: &Path, run: &Path, id: &str) -> ContainerPaths {
        ContainerPaths { dir: root.join(id), socket: run.join(socket_name(run, id)) }
    }

    /// The path of the [`LaunchConfig`].
    pub fn launch(&self) -> PathBuf {
        self.dir.join("container.json")
    }
    /// The temporary files that are renamed to [`ContainerPaths::launch`]: the present one, and that of earlier
    /// versions.
    pub fn launch_drafts(&self) -> [PathBuf; 2] {
        [file_system::atomic::temporary_path(&self.launch()), self.dir.join("container.new")]
    }
    /// Exists during a freeze, which it distinguishes from a pause.
    pub fn freeze_marker(&self) -> PathBuf {
        self.dir.join("freeze")
    }
    /// Locks the freeze marker, if it exists. It is removed only under this lock, so that its holder cannot end a later pause.
    pub fn lock_freeze_marker(&self) -> Option<Flock<File>> {
        let lock = Flock::lock(File::open(self.freeze_marker()).ok()?, FlockArg::LockExclusive).ok()?;
        (lock.metadata().ok()?.nlink() > 0).then_some(lock)
    }
    /// The writable layer (overlayfs `upperdir`).
    pub fn upper(&self) -> PathBuf {
        self.dir.join("upper")
    }
    /// The work directory of overlayfs.
    pub fn work(&self) -> PathBuf {
        self.dir.join("work")
    }
    /// The mount point of a tmpfs for files that only the running shim needs. It is mounted in the shim's mount
    /// namespace.
    pub fn scratch(&self) -> PathBuf {
        self.dir.join("scratch")
    }
    /// The mount point of the root file system.
    pub(crate) fn rootfs(&self) -> PathBuf {
        self.scratch().join("rootfs")
    }
    /// The lowest layer of the root file system, with the mount points that the image may lack.
    pub(crate) fn mountpoints(&self) -> PathBuf {
        self.scratch().join("skeleton")
    }
    /// The mount points of image mounts.
    pub(crate) fn images(&self) -> PathBuf {
        self.scratch().join("images")
    }
    pub(crate) fn files(&self) -> PathBuf {
        self.scratch().join("files")
    }
    /// An inline file of the spec, by its position. It exists only in the mount namespace of the shim.
    pub fn inline_file(&self, position: usize) -> PathBuf {
        self.files().join(position.to_string())
    }
    /// The newest file of the log.
    pub fn log(&self) -> PathBuf {
        self.dir.join("json.log")
    }
    /// The name that Docker gives [`ContainerPaths::log`], in the directory that the engine creates for collectors.
    pub(crate) fn log_alias(&self, id: &str) -> PathBuf {
        self.dir
            .parent()
            .unwrap_or(&self.dir)
            .with_file_name("docker")
            .join(format!("containers/{id}/{id}-json.log"))
    }
    /// The standard error of the shim, such as panic messages.
    pub fn shim_stderr(&self) -> PathBuf {
        self.dir.join("shim.err")
    }
    /// Marks a complete container that has not been started. Renamed to [`ContainerPaths::started`] at the start.
    pub fn created(&self) -> PathBuf {
        self.dir.join("created")
    }
    /// The time of the start and the PID.
    pub fn started(&self) -> PathBuf {
        self.dir.join("started.json")
    }
    /// The exit status.
    pub fn exit(&self) -> PathBuf {
        self.dir.join("exit.json")
    }
    /// Reserves the disk space for [`ContainerPaths::exit`].
    fn exit_reservation(&self) -> PathBuf {
        self.dir.join("exit.room")
    }
    /// The exec processes of an exited container.
    pub fn execs(&self) -> PathBuf {
        self.dir.join("execs.json")
    }

    /// Reads the record, and updates its paths if the data root has been moved.
    pub fn read_launch(&self) -> io::Result<LaunchConfig> {
        Ok(read::<LaunchConfig>(&self.launch())?.relocated(&self.dir))
    }
    /// Determines the progress. Only the existence of files counts, since they may be empty after a power failure.
    pub fn progress(&self) -> io::Result<Progress> {
        let (is_created, has_ended) = (self.created().try_exists()?, self.exit().try_exists()?);
        Ok(match (self.started().try_exists()?, is_created) {
            (true, _) => Progress::Started,
            (false, true) if has_ended => Progress::Started,
            (false, true) => Progress::Created,
            (false, false) => Progress::Unfinished,
        })
    }
    /// Records the start. On a full disk, at least the fact of the start is recorded.
    pub(crate) fn write_started(&self, started: &Started) -> io::Result<()> {
        // The marker is empty. After `O_TRUNC`, ext4 would start disk I/O when the file is closed.
        let file = File::options().append(true).create(true).open(self.created());
        let written = file.and_then(|mut file| file.write_all(&serde_json::to_vec(started)?));
        fs::rename(self.created(), self.started()).and(written)
    }
    /// Reserves disk space for the exit status.
    pub(crate) fn reserve_exit_space(&self) -> io::Result<()> {
        fs::write(self.exit_reservation(), [b' '; EXIT_BYTES])
    }
    /// Writes the exit status atomically, into the reserved space.
    pub fn write_exit(&self, exit: &Exit) -> io::Result<()> {
        let text = serde_json::to_vec(exit)?;
        let mut file =
            File::options().write(true).create(true).truncate(false).open(self.exit_reservation())?;
        file.write_all(&text)?;
        file.set_len(text.len() as u64)?;
        fs::rename(self.exit_reservation(), self.exit())
    }
    /// Reads the exit status; returns `None` if the container has not exited.
    pub fn read_exit(&self) -> Option<Exit> {
        read(&self.exit()).ok()
    }
    /// Reads the status of the exec processes; empty if there were none.
    pub fn read_execs(&self) -> Vec<(String, ExecStatus)> {
        read(&self.execs()).unwrap_or_default()
    }
}

/// Writes a value as JSON and syncs nothing.
pub(crate) fn write<T: Serialize>(path: &Path, value: &T) -> io::Result<()> {
    fs::write(path, serde_json::to_vec(value)?)
}

fn read<T: for<'a> Deserialize<'a>>(path: &Path) -> io::Result<T> {
    Ok(format_version::record::parse(&fs::read(path)?)?)
}

/// Returns the name of a container's socket: the ID or, if the address would be too long, a prefix of it and a hash.
fn socket_name(run: &Path, id: &str) -> String {
    let length_max = SOCKET_PATH_MAX.saturating_sub(run.as_os_str().len() + 1);
    if id.len() <= length_max {
        return id.to_owned();
    }
    let mut hash = DefaultHasher::new();
    id.hash(&mut hash);
    let hash = format!("{:016x}", hash.finish());
    let prefix_length = length_max.saturating_sub(hash.len() + 1);
    format!("{}.{hash}", &id[..prefix_length])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_paths_fit_an_address_and_differ() {
        let run = PathBuf::from(format!("/{}", "r".repeat(60)));
        let (a, b) = (format!("{}a", "0".repeat(63)), format!("{}b", "0".repeat(63)));

        let (a, b) = (ContainerPaths::new(&run, &run, &a), ContainerPaths::new(&run, &run, &b));

        assert!(a.socket.as_os_str().len() <= SOCKET_PATH_MAX);
        assert_ne!(a.socket, b.socket);
    }

    #[test]
    fn container_state_is_derived_from_its_files() {
        for (files, expected) in [
            (&[][..], Progress::Unfinished),
            (&["exit.json"], Progress::Unfinished),
            (&["created"], Progress::Created),
            (&["created", "exit.json"], Progress::Started),
            (&["created", "started.json"], Progress::Started),
            (&["started.json"], Progress::Started),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let paths = ContainerPaths { dir: dir.path().to_owned(), socket: PathBuf::new() };
            files.iter().for_each(|file| fs::write(dir.path().join(file), "").unwrap());

            assert_eq!(paths.progress().unwrap(), expected, "{files:?}");
        }
    }

    #[test]
    fn exit_status_uses_the_reserved_space() {
        let dir = tempfile::tempdir().unwrap();
        let paths = ContainerPaths { dir: dir.path().to_owned(), socket: PathBuf::new() };
        let exit = Exit {
            code: 7,
            oom_killed: false,
            finished_at: std::time::SystemTime::UNIX_EPOCH,
            error: None,
            initiator: None,
        };

        paths.reserve_exit_space().unwrap();
        let reserved = fs::metadata(paths.exit_reservation()).unwrap().len();
        paths.write_exit(&exit).unwrap();

        assert_eq!(reserved, EXIT_BYTES as u64);
        assert_eq!(paths.read_exit(), Some(exit));
        assert!(!paths.exit_reservation().exists());
    }
}
