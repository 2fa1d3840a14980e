//! The limits, the messages and the end of the process.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, SystemTime};

use nix::poll::{PollFd, PollFlags, poll};
use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::sys::resource::{Resource, setrlimit};
use nix::unistd::Pid;
use rand::seq::IteratorRandom;
use serde_json::Value;

use super::progress;
use crate::protocol::{Message, Request};
use crate::storage::Storage;
use crate::{Error, ErrorKind};

/// The limit of writable mappings. It leaves room for the index of a repository with millions of files.
const MAX_MEMORY_BYTES: u64 = 2 << 30;
/// `rustic_core` has threads and buffers for each CPU that the process may use.
const MAX_CPUS: usize = 4;
const NICE: i32 = 5;
const PROGRESS_INTERVAL_MILLIS: u16 = 1000;
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The files of this process in its repository.
pub struct OwnFiles {
    pub storage: Option<Storage>,
    /// The path of the lock, and when it was written.
    pub lock: Option<(String, SystemTime)>,
    /// Packs without an index, or a key without a configuration.
    pub unreferenced: Vec<String>,
}

/// Returns the files of this process. Once the process is exiting, it blocks, which prevents further changes.
pub fn own_files() -> MutexGuard<'static, OwnFiles> {
    static FILES: Mutex<OwnFiles> =
        Mutex::new(OwnFiles { storage: None, lock: None, unreferenced: Vec::new() });
    FILES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Prepares the process, and reads its request.
pub fn start() -> Result<Request, Error> {
    // A sandbox may refuse these. The operation is correct without them.
    let _ = setrlimit(Resource::RLIMIT_DATA, MAX_MEMORY_BYTES, MAX_MEMORY_BYTES);
    let _ = setrlimit(Resource::RLIMIT_CORE, 0, 0);
    let _ = rustix::process::nice(NICE);
    let _ = std::fs::write("/proc/self/oom_score_adj", "500");
    let _ = limit_cpus();
    std::panic::set_hook(Box::new(|panic| {
        // The threads that load trees panic once their receiver has returned the error of a damaged tree.
        if panic.location().is_some_and(|location| location.file().ends_with("src/blob/tree.rs")) {
            return;
        }
        let _ = send(&Message::Done(Err(Error::other(format!("the backup process {panic}")))), &[]);
        std::process::exit(1)
    }));
    let mut line = String::new();
    io::stdin().read_line(&mut line).map_err(Error::other)?;
    thread::spawn(watch_parent);
    serde_json::from_str(&line).map_err(Error::other)
}

fn limit_cpus() -> nix::Result<()> {
    let allowed = sched_getaffinity(Pid::this())?;
    let cpus = (0..CpuSet::count()).filter(|cpu| allowed.is_set(*cpu) == Ok(true));
    let mut chosen = CpuSet::new();
    for cpu in cpus.choose_multiple(&mut rand::rng(), MAX_CPUS) {
        chosen.set(cpu)?;
    }
    sched_setaffinity(Pid::this(), &chosen)
}

/// Reports progress until the parent closes the standard input or dies.
fn watch_parent() {
    let stdin = io::stdin();
    // Without requested events, only a hangup is reported.
    while poll(&mut [PollFd::new(stdin.as_fd(), PollFlags::empty())], PROGRESS_INTERVAL_MILLIS) != Ok(1) {
        let _ = send(&Message::Progress(progress::current()), &[]);
    }
    fail(Error::other("the operation was cancelled"));
}

pub fn send(message: &Message, content: &[u8]) -> io::Result<()> {
    let line = serde_json::to_string(message)? + "\n";
    let mut stdout = io::stdout().lock();
    stdout.write_all(line.as_bytes())?;
    stdout.write_all(content)?;
    stdout.flush()
}

pub fn fail(error: Error) -> ! {
    exit(Err(error))
}

/// Sends the result and removes the lock. The first caller decides the result.
pub fn exit(result: Result<Value, Error>) -> ! {
    static EXITING: Mutex<()> = Mutex::new(());
    let _exiting = EXITING.lock();
    let status = i32::from(result.is_err());
    // Packs that have filled the target would leave no room to prune it.
    let discards =
        result.as_ref().is_err_and(|error| matches!(error.kind, ErrorKind::Full | ErrorKind::Locked));
    let _ = send(&Message::Progress(progress::current()), &[]);
    let _ = send(&Message::Done(result), &[]);
    thread::spawn(move || {
        let files = own_files();
        if let Some(storage) = &files.storage {
            let unreferenced = files.unreferenced.iter().filter(|_| discards);
            for path in unreferenced.chain(files.lock.iter().map(|(path, _)| path)) {
                // What remains becomes stale, or is pruned.
                let _ = storage.remove(path);
            }
        }
        std::process::exit(status);
    });
    thread::sleep(CLEANUP_TIMEOUT);
    std::process::exit(status)
}
