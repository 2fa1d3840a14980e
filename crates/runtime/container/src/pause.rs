//! Pause and resume with the cgroup freezer.

use std::io;
use std::path::Path;

use blocking_task::spawn_blocking;
use cgroup::Cgroups;
use shim::{Phase, Signal};

use crate::entry::ContainerEntry;
use crate::{Containers, Error};

impl Containers {
    /// Suspends all processes of a running container. It stays paused when the daemon exits.
    pub async fn pause(&self, id: &str) -> Result<(), Error> {
        let entry = self.entry(id)?;
        let _guard = entry.pause_lock.lock().await;
        // With a marker that a crash has left, the next daemon would end this pause.
        crate::freeze::end_abandoned(&entry.paths, &entry.cgroup);
        match &*entry.state.phase.borrow() {
            Phase::Running(_) => {}
            Phase::Paused(_) => return Err(Error::Paused { id: id.to_owned() }),
            Phase::Created | Phase::Exited(_) => return Err(Error::NotRunning { id: id.to_owned() }),
        }
        with_cgroups(&entry, Cgroups::freeze).await.map_err(|error| match error.kind() {
            // The container has exited meanwhile, and its cgroup has been removed.
            io::ErrorKind::NotFound => Error::NotRunning { id: id.to_owned() },
            _ => Error::io("pause container", id)(error),
        })?;
        entry.state.phase.send_if_modified(|phase| match phase {
            Phase::Running(started) => {
                *phase = Phase::Paused(*started);
                true
            }
            Phase::Created | Phase::Paused(_) | Phase::Exited(_) => false,
        });
        Ok(())
    }

    /// Resumes a paused container.
    pub async fn unpause(&self, id: &str) -> Result<(), Error> {
        let entry = self.entry(id)?;
        if !matches!(*entry.state.phase.borrow(), Phase::Paused(_)) {
            return Err(Error::NotPaused { id: id.to_owned() });
        }
        resume(&entry).await
    }
}

/// Returns `true` if the signal is SIGKILL or the container's stop signal. As in Docker, these resume a paused
/// container.
pub(crate) fn unpauses(entry: &ContainerEntry, signal: Signal) -> bool {
    signal == Signal::KILL || signal == entry.spec().stop_signal.unwrap_or(Signal::TERM)
}

/// Resumes a container if it is paused.
pub(crate) async fn resume_if_paused(entry: &ContainerEntry) -> Result<(), Error> {
    let is_paused = matches!(*entry.state.phase.borrow(), Phase::Paused(_));
    if is_paused { resume(entry).await } else { Ok(()) }
}

/// Returns `true` if the cgroup of a recovered container is frozen.
pub(crate) fn is_paused(cgroup: &Path) -> bool {
    Cgroups::find(cgroup).is_ok_and(|cgroups| cgroups.is_frozen())
}

async fn resume(entry: &ContainerEntry) -> Result<(), Error> {
    let _guard = entry.pause_lock.lock().await;
    with_cgroups(entry, Cgroups::thaw).await.map_err(Error::io("unpause container", &entry.id))?;
    entry.state.phase.send_if_modified(|phase| match phase {
        Phase::Paused(started) => {
            *phase = Phase::Running(*started);
            true
        }
        Phase::Created | Phase::Running(_) | Phase::Exited(_) => false,
    });
    Ok(())
}

async fn with_cgroups(entry: &ContainerEntry, operation: fn(&Cgroups) -> io::Result<()>) -> io::Result<()> {
    let cgroup = entry.cgroup.clone();
    let task = spawn_blocking(move || operation(&Cgroups::find(&cgroup)?));
    task.await.expect("freezing does not panic")
}
