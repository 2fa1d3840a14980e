//! The containers of this host: signals, stop, removal, listing, and recovery after a restart.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use blocking_task::spawn_blocking;
use cgroup::{BackgroundCgroup, Cgroups};
use shim::paths::{ContainerPaths, LaunchConfig, Progress};
use shim::protocol::{Message, Request};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::control_files::ControlFiles;
use crate::entry::{ContainerEntry, EXIT_TIMEOUT, LINES_MAX};
use crate::in_memory_file::discard_files;
use crate::log::LogQuery;
use crate::pause::{is_paused, resume_if_paused, unpauses};
use crate::recovery::{DirectoryContent, ShimSearch, find_shim, inspect_directory};
use crate::shim_binary::ShimBinary;
use crate::shim_monitor::{KILL_TIMEOUT, determine_exit};
use crate::{Error, Exit, LogLine, Phase, RuntimeOptions, Signal, Spec, Status};

/// The name prefix of directories that are being deleted; no ID can start with a dot.
const TRASH_PREFIX: &str = ".trash-";

/// The directories of the containers, and the command of their shims.
#[derive(Clone, Debug)]
pub struct Config {
    /// The directory of the containers, which must survive a reboot.
    pub root: PathBuf,
    /// The directory of the shims' sockets. It should have a short path, since a socket address is limited to 107
    /// bytes.
    pub run: PathBuf,
    /// The command that reaches [`crate::shim_main`]; its arguments are appended.
    pub shim: Vec<OsString>,
    /// The parent of the containers' cgroups, such as `drover`, or `system.slice` with the systemd driver.
    pub cgroup_parent: String,
}

/// The treatment of running containers by [`Containers::remove`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// Fails if the container is running.
    OnlyStopped,
    /// Kills the container first.
    Forced,
    /// Like `Forced`, but does not wait for the unmount of an exited container's root file system, in which overlayfs
    /// syncs the whole file system of the data root. The ID must not be used again.
    Lazy,
}

/// A handle to all containers of a root directory, which can be cloned cheaply.
///
/// It must be used within a tokio runtime. Dropping it does not affect the containers.
#[derive(Clone)]
pub struct Containers {
    pub(crate) shared: Arc<Shared>,
}

thread_safe::declare!(Containers { shared });

pub(crate) struct Shared {
    pub config: Config,
    pub options: RuntimeOptions,
    pub shim_binary: ShimBinary,
    table: Mutex<BTreeMap<String, Arc<ContainerEntry>>>,
    /// The IDs of containers that cannot be used, with the reasons.
    unreadable: Mutex<BTreeMap<String, String>>,
    trash: AtomicU64,
    /// Those that the usage of all containers is read from.
    pub control_files: Mutex<ControlFiles>,
    has_host_restarted: bool,
}

impl Containers {
    /// Recovers the existing containers, and removes the remains of interrupted operations. Containers with an
    /// unreadable record are kept, and listed by [`Containers::unreadable`].
    pub async fn open(config: Config) -> Result<Containers, Error> {
        Containers::open_with(config, RuntimeOptions::default()).await
    }

    /// Returns `true` if this is the first daemon since the boot of the host, which empties the run directory.
    pub fn has_host_restarted(&self) -> bool {
        self.shared.has_host_restarted
    }

    /// Does the same as [`Containers::open`], with the options of a host.
    pub async fn open_with(config: Config, options: RuntimeOptions) -> Result<Containers, Error> {
        let has_host_restarted = !config.run.exists();
        for dir in [&config.root, &config.run] {
            fs::create_dir_all(dir).map_err(Error::io("create directory", dir))?;
        }
        // It has the sockets of shims.
        fs::set_permissions(&config.run, fs::Permissions::from_mode(0o700))
            .map_err(Error::io("set the mode of", &config.run))?;
        let shared = Shared {
            shim_binary: ShimBinary::new(&config.shim),
            config,
            options,
            has_host_restarted,
            table: Mutex::default(),
            unreadable: Mutex::default(),
            trash: AtomicU64::new(u64::from(std::process::id()) << 32),
            control_files: Mutex::new(ControlFiles::new()),
        };
        let containers = Containers { shared: Arc::new(shared) };
        let root = &containers.shared.config.root;
        // Listed completely at first, because the recovery renames directories.
        let entries = fs::read_dir(root).and_then(|entries| entries.collect::<io::Result<Vec<_>>>());
        for entry in entries.map_err(Error::io("read directory", root))? {
            let dir = entry.path();
            if dir
                .file_name()
                .is_some_and(|name| name.as_encoded_bytes().starts_with(TRASH_PREFIX.as_bytes()))
            {
                delete(dir);
            } else if dir.is_dir() {
                containers.recover(dir).await;
            }
        }
        Ok(containers)
    }

    /// Sends a signal to the init process.
    ///
    /// A paused container receives it when it is unpaused, which SIGKILL and the stop signal do themselves.
    pub async fn signal(&self, id: &str, signal: Signal) -> Result<(), Error> {
        let entry = self.entry(id)?;
        match entry.call(Request::Signal(signal)).await? {
            Message::Done if unpauses(&entry, signal) => resume_if_paused(&entry).await,
            Message::Done => Ok(()),
            other => Err(entry.unexpected(other)),
        }
    }

    /// Sends the stop signal, kills the container if it has not exited after the grace period, and returns its exit
    /// status.
    pub async fn stop(&self, id: &str, signal: Option<Signal>, grace: Duration) -> Result<Exit, Error> {
        let entry = self.entry(id)?;
        let signal = signal.or(entry.spec().stop_signal).unwrap_or(Signal::TERM);
        // A created container is killed at once: its program does not run yet, and nothing handles the stop signal.
        let phase = entry.state.phase.borrow().clone();
        if phase == Phase::Created && entry.calls().is_none() {
            return Err(Error::NotRunning { id: id.to_owned() });
        }
        let is_running = matches!(phase, Phase::Running(_) | Phase::Paused(_));
        if is_running && !grace.is_zero() {
            self.signal_unless_ended(&entry, signal).await?;
            if let Ok(exit) = timeout(grace, entry.wait_exit()).await {
                return exit;
            }
        }
        self.kill(&entry).await
    }

    /// Returns `true` if the program of a running container certainly has no use for a grace period: it does not notice its
    /// stop signal.
    pub fn lacks_stop_handler(&self, id: &str) -> bool {
        let Ok(entry) = self.entry(id) else { return false };
        let Phase::Running(started) = entry.state.phase.borrow().clone() else { return false };
        shim::has_default_action(started.pid, entry.spec().stop_signal.unwrap_or(Signal::TERM))
    }

    /// Waits until the container has exited.
    pub async fn wait(&self, id: &str) -> Result<Exit, Error> {
        self.entry(id)?.wait_exit().await
    }

    /// Removes the container with its writable layer and log.
    ///
    /// When this returns, the processes, mounts and cgroups are gone and the ID can be reused. The files are deleted
    /// in the background. [`Removal::Lazy`] returns earlier.
    pub async fn remove(&self, id: &str, removal: Removal) -> Result<(), Error> {
        let entry = match self.entry(id) {
            Err(Error::Unreadable { .. }) => Arc::new(self.entry_without_record(id).await),
            found => found?,
        };
        let is_running = matches!(*entry.state.phase.borrow(), Phase::Running(_) | Phase::Paused(_));
        if is_running && removal == Removal::OnlyStopped {
            return Err(Error::Running { id: id.to_owned() });
        }
        let this = self.clone();
        join_result(tokio::spawn(async move { this.remove_inner(&entry, removal).await }).await)
    }

    /// Returns the options of the host.
    pub fn options(&self) -> &RuntimeOptions {
        &self.shared.options
    }

    /// Returns all containers, sorted by ID.
    pub fn list(&self) -> Vec<Status> {
        self.table().values().map(|entry| entry.status()).collect()
    }

    pub(crate) fn entries(&self) -> Vec<Arc<ContainerEntry>> {
        self.table().values().cloned().collect()
    }

    /// Returns the IDs of containers with an unreadable record, with the reasons. They can only be removed.
    pub fn unreadable(&self) -> BTreeMap<String, String> {
        self.unreadable_table().clone()
    }

    /// Returns the status of a container.
    pub fn status(&self, id: &str) -> Result<Status, Error> {
        Ok(self.entry(id)?.status())
    }

    /// Returns the spec of a container.
    pub fn spec(&self, id: &str) -> Result<Spec, Error> {
        Ok(Spec::clone(&self.entry(id)?.spec()))
    }

    /// Returns the path of the newest log file; `None` if the container has no log.
    pub fn log_path(&self, id: &str) -> Result<Option<PathBuf>, Error> {
        let entry = self.entry(id)?;
        let is_kept = !entry.spec().discard_log;
        Ok(is_kept.then(|| entry.paths.log()))
    }

    /// Reads the log. The channel closes after the last line, with `follow` when the container has exited.
    pub fn logs(&self, id: &str, query: LogQuery) -> Result<mpsc::Receiver<LogLine>, Error> {
        let entry = self.entry(id)?;
        let (sender, receiver) = mpsc::channel(LINES_MAX);
        // The task ends with the log, or when the receiver is dropped.
        tokio::spawn(async move { entry.read_log(query, sender).await });
        Ok(receiver)
    }

    pub(crate) fn table(&self) -> MutexGuard<'_, BTreeMap<String, Arc<ContainerEntry>>> {
        self.shared.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unreadable_table(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.shared.unreadable.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn entry(&self, id: &str) -> Result<Arc<ContainerEntry>, Error> {
        if let Some(entry) = self.table().get(id) {
            return Ok(entry.clone());
        }
        let (reason, id) = (self.unreadable_table().get(id).cloned(), id.to_owned());
        Err(match reason {
            Some(reason) => Error::Unreadable { id, reason },
            None => Error::NotFound { id },
        })
    }

    /// Sends a signal that is to end the container, which unpauses it. Succeeds if it has exited already.
    pub(crate) async fn signal_unless_ended(
        &self,
        entry: &ContainerEntry,
        signal: Signal,
    ) -> Result<(), Error> {
        match entry.call(Request::Signal(signal)).await {
            Err(Error::NotRunning { .. } | Error::ShimGone { .. }) => Ok(()),
            other => other.map(drop),
        }?;
        resume_if_paused(entry).await
    }

    async fn kill(&self, entry: &ContainerEntry) -> Result<Exit, Error> {
        self.signal_unless_ended(entry, Signal::KILL).await?;
        timeout(EXIT_TIMEOUT, entry.wait_exit()).await.unwrap_or_else(|_| Err(entry.stuck()))
    }

    async fn remove_inner(&self, entry: &ContainerEntry, removal: Removal) -> Result<(), Error> {
        let has_exited = matches!(*entry.state.phase.borrow(), Phase::Exited(_));
        if has_exited && removal == Removal::Lazy {
            entry.wait_shim_disconnect().await?;
            // The monitor reaps the shim only while its queue has a sender.
            if let Some(calls) = entry.calls() {
                tokio::spawn(async move { calls.closed().await });
            }
        } else {
            if entry.calls().is_some() {
                self.signal_unless_ended(entry, Signal::KILL).await?;
            }
            entry.wait_shim_exit().await?;
        }
        self.table().remove(&entry.id);
        self.unreadable_table().remove(&entry.id);
        self.discard(entry.paths.clone(), entry.cgroup.clone()).await;
        Ok(())
    }

    /// Removes everything that a container without a shim has left, and releases its ID.
    pub(crate) async fn discard(&self, paths: ContainerPaths, cgroup: PathBuf) {
        let in_memory_dir = paths.dir.file_name().map(|id| self.in_memory_dir(&id.to_string_lossy()));
        let number = self.shared.trash.fetch_add(1, Ordering::Relaxed);
        let trash = self.shared.config.root.join(format!("{TRASH_PREFIX}{number:x}"));
        let task = spawn_blocking(move || {
            if let Some(dir) = in_memory_dir {
                discard_files(&dir);
            }
            determine_exit(&paths, &cgroup, None);
            if let Err(error) = Cgroups::find(&cgroup).and_then(|cgroups| cgroups.destroy(KILL_TIMEOUT)) {
                tracing::warn!(%error, "remove the cgroups of {}", paths.dir.display());
            }
            let _ = fs::remove_file(&paths.socket);
            match fs::rename(&paths.dir, &trash) {
                Ok(()) => delete(trash),
                // The new name may need another block of the directory.
                Err(error)
                    if error.kind() == io::ErrorKind::StorageFull
                        && fs::remove_dir_all(&paths.dir).is_ok() => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => tracing::warn!(%error, "remove {}", paths.dir.display()),
            }
        });
        task.await.expect("discarding does not panic");
    }

    /// Recovers a container of an earlier daemon, in any state.
    async fn recover(&self, dir: PathBuf) {
        let id = dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let reason = match inspect_directory(&dir) {
            DirectoryContent::Container(launch) => match self.recover_container(*launch).await {
                Ok(()) => return,
                Err(error) => format!("recover {}: {error}", dir.display()),
            },
            // The ID of a task's container is used again at once.
            DirectoryContent::Unfinished => {
                let paths = ContainerPaths { dir, ..self.paths(&id) };
                return self.discard(paths, self.cgroup(&id, "")).await;
            }
            DirectoryContent::Unreadable(reason) => reason,
        };
        tracing::error!(container = id, "a container cannot be used, and its files are kept: {reason}");
        self.unreadable_table().insert(id, reason);
    }

    async fn recover_container(&self, launch: LaunchConfig) -> io::Result<()> {
        let (paths, cgroup) = (&launch.paths, &launch.cgroup);
        let (phase, connection) = match find_shim(paths).await {
            ShimSearch::Connected(connection, reply) => {
                (phase_from_reply(*reply, paths, cgroup), Some(connection))
            }
            ShimSearch::Absent(_kept) => match paths.progress()? {
                Progress::Created => (Phase::Created, None),
                Progress::Started => (Phase::Exited(determine_exit_async(paths, cgroup).await), None),
                Progress::Unfinished => {
                    self.discard(launch.paths, launch.cgroup).await;
                    return Ok(());
                }
            },
        };
        let launch = if connection.is_none() { self.with_current_paths(launch) } else { launch };
        let entry = ContainerEntry::new(launch.spec, launch.paths, launch.cgroup, phase);
        if let Some(connection) = connection {
            entry.monitor_shim(connection);
        }
        self.table().insert(entry.id.clone(), Arc::new(entry));
        Ok(())
    }

    /// Updates the record if the sockets have another directory now, so that the next shim listens where this process
    /// connects, or if the cgroup driver or parent have changed.
    fn with_current_paths(&self, launch: LaunchConfig) -> LaunchConfig {
        let Spec { id, cgroup_parent, .. } = &launch.spec;
        let (paths, cgroup) = (self.paths(id), self.cgroup(id, cgroup_parent));
        if paths == launch.paths && cgroup == launch.cgroup {
            return launch;
        }
        let launch = LaunchConfig { paths, cgroup, ..launch };
        if let Err(error) = launch.write() {
            tracing::warn!(%error, "write {}", launch.paths.launch().display());
        }
        launch
    }

    /// Returns an entry for a container with an unreadable record, which suffices for killing and removing it: its
    /// paths follow from the ID.
    async fn entry_without_record(&self, id: &str) -> ContainerEntry {
        let (paths, cgroup) = (self.paths(id), self.cgroup(id, ""));
        let spec = Spec { id: id.to_owned(), ..Spec::default() };
        match find_shim(&paths).await {
            ShimSearch::Connected(connection, reply) => {
                let phase = phase_from_reply(*reply, &paths, &cgroup);
                let entry = ContainerEntry::new(spec, paths, cgroup, phase);
                entry.monitor_shim(connection);
                entry
            }
            ShimSearch::Absent(_kept) => ContainerEntry::new(spec, paths, cgroup, Phase::Created),
        }
    }

    /// Returns the directory of a defined container. It is removed with the container.
    pub fn directory(&self, id: &str) -> PathBuf {
        self.paths(id).dir
    }

    pub(crate) fn paths(&self, id: &str) -> ContainerPaths {
        ContainerPaths::new(&self.shared.config.root, &self.shared.config.run, id)
    }

    /// Returns the parent cgroup for the steps of builds.
    pub fn background_cgroup(&self) -> BackgroundCgroup {
        BackgroundCgroup::below(&self.shared.config.cgroup_parent, self.options().cgroup_driver)
    }

    /// Returns the cgroup of a container. An empty parent selects that of the configuration.
    pub(crate) fn cgroup(&self, id: &str, parent: &str) -> PathBuf {
        let parent = if parent.is_empty() { &self.shared.config.cgroup_parent } else { parent };
        self.options().cgroup_driver.cgroup(parent, id)
    }
}

/// Returns the phase of a container whose shim has replied to `Hello`.
fn phase_from_reply(reply: Message, paths: &ContainerPaths, cgroup: &Path) -> Phase {
    crate::freeze::end_abandoned(paths, cgroup);
    match reply {
        Message::Started(started) if is_paused(cgroup) => Phase::Paused(started),
        Message::Started(started) => Phase::Running(started),
        _ => Phase::Created,
    }
}

async fn determine_exit_async(paths: &ContainerPaths, cgroup: &Path) -> Exit {
    let (paths, cgroup) = (paths.clone(), cgroup.to_owned());
    // A shim that has ended without a status, and unseen by a daemon, has ended with its host.
    spawn_blocking(move || determine_exit(&paths, &cgroup, Some(shim::ExitInitiator::Host)))
        .await
        .expect("reading the exit status does not panic")
}

/// Deletes a directory in the background. If the daemon exits before that, the next `open` deletes it.
pub(crate) fn delete(dir: PathBuf) {
    spawn_blocking(move || {
        if let Err(error) = fs::remove_dir_all(&dir)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "delete {}", dir.display());
        }
    });
}

/// Returns the result of a task, and resumes its panic if it has panicked.
pub(crate) fn join_result<T>(result: Result<Result<T, Error>, tokio::task::JoinError>) -> Result<T, Error> {
    match result {
        Ok(result) => result,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_of_an_interrupted_creation_can_be_used_again_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let config = Config {
            root: dir.path().join("root"),
            run: dir.path().join("run"),
            // The container is not started.
            shim: Vec::new(),
            cgroup_parent: "drover-test-interrupted".into(),
        };
        let work = config.root.join("web/work");
        fs::create_dir_all(&work).unwrap();
        // Enough files that their deletion takes longer than the creation of a container.
        (0..2000).for_each(|number| fs::write(work.join(number.to_string()), "").unwrap());
        let spec = Spec {
            id: "web".into(),
            args: vec!["true".into()],
            layers: vec![dir.path().into()],
            ..Spec::default()
        };

        // Dropped before the directory, after the deletion in the background.
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let created = runtime.block_on(async { Containers::open(config).await.unwrap().define(&spec).await });

        assert!(created.is_ok(), "{created:?}");
    }
}
