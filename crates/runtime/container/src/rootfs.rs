//! Access to a container's root file system, running or not.

use std::fs::File;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};

use blocking_task::spawn_blocking;
use cgroup::Cgroups;
use shim::paths::LaunchConfig;
use shim::{Phase, with_stopped_rootfs};

use crate::entry::ContainerEntry;
use crate::{Containers, Error, Spec};

impl Containers {
    /// Calls `visit` with the open root directory of a container, including its mounts. Files must be opened with
    /// `openat2` and `RESOLVE_IN_ROOT`: the container's symbolic links could otherwise lead to files of the host.
    ///
    /// The closure may block. For a stopped container, the root file system is mounted temporarily, without `/proc`,
    /// `/dev` and tmpfs mounts, and a start waits until the closure returns.
    pub async fn with_rootfs<T: Send + 'static>(
        &self,
        id: &str,
        visit: impl FnOnce(&File) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let entry = self.entry(id)?;
        loop {
            let read_guard = entry.root_lock.clone().read_owned().await;
            if let Some(root) = open_root(&entry, Some).await {
                let task = spawn_blocking(move || (visit(&root), read_guard));
                return Ok(task.await.unwrap_or_else(|error| resume_unwind(error.into_panic())).0);
            }
            drop(read_guard);
            let write_guard = entry.root_lock.clone().write_owned().await;
            if has_live_shim(&entry) {
                // The container was started meanwhile, or has just exited and its shim is about to report that.
                continue;
            }
            // The shim of an exited container still has the root file system mounted.
            entry.wait_shim_exit().await?;
            let (paths, cgroup) = (entry.paths.clone(), entry.cgroup.clone());
            let launch = LaunchConfig { spec: Spec::clone(&entry.spec()), paths, cgroup };
            // A new thread is used, since it leaves the host's mount namespace for good.
            let thread = std::thread::spawn(move || (with_stopped_rootfs(&launch, visit), write_guard));
            let result =
                spawn_blocking(move || thread.join()).await.expect("waiting for a thread does not panic");
            return result
                .unwrap_or_else(|panic| resume_unwind(panic))
                .0
                .map_err(|error| entry.rootfs_error(format::error_chain(&error)));
        }
    }

    /// Calls `visit` with a root directory and the path in it at which an inline file is writable, also if it is
    /// read-only for the container. Returns `None` if the container is stopped or has no such file.
    pub async fn with_inline_file<T: Send + 'static>(
        &self,
        id: &str,
        target: &Path,
        visit: impl FnOnce(&File, &Path) -> T + Send + 'static,
    ) -> Option<T> {
        let entry = self.entry(id).ok()?;
        let position = entry.spec().files.iter().position(|file| file.target == target)?;
        let (root, path) = (open_root(&entry, shim_of).await?, entry.paths.inline_file(position));
        let task = spawn_blocking(move || Some(visit(&root, &resolve_existing(&path)?)));
        task.await.unwrap_or_else(|error| resume_unwind(error.into_panic()))
    }

    /// Returns the directory of the container's writable layer. If the container has exited, nothing uses it any more.
    pub async fn writable_layer(&self, id: &str) -> Result<PathBuf, Error> {
        let entry = self.entry(id)?;
        if !has_live_shim(&entry) {
            entry.wait_shim_exit().await?;
        }
        Ok(entry.paths.upper())
    }
}

/// Returns `true` if the container has a shim and has not exited.
fn has_live_shim(entry: &ContainerEntry) -> bool {
    entry.calls().is_some() && !matches!(*entry.state.phase.borrow(), Phase::Exited(_))
}

/// Resolves the symbolic links in the part of a path that exists on the host, such as one to the data root.
fn resolve_existing(path: &Path) -> Option<PathBuf> {
    path.ancestors().find_map(|dir| Some(dir.canonicalize().ok()?.join(path.strip_prefix(dir).ok()?)))
}

/// Returns the shim of a container's first process, which is its parent.
fn shim_of(pid: i32) -> Option<i32> {
    let status = std::fs::read(format!("/proc/{pid}/status")).ok()?;
    String::from_utf8_lossy(&status).lines().find_map(|line| line.strip_prefix("PPid:")?.trim().parse().ok())
}

/// Opens the root directory of the process that `select` returns for the first process of a created or running
/// container; returns `None` if it is stopped.
async fn open_root(entry: &ContainerEntry, select: fn(i32) -> Option<i32>) -> Option<File> {
    while has_live_shim(entry) {
        let started = match &*entry.state.phase.borrow() {
            Phase::Running(started) | Phase::Paused(started) => Some(started.pid),
            Phase::Created | Phase::Exited(_) => None,
        };
        let cgroup = entry.cgroup.clone();
        let open = move || {
            let cgroups = Cgroups::find(&cgroup).ok()?;
            let pid = started.or_else(|| cgroups.processes().first().copied())?;
            let root = File::open(format!("/proc/{}/root", select(pid)?)).ok()?;
            // The PID could have been reused before the directory was opened, but not by a process in the same
            // cgroup.
            cgroups.processes().contains(&pid).then_some(root)
        };
        match spawn_blocking(open).await.expect("opening a directory does not panic") {
            Some(root) => return Some(root),
            None => {
                // The container has just exited.
                let _ = entry.wait_exit().await;
            }
        }
    }
    None
}
