//! Preallocation of the next log segment, filled with zeros.
//!
//! Overwriting allocated blocks needs no metadata update on sync, and a full disk is detected ahead of time
//! instead of in the middle of a write that was already accepted.

use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::Error;
use super::file::{Directory, File};

/// The pause before a failed preallocation is retried.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// A segment that is preallocated ahead of time, by a background thread if the file system blocks.
pub(crate) struct Spare {
    dir: Directory,
    path: PathBuf,
    bytes: usize,
    state: State,
    /// Set by a failure until the file is there.
    has_failed: bool,
}

enum State {
    Building(JoinHandle<Result<File, Error>>),
    Ready(File),
    Failed(Error, Instant),
}

impl Spare {
    /// Starts to preallocate `path`.
    pub fn prepare(dir: Directory, path: PathBuf, bytes: usize) -> Self {
        let state = missing(&path);
        let mut spare = Self { dir, path, bytes, state, has_failed: false };
        spare.build();
        spare
    }

    /// Returns `true` if the file is there, or is being written and has not failed yet. Retries after a failure.
    pub fn has_space(&mut self) -> bool {
        if !matches!(&self.state, State::Building(handle) if !handle.is_finished()) {
            self.settle();
        }
        match &self.state {
            State::Failed(_, failed_at) => {
                if !self.dir.file_system.is_blocking() || failed_at.elapsed() >= RETRY_AFTER {
                    self.build();
                }
                false
            }
            State::Building(_) | State::Ready(_) => !self.has_failed,
        }
    }

    /// Takes the preallocated file, waiting for it if necessary. A failure is retried by the next call.
    pub fn take(&mut self) -> Result<File, Error> {
        if let State::Failed(..) = self.state {
            self.build();
        }
        self.settle();
        match std::mem::replace(&mut self.state, missing(&self.path)) {
            State::Ready(file) => Ok(file),
            State::Failed(error, _) => Err(error),
            State::Building(_) => unreachable!("settle leaves nothing building"),
        }
    }

    /// Starts to preallocate the next file, after the former one was renamed.
    pub fn renew(&mut self) {
        self.settle();
        self.build();
    }

    fn build(&mut self) {
        let (dir, path, bytes) = (self.dir.clone(), self.path.clone(), self.bytes);
        let work = move || preallocate(&dir, &path, bytes);
        if !self.dir.file_system.is_blocking() {
            self.state = self.note(work());
            return;
        }
        self.state = match std::thread::Builder::new().name("drover-log-spare".into()).spawn(work) {
            Ok(handle) => State::Building(handle),
            Err(source) => State::Failed(Error::io("start a thread for", &self.path)(source), Instant::now()),
        };
    }

    fn settle(&mut self) {
        self.state = match std::mem::replace(&mut self.state, missing(&self.path)) {
            State::Building(handle) => {
                let built = handle.join().unwrap_or_else(|_| {
                    let source = std::io::Error::other("the thread that preallocates it panicked");
                    Err(Error::io("preallocate", &self.path)(source))
                });
                self.note(built)
            }
            other => other,
        };
    }

    fn note(&mut self, built: Result<File, Error>) -> State {
        let had_failed = std::mem::replace(&mut self.has_failed, built.is_err());
        match built {
            Ok(file) => State::Ready(file),
            Err(error) => {
                if !had_failed {
                    tracing::warn!(%error, "the next log segment cannot be preallocated; new writes are rejected");
                }
                State::Failed(error, Instant::now())
            }
        }
    }
}

impl Drop for Spare {
    fn drop(&mut self) {
        self.settle();
        let _ = self.dir.remove(&self.path);
    }
}

fn missing(path: &Path) -> State {
    State::Failed(Error::Full { path: path.to_path_buf() }, Instant::now())
}

/// Writes zeros, which allocates blocks on every file system, unlike `fallocate`.
pub(crate) fn preallocate(dir: &Directory, path: &Path, bytes: usize) -> Result<File, Error> {
    let result = dir.create(path).and_then(|file| {
        let zeros = vec![0; bytes.min(256 << 10)];
        for offset in (0..bytes).step_by(zeros.len().max(1)) {
            file.write(&zeros[..zeros.len().min(bytes - offset)], offset as u64)?;
        }
        file.sync()?;
        Ok(file)
    });
    if result.is_err() {
        // An incomplete file would occupy the space that recovery needs.
        let _ = dir.remove(path);
    }
    result
}
