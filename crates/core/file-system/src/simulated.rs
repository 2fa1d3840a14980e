//! A file system in memory, with a page cache and a disk. The same seed and the same calls give the same results.
//!
//! It guarantees no more than POSIX does, which is less than ext4 does:
//!
//! * A power loss keeps, drops or tears each write that was not synced, whatever happens to the others.
//! * It keeps or drops each creation, rename and removal whose directory was not synced. A sync of a file does not
//!   make its name durable, and a name may be durable before the content.
//! * As on Linux, a failed sync marks pages as clean and keeps them in the cache. Only another write makes a later sync
//!   bring them to the disk.

mod content;
mod fault;
mod process;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use crate::FileSystem;
pub use fault::{Failure, Operation, Trigger};
use process::Process;
use tree::{InodeNumber, Tree};

/// The controls of one host's simulated file system. Clones share it. Storage code gets a [`handle`](Self::handle).
#[derive(Clone)]
pub struct SimulatedFileSystem(Arc<Mutex<State>>);

/// What becomes of the changes that were not synced when the power fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unsynced {
    Dropped,
    Kept,
    /// Each is kept, dropped or torn.
    Random,
}

struct State {
    tree: Tree,
    random: SmallRng,
    /// The number of the current process. Handles and open files of former ones are dead.
    process: u64,
    has_crashed: bool,
    crash: Option<Trigger>,
    failure: Option<(Trigger, Failure)>,
    is_full: bool,
    sync_count: u64,
    open_count: u64,
    /// The open file that holds the lock of an inode.
    locks: BTreeMap<InodeNumber, u64>,
}

impl SimulatedFileSystem {
    /// Creates a file system with nothing but its root directory.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(State {
            tree: Tree::new(),
            random: SmallRng::seed_from_u64(seed),
            process: 0,
            has_crashed: false,
            crash: None,
            failure: None,
            is_full: false,
            sync_count: 0,
            open_count: 0,
            locks: BTreeMap::new(),
        })))
    }

    /// Returns the file system as the current process sees it. **Each restart needs a new handle:** once the process has
    /// ended, all calls of this one fail and change nothing, so that its destructors cannot clean up.
    pub fn handle(&self) -> Arc<dyn FileSystem> {
        Arc::new(Process::new(self.clone()))
    }

    /// Ends the process, also one that [has crashed](Self::has_crashed). The cache is kept, locks are released, and a
    /// planned crash is cancelled.
    pub fn crash_process(&self) {
        let mut state = self.state();
        state.process += 1;
        state.has_crashed = false;
        state.crash = None;
        state.locks.clear();
        state.tree.remove_unreachable();
    }

    /// Ends the process and drops the cache. The seed decides what remains of changes that were not synced.
    pub fn power_loss(&self) {
        self.power_loss_with(Unsynced::Random);
    }

    /// Ends the process and drops the cache.
    pub fn power_loss_with(&self, unsynced: Unsynced) {
        {
            let state = &mut *self.state();
            state.tree.write_back(unsynced, &mut state.random);
            state.tree.drop_cache();
        }
        self.crash_process();
    }

    /// Writes all dirty pages and directories to the disk, as the kernel does after a while.
    pub fn write_back(&self) {
        let state = &mut *self.state();
        state.tree.write_back(Unsynced::Kept, &mut state.random);
    }

    /// Lets the process crash after `count` more operations that change something.
    pub fn crash_after(&self, count: usize) {
        self.crash_at(Trigger::after(count));
    }

    /// Lets the process crash instead of an operation that changes something. From then on, all its calls fail and change
    /// nothing. The caller then chooses between [`crash_process`](Self::crash_process) and a power loss.
    pub fn crash_at(&self, trigger: Trigger) {
        self.state().crash = Some(trigger);
    }

    /// Returns `true` if a planned crash has happened to the current process.
    pub fn has_crashed(&self) -> bool {
        self.state().has_crashed
    }

    /// Lets one of the next `count` operations fail with `EIO`, before or after its effect.
    pub fn fail_one_of_next(&self, count: usize) {
        let mut state = self.state();
        let trigger = Trigger::after(state.random.random_range(0..count.max(1)));
        let is_after_effect = state.random.random_bool(0.25);
        state.failure = Some((trigger, Failure { is_after_effect, ..Failure::IO_ERROR }));
    }

    /// Lets one operation fail, in this or a later process. It replaces a failure that is still planned.
    pub fn fail_at(&self, trigger: Trigger, failure: Failure) {
        self.state().failure = Some((trigger, failure));
    }

    /// Returns `true` if a planned failure has not happened yet.
    pub fn is_failure_pending(&self) -> bool {
        self.state().failure.is_some()
    }

    /// Cancels the planned crash and the planned failure.
    pub fn cancel_faults(&self) {
        let mut state = self.state();
        (state.crash, state.failure) = (None, None);
    }

    /// Fills the disk or frees it. On a full disk, files cannot grow and directories cannot be created.
    pub fn set_full(&self, is_full: bool) {
        self.state().is_full = is_full;
    }

    /// Returns the number of syncs of files and directories so far.
    pub fn sync_count(&self) -> u64 {
        self.state().sync_count
    }

    /// Returns all files as the cache has them, without the zeros of a preallocation at their end. Faults do not apply.
    pub fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        self.state().tree.files()
    }

    /// Creates a directory and its parents durably, as the installation of a host does. Faults do not apply.
    ///
    /// # Panics
    ///
    /// If a file is in the way.
    pub fn install_dir(&self, dir: &Path) {
        let tree = &mut self.state().tree;
        tree.create_dir_all(dir, 0o755).expect("no file is in the way");
        dir.ancestors().try_for_each(|dir| tree.sync_dir(dir)).expect("the directories exist");
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // A simulation that reports a panic still drops its open files.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for SimulatedFileSystem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SimulatedFileSystem").finish_non_exhaustive()
    }
}

impl Unsynced {
    fn keeps(self, random: &mut SmallRng) -> bool {
        match self {
            Self::Dropped => false,
            Self::Kept => true,
            Self::Random => random.random_bool(0.5),
        }
    }
}
