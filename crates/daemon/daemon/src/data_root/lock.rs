//! The lock that keeps two daemons from using one directory.

use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};

use crate::data_root::error::Error;

/// Timeout for the lock of a directory that another daemon holds.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// A lock that is held until it is dropped.
pub type DirectoryLock = Flock<File>;

/// Locks a directory for this daemon, and creates it if it is missing.
///
/// Children of a killed daemon inherit its lock until they execute their program, so that the lock may be held for a
/// moment longer.
pub async fn lock_directory(dir: &Path, name: &str, flag: &'static str) -> Result<DirectoryLock, Error> {
    std::fs::create_dir_all(dir).map_err(Error::file("make", dir))?;
    let path = dir.join(name);
    let mut file = File::create(&path).map_err(Error::file("make", &path))?;
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => return Ok(lock),
            Err((unlocked, Errno::EWOULDBLOCK)) if Instant::now() < deadline => file = unlocked,
            Err((_, Errno::EWOULDBLOCK)) => return Err(Error::InUse { dir: dir.to_owned(), flag }),
            Err((_, source)) => return Err(Error::Lock { path, source }),
        }
        tokio::time::sleep(LOCK_RETRY_INTERVAL).await;
    }
}
