//! Copies volumes as they are at one instant: first while they are in use, then their changes during a freeze.
//! PostgreSQL copies its data directory itself, before all other files, and needs no freeze for that.
//!
//! An asynchronous write that is in flight during the freeze has not been acknowledged. The copy has any part of it, as
//! the disk would after a power failure.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use archive::mirror::{Pass, Writers};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use volume::{Reading, StagingCopy, VolumeId};

use crate::engine::run_blocking;
use crate::slot_volumes::may_have_moved_to;
use crate::table::ContainerEntry;
use crate::{Engine, Error, postgres};

/// Without a slot, the server keeps only recent log for a slow copy, and cannot take it for a synchronous standby.
const BASE_BACKUP: &[&str] =
    &["--pgdata", postgres::OUTPUT, "--checkpoint=fast", "--no-slot", "--no-sync", "--no-manifest"];
const SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(200);
const ATTEMPTS: u32 = 3;
/// The age of a ctime below which a file stays dirty.
pub(crate) const SETTLE_TIME: Duration = Duration::from_secs(2);
/// A direct write sets the ctime when it is submitted, and no reader can wait for it. This is twice the time after which
/// the kernel gives up a request to a disk.
const DIRECT_IO_SETTLE_TIME: Duration = Duration::from_secs(60);

/// Volumes that share a freeze.
#[derive(Debug, Clone)]
pub struct StagingRequest {
    pub volumes: Vec<StagingSource>,
    pub max_pause: Duration,
    /// Counts the bytes that have been read. Files that change are read several times.
    pub copied_bytes: Arc<AtomicU64>,
}

/// A volume or a host path to copy.
#[derive(Debug, Clone)]
pub struct StagingSource {
    pub name: String,
    /// The id that it must have.
    pub id: Option<VolumeId>,
    /// The fingerprint of an earlier copy. If the volume still equals that copy, none is made.
    pub unchanged_since: Option<String>,
}

/// Staging copies, which are removed when this is dropped.
#[derive(Debug)]
pub struct StagedVolumes {
    pub instant: SystemTime,
    pub pause: Duration,
    /// In the order of the request.
    pub volumes: Vec<StagedVolume>,
    _copies: Copies,
}

/// The staging copy of a volume.
#[derive(Debug, Clone)]
pub struct StagedVolume {
    pub name: String,
    /// `None` if the volume is unchanged.
    pub path: Option<PathBuf>,
    /// `None` if the volume was written to recently.
    pub fingerprint: Option<String>,
    pub size_bytes: u64,
    /// Without the top directory.
    pub entries: u64,
}

/// Dropping it ends a pass that is in progress, and removes the files in the background.
#[derive(Debug)]
struct Copies(Arc<SharedCopies>);

#[derive(Debug)]
struct SharedCopies {
    list: Mutex<Vec<StagingCopy>>,
    copied_bytes: Arc<AtomicU64>,
    is_cancelled: AtomicBool,
}

/// The reason why a freeze has produced no copy.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FreezeFailure {
    #[error("the changed files could not be copied in that time")]
    Expired,
    #[error("a container or a command has used the volume meanwhile")]
    Disturbed,
    #[error("{0}")]
    Container(Error),
    /// Another attempt would not help.
    #[error("{0}")]
    Copy(Error),
}

impl From<volume::Error> for FreezeFailure {
    fn from(error: volume::Error) -> Self {
        if matches!(error, volume::Error::CopyInterrupted { .. }) {
            Self::Expired
        } else {
            Self::Copy(error.into())
        }
    }
}

impl Engine {
    /// Copies volumes as they are at one instant. No container is frozen for longer than `max_pause` at a time.
    pub async fn stage_volumes(&self, request: StagingRequest) -> Result<StagedVolumes, Error> {
        let StagingRequest { volumes: sources, max_pause, copied_bytes } = request;
        let names: Vec<String> = sources.iter().map(|source| source.name.clone()).collect();
        let shared =
            SharedCopies { list: Mutex::default(), copied_bytes, is_cancelled: AtomicBool::new(false) };
        let copies = Copies(Arc::new(shared));
        for StagingSource { name, id, unchanged_since } in sources {
            let reading = self.read_volume(name.clone(), id).await?;
            let server = self.find_postgres(&name, reading.path()).await;
            copies.0.lock().push(StagingCopy::new(reading, unchanged_since));
            if let Some(server) = server.filter(|server| server.is_supported)
                && let Err(error) = self.take_base_backup(&server, &copies).await
            {
                tracing::warn!(volume = name, %error, "PostgreSQL made no base backup, and is paused for its copy");
                copies.with_last(StagingCopy::take_back).await;
            }
        }
        let (start, settle_time) = (SystemTime::now(), self.settle_time(&names).await);
        copies.precopy(settle_time).await?;
        let is_unchanged = copies.0.lock().iter().all(|copy| copy.path().is_none());
        if is_unchanged {
            return Ok(copies.finish(names, start, Duration::ZERO));
        }
        let mut attempt = 1;
        loop {
            let (instant, before) = (SystemTime::now(), copies.fingerprints());
            copies.precopy(settle_time).await?;
            let changing = copies.volumes_to_freeze(&names, &before);
            if changing.is_empty() {
                return Ok(copies.finish(names, instant, Duration::ZERO));
            }
            match self.copy_frozen(&changing, &copies, max_pause).await {
                Ok((instant, pause)) => return Ok(copies.finish(names, instant, pause)),
                Err(FreezeFailure::Copy(error)) => return Err(error),
                Err(failure) if attempt == ATTEMPTS => {
                    return Err(Error::conflict(format!(
                        "no consistent copy of volume {} after {ATTEMPTS} pauses of at most {max_pause:?}: {failure}",
                        names.join(", ")
                    )));
                }
                Err(failure) => tracing::debug!(?names, %failure, "repeating a freeze"),
            }
            attempt += 1;
            sleep(SETTLE_TIME).await;
        }
    }

    /// Lets a server write its data directory to the last of the copies.
    async fn take_base_backup(&self, server: &postgres::Server, copies: &Copies) -> Result<(), Error> {
        let (part, owner) = (volume::postgres_files(&server.directory), server.owner);
        let Some(path) = copies.with_last(move |copy| copy.delegate(part, owner)).await? else {
            return Ok(());
        };
        let mut helper =
            self.start_postgres_client(server, "pg_basebackup", BASE_BACKUP, Some(&path)).await?;
        let result = loop {
            if let Ok(result) = timeout(SPACE_CHECK_INTERVAL, helper.wait()).await {
                break result;
            }
            if let Err(error) = volume::check_space(&path, 1, 1) {
                break Err(error.into());
            }
        };
        helper.kill().await;
        result
    }

    /// Begins to read a volume or a host path. With `id`, it must be that copy.
    pub async fn read_volume(&self, name: String, id: Option<VolumeId>) -> Result<Reading, Error> {
        let volumes = self.volumes().clone();
        let read = move || {
            if model::is_host_directory(&name) {
                volumes.read_host_path(&name)
            } else {
                volumes.read(&name, id)
            }
        };
        Ok(run_blocking(read).await?)
    }

    /// Returns the fingerprint of a volume without recent writes, which [`StagingSource::unchanged_since`] takes.
    pub async fn settled_fingerprint(
        &self,
        name: &str,
        id: Option<VolumeId>,
    ) -> Result<Option<String>, Error> {
        let settle_time = self.settle_time(&[name.to_owned()]).await;
        let reading = self.read_volume(name.to_owned(), id).await?;
        Ok(run_blocking(move || reading.settled_fingerprint(settle_time)).await?)
    }

    /// Completes the copies during a freeze. Returns their instant, and the length of the pause.
    async fn copy_frozen(
        &self,
        volumes: &[String],
        copies: &Copies,
        max_pause: Duration,
    ) -> Result<(SystemTime, Duration), FreezeFailure> {
        let shared = copies.0.clone();
        let copy = move |deadline| {
            let generations = shared.generations()?;
            shared.update(Some(deadline), SETTLE_TIME)?;
            if shared.generations()? == generations { Ok(()) } else { Err(FreezeFailure::Disturbed) }
        };
        self.while_frozen(volumes, max_pause, copy).await.map(|((), instant, pause)| (instant, pause))
    }

    /// Freezes the writers of volumes for a blocking function, which gets the deadline. Returns its result, the instant of
    /// the files, and the length of the pause.
    pub(crate) async fn while_frozen<T: Send + 'static>(
        &self,
        volumes: &[String],
        max_pause: Duration,
        copy: impl FnOnce(Instant) -> Result<T, FreezeFailure> + Send + 'static,
    ) -> Result<(T, SystemTime, Duration), FreezeFailure> {
        let held = timeout(max_pause, self.inner.start_gate.hold(volumes)).await;
        let _held = held.map_err(|_elapsed| FreezeFailure::Disturbed)?;
        let (writers, start) = (self.volume_writers(volumes), Instant::now());
        let deadline = start + max_pause;
        let copied = timeout_at(deadline, self.freeze_and_copy(&writers, copy, deadline)).await;
        for writer in &writers {
            writer.frozen_until.send_replace(Some(Instant::now()));
        }
        let (result, instant) = copied.unwrap_or(Err(FreezeFailure::Expired))?;
        Ok((result, instant, if writers.is_empty() { Duration::ZERO } else { start.elapsed() }))
    }

    async fn freeze_and_copy<T: Send + 'static>(
        &self,
        writers: &[Arc<ContainerEntry>],
        copy: impl FnOnce(Instant) -> Result<T, FreezeFailure> + Send + 'static,
        deadline: Instant,
    ) -> Result<(T, SystemTime), FreezeFailure> {
        let mut freezes = Vec::new();
        for writer in writers {
            writer.frozen_until.send_replace(Some(deadline));
            let freeze = self.containers().freeze(&writer.id, deadline).await;
            freezes.push(freeze.map_err(|error| FreezeFailure::Container(error.into()))?);
        }
        let instant = SystemTime::now();
        let result = run_blocking(move || copy(deadline)).await?;
        for freeze in freezes {
            if !freeze.thaw() {
                return Err(FreezeFailure::Expired);
            }
        }
        Ok((result, instant))
    }

    /// Returns the containers with processes that can write to one of these volumes, sorted by ID.
    pub(crate) fn volume_writers(&self, volumes: &[String]) -> Vec<Arc<ContainerEntry>> {
        let can_write = |entry: &ContainerEntry| {
            let record = entry.record();
            record.mounts.iter().filter(|mount| !mount.read_only).any(|mount| {
                volumes.iter().any(|name| {
                    mount.volume_name() == Some(name.as_str())
                        || may_have_moved_to(&record, mount, name)
                        || mount.bind_path().is_some_and(|path| {
                            Path::new(path).starts_with(name) && model::is_host_directory(name)
                        })
                })
            })
        };
        let entries = self.table().all();
        entries.into_iter().filter(|entry| can_write(entry) && self.has_process(&entry.id)).collect()
    }

    /// Refuses a host directory whose writers would go on writing to it after its replacement.
    pub fn check_replaceable(&self, path: &str) -> Result<(), Error> {
        match self.volume_writers(&[path.to_owned()]).first() {
            Some(writer) => {
                Err(Error::conflict(format!("container {:.12} writes to it: stop it first", writer.id)))
            }
            None => Ok(()),
        }
    }

    pub(crate) async fn settle_time(&self, volumes: &[String]) -> Duration {
        let (containers, writers) = (self.containers().clone(), self.volume_writers(volumes));
        let is_direct =
            run_blocking(move || writers.iter().any(|it| containers.uses_direct_io(&it.id))).await;
        if is_direct { DIRECT_IO_SETTLE_TIME } else { SETTLE_TIME }
    }
}

impl Copies {
    async fn with_last<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut StagingCopy) -> T + Send + 'static,
    ) -> T {
        let shared = self.0.clone();
        run_blocking(move || work(shared.lock().last_mut().expect("a copy has been added"))).await
    }

    fn fingerprints(&self) -> Vec<Option<u64>> {
        self.0.lock().iter().map(|copy| copy.summary().fingerprint).collect()
    }

    /// Returns no volume if none has changed since the pass with these fingerprints. A base backup beside unchanged files
    /// is complete in any case.
    fn volumes_to_freeze(&self, names: &[String], before: &[Option<u64>]) -> Vec<String> {
        let (mut incomplete, mut has_changed) = (Vec::new(), false);
        for ((copy, name), before) in self.0.lock().iter_mut().zip(names).zip(before) {
            let is_unchanged = before.is_some() && copy.summary().fingerprint == *before;
            if is_unchanged && copy.has_exclusion() {
                copy.complete();
            }
            if !copy.is_complete() {
                incomplete.push(name.clone());
                has_changed |= !is_unchanged;
            }
        }
        if has_changed { incomplete } else { Vec::new() }
    }

    async fn precopy(&self, settle_time: Duration) -> Result<(), volume::Error> {
        let shared = self.0.clone();
        run_blocking(move || shared.update(None, settle_time)).await
    }

    fn finish(self, names: Vec<String>, instant: SystemTime, pause: Duration) -> StagedVolumes {
        let describe = |(copy, name): (&StagingCopy, String)| StagedVolume {
            name,
            path: copy.path(),
            fingerprint: copy.fingerprint(),
            size_bytes: copy.summary().size_bytes,
            entries: copy.summary().entries,
        };
        let volumes = self.0.lock().iter().zip(names).map(describe).collect();
        StagedVolumes { instant, pause, volumes, _copies: self }
    }
}

impl Drop for Copies {
    fn drop(&mut self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let shared = self.0.clone();
            runtime.spawn_blocking(move || shared.lock().clear());
        }
    }
}

impl SharedCopies {
    fn lock(&self) -> MutexGuard<'_, Vec<StagingCopy>> {
        self.list.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn generations(&self) -> Result<Vec<u128>, volume::Error> {
        self.lock().iter().map(|copy| copy.source().generation()).collect()
    }

    fn update(&self, frozen_until: Option<Instant>, settle_time: Duration) -> Result<(), volume::Error> {
        let progress = |bytes: u64| {
            self.copied_bytes.fetch_add(bytes, Ordering::Relaxed);
            let is_late = frozen_until.is_some_and(|deadline| deadline <= Instant::now());
            if is_late || self.is_cancelled.load(Ordering::Relaxed) {
                return Err(io::Error::from(io::ErrorKind::Interrupted));
            }
            Ok(())
        };
        let writers = if frozen_until.is_some() { Writers::Suspended } else { Writers::Running };
        let pass = Pass { writers, settle_time, progress: &progress };
        self.lock().iter_mut().try_for_each(|copy| copy.update(pass))
    }
}
