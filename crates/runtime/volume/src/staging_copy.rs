//! The staging copy of a volume. One that a crash leaves is removed by the next start.

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};

use archive::Root;
use archive::mirror::{Exclusion, LocalCopy, Pass, Summary, Tracker, Writers, survey};

use crate::disk::StagingDir;
use crate::{Error, Reading};

/// The number of files and blocks between two checks of the free space: at most 8 MiB.
const STEPS_PER_CHECK: u64 = 64;

/// A copy that is made only once the volume differs from a fingerprint. Dropping it removes its files, and blocks.
#[derive(Debug)]
pub struct StagingCopy {
    source: Reading,
    unchanged_since: Option<String>,
    directory: Option<StagingDir>,
    tracker: Tracker,
    summary: Summary,
    has_exclusion: bool,
    is_complete: bool,
}

impl StagingCopy {
    pub fn new(source: Reading, unchanged_since: Option<String>) -> Self {
        Self {
            source,
            unchanged_since,
            directory: None,
            tracker: Tracker::default(),
            summary: Summary::default(),
            has_exclusion: false,
            is_complete: false,
        }
    }

    /// Leaves a part of the volume to another program, and returns the empty directory that it has to fill as this user
    /// and group. Returns `None` if the volume is unchanged, which completes the copy.
    pub fn delegate(&mut self, part: Exclusion, (uid, gid): (u32, u32)) -> Result<Option<PathBuf>, Error> {
        self.summary =
            survey(&self.source.root()?, &|_| Ok(())).map_err(|it| copy_error(&self.source.name, it))?;
        if self.is_unchanged() {
            self.complete();
            return Ok(None);
        }
        let path = self.create_directory(false)?.join(&part.directory);
        let created = std::fs::create_dir_all(&path).and_then(|()| chown(&path, Some(uid), Some(gid)));
        created.map_err(Error::file("create", &path))?;
        (self.tracker, self.has_exclusion) = (Tracker::excluding(Some(part)), true);
        Ok(Some(path))
    }

    /// Undoes [`Self::delegate`], and deletes what the other program has written.
    pub fn take_back(&mut self) {
        (self.directory, self.tracker, self.has_exclusion) = (None, Tracker::default(), false);
    }

    pub fn has_exclusion(&self) -> bool {
        self.has_exclusion
    }

    /// Lets all further passes leave the copy as it is.
    pub fn complete(&mut self) {
        self.is_complete = true;
    }

    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    fn is_unchanged(&self) -> bool {
        self.unchanged_since.is_some() && self.fingerprint() == self.unchanged_since
    }

    fn create_directory(&mut self, may_clone: bool) -> Result<PathBuf, Error> {
        let directory = self.source.volumes.disk.staging_dir()?;
        let bytes = if may_clone && can_clone(&directory) { 0 } else { self.summary.allocated_bytes };
        check_space(&directory.data(), bytes, self.summary.entries)
            .map_err(|error| copy_error(&self.source.name, archive::Error::Write(error)))?;
        Ok(self.directory.insert(directory).data())
    }

    /// Brings the copy up to date. Fails before it would cause disk pressure.
    pub fn update(&mut self, pass: Pass<'_>) -> Result<(), Error> {
        if self.is_complete {
            return Ok(());
        }
        if self.source.path().is_file() {
            return self.update_file(pass);
        }
        let (root, name) = (self.source.root()?, self.source.name.clone());
        let to_error = |error| copy_error(&name, error);
        let path = match self.path() {
            Some(path) => path,
            None => {
                self.summary = survey(&root, pass.progress).map_err(to_error)?;
                if self.is_unchanged() {
                    return Ok(());
                }
                self.create_directory(true)?
            }
        };
        let mut copy = LocalCopy(Root::open_volume(&path).map_err(to_error)?);
        let check = space_monitor(path);
        let progress = |bytes: u64| check(bytes).and_then(|()| (pass.progress)(bytes));
        let pass = Pass { writers: pass.writers, settle_time: pass.settle_time, progress: &progress };
        self.summary = self.tracker.update(&root, &mut copy, pass).map_err(to_error)?;
        Ok(())
    }

    /// A single file of the host is copied once, while its writers are suspended.
    fn update_file(&mut self, pass: Pass<'_>) -> Result<(), Error> {
        let directory = match self.path() {
            Some(directory) => directory,
            None => self.directory.insert(self.source.volumes.disk.staging_dir()?).data(),
        };
        if matches!(pass.writers, Writers::Suspended) {
            let source = self.source.path();
            let copied = source.metadata().and_then(|it| check_space(&directory, it.len(), 1));
            let copied = copied.and_then(|()| crate::host_path::copy_file(source, &directory));
            self.summary.size_bytes = copied.map_err(Error::file("copy", source))?;
        }
        Ok(())
    }

    pub fn source(&self) -> &Reading {
        &self.source
    }

    /// Returns the directory of the copy, or `None` if the volume is unchanged.
    pub fn path(&self) -> Option<PathBuf> {
        self.directory.as_ref().map(StagingDir::data)
    }

    pub(crate) fn into_directory(self) -> Option<StagingDir> {
        self.directory
    }

    pub fn summary(&self) -> Summary {
        self.summary
    }

    /// Returns the value by which a later copy recognizes that the volume still equals this one.
    pub fn fingerprint(&self) -> Option<String> {
        self.summary.fingerprint.filter(|_| !self.has_exclusion).map(fingerprint_text)
    }
}

pub(crate) fn fingerprint_text(hash: u64) -> String {
    format!("{hash:016x}")
}

/// Returns `true` if files can share their blocks.
fn can_clone(directory: &StagingDir) -> bool {
    let create = |name: &str| File::create_new(directory.data().with_file_name(name)).ok();
    create("clone")
        .zip(create("original"))
        .is_some_and(|(to, from)| rustix::fs::ioctl_ficlone(to, from).is_ok())
}

/// Returns a progress function that fails when the file system of a directory is almost full.
pub(crate) fn space_monitor(directory: PathBuf) -> impl Fn(u64) -> io::Result<()> {
    let steps = Cell::new(0_u64);
    move |_bytes| match steps.replace(steps.get() + 1) % STEPS_PER_CHECK {
        0 => check_space(&directory, 1, 1),
        _ => Ok(()),
    }
}

/// Fails if that many bytes and files would cause disk pressure.
pub fn check_space(directory: &Path, bytes: u64, files: u64) -> io::Result<()> {
    let (space, inodes) = disk_space::headroom(directory)?;
    let reason = if space.total > 0 && space.free < bytes {
        format!("at least {} MiB more are needed", (bytes - space.free).div_ceil(1 << 20))
    } else if inodes.total > 0 && inodes.free < files {
        "too few inodes are free".to_owned()
    } else {
        return Ok(());
    };
    Err(io::Error::new(io::ErrorKind::StorageFull, reason))
}

pub(crate) fn copy_error(name: &str, error: archive::Error) -> Error {
    match error {
        archive::Error::Write(source) | archive::Error::File { source, .. }
            if matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) =>
        {
            Error::NoSpaceForCopy { name: name.to_owned(), source }
        }
        archive::Error::Write(source) if source.kind() == io::ErrorKind::Interrupted => {
            Error::CopyInterrupted { name: name.to_owned() }
        }
        error => Error::content("copy", name)(error),
    }
}
