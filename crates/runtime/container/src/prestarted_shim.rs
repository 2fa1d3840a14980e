//! Prestarted shims, which are executed while the daemon still acquires the resources of a run, such as its network.
//!
//! A prestarted shim creates empty cgroups and waits. It changes neither the record nor the status of its container.

use std::ffi::OsStr;
use std::io::Write;
use std::path::PathBuf;

use blocking_task::spawn_blocking;
use cgroup::Cgroups;
use shim::protocol::PRESTART_OPTION;

use crate::Containers;
use crate::launch::{SpawnedShim, spawn};

/// A shim that waits for the record of its container.
pub(crate) struct PrestartedShim {
    shim: SpawnedShim,
    cgroup: PathBuf,
}

impl Containers {
    /// Executes the shim of a stopped container concurrently with `start`, which is expected to start the container.
    /// If it does not, the shim is killed. Not cancel safe: the shim would wait until the next start or the removal.
    pub async fn with_prestarted_shim<T>(&self, id: &str, start: impl Future<Output = T>) -> T {
        let Ok(entry) = self.entry(id) else { return start.await };
        let mut prestarted_shim = entry.prepare_lock.lock().await;
        let needs_shim = prestarted_shim.is_none() && entry.calls().is_none();
        let (shared, paths, cgroup) = (self.shared.clone(), entry.paths.clone(), entry.cgroup.clone());
        let execute = move || {
            // After an error, the start executes a shim itself and reports its own error.
            let shim = spawn(&shared.shim_binary, &paths, &[OsStr::new(PRESTART_OPTION), cgroup.as_os_str()])
                .ok()?;
            Some(PrestartedShim { shim, cgroup })
        };
        let spawn_shim = async move {
            if needs_shim {
                *prestarted_shim = spawn_blocking(execute).await.expect("executing a shim does not panic");
            }
            drop(prestarted_shim);
        };
        let ((), output) = tokio::join!(spawn_shim, start);
        let mut prestarted_shim = entry.prepare_lock.lock().await;
        if let Some(unused) = prestarted_shim.take() {
            spawn_blocking(move || unused.kill()).await.expect("killing a shim does not panic");
        }
        output
    }
}

impl PrestartedShim {
    /// Lets the shim read the record and create the container. Returns `None` if the shim has exited.
    pub(crate) fn resume(mut self) -> Option<SpawnedShim> {
        // The write alone would succeed while another new process still holds the other end.
        if matches!(self.shim.child.try_wait(), Ok(None)) && self.shim.control.write_all(b"\n").is_ok() {
            return Some(self.shim);
        }
        self.kill();
        None
    }

    /// Kills the shim, waits for its exit, and removes its cgroups.
    pub(crate) fn kill(self) {
        let PrestartedShim { mut shim, cgroup } = self;
        let killed = shim.child.kill().and_then(|()| shim.child.wait());
        let removed = Cgroups::find(&cgroup).and_then(|cgroups| cgroups.remove());
        if let Err(error) = killed.and(removed) {
            tracing::warn!(%error, "clean up after the unused shim of {}", cgroup.display());
        }
    }
}
