//! The lock files of restic. `rustic_core` has none, so that `restic prune` would delete the packs of a running backup.

use std::time::{Duration, Instant, SystemTime};
use std::{fs, thread};

use aes256ctr_poly1305aes::aead::Aead;
use aes256ctr_poly1305aes::{Aes256CtrPoly1305Aes, Key, Nonce};
use bytes::Bytes;
use nix::errno::Errno;
use nix::sys::signal::kill;
use nix::unistd::{Pid, gethostname};
use rustic_core::Id;
use rustic_core::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::backend::digest;
use super::process::{fail, own_files};
use super::repository::OpenRepository;
use crate::error::optional;
use crate::storage::Storage;
use crate::{Error, ErrorKind};

const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// The age at which a lock of Drover is stale.
const LIFETIME: Duration = Duration::from_secs(10 * 60);
const RESTIC_LIFETIME: Duration = Duration::from_secs(30 * 60);
/// How long a shared lock waits for an exclusive one. An exclusive one does not wait.
const MAX_WAIT: Duration = Duration::from_secs(2 * 60);
const NONCE_BYTES: usize = 16;
/// The first byte of a compressed file.
const COMPRESSED: u8 = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Shared,
    Exclusive,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct LockFile {
    time: Timestamp,
    exclusive: bool,
    hostname: String,
    username: String,
    pid: i32,
    /// The boot and the PID namespace, since host names may be equal. restic ignores and omits it.
    drover_namespace: Option<String>,
}

impl LockFile {
    fn own(mode: Mode) -> Result<Self, Error> {
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").map_err(Error::other)?;
        let namespace = fs::read_link("/proc/self/ns/pid").map_err(Error::other)?;
        Ok(Self {
            time: Timestamp::now(),
            exclusive: mode == Mode::Exclusive,
            hostname: gethostname().unwrap_or_default().to_string_lossy().into_owned(),
            username: "drover".to_owned(),
            pid: Pid::this().as_raw(),
            drover_namespace: Some(format!("{} {}", boot.trim(), namespace.display())),
        })
    }

    fn lifetime(&self) -> Duration {
        if self.drover_namespace.is_some() { LIFETIME } else { RESTIC_LIFETIME }
    }

    /// The process id of restic says nothing: it may run in a container that has the name of the host.
    fn is_stale(&self, own: &Self, has_exited: impl Fn(i32) -> bool) -> bool {
        own.time.as_second() - self.time.as_second() > self.lifetime().as_secs() as i64
            || (self.drover_namespace == own.drover_namespace && has_exited(self.pid))
    }
}

struct Lock {
    storage: Storage,
    cipher: Aes256CtrPoly1305Aes,
    mode: Mode,
}

pub fn cipher(repository: &OpenRepository) -> Aes256CtrPoly1305Aes {
    let key = repository.rustic.key();
    let key = [key.encrypt, key.mac.k, key.mac.r].concat();
    Aes256CtrPoly1305Aes::new(&key.into_iter().collect::<Key>())
}

/// Returns a value as an encrypted file of a repository.
pub fn encode(cipher: &Aes256CtrPoly1305Aes, value: &impl Serialize) -> Result<Bytes, Error> {
    let json = serde_json::to_vec(value).map_err(Error::other)?;
    let nonce: [u8; NONCE_BYTES] = rand::random();
    let encrypted = cipher.encrypt(&Nonce::from(nonce), json.as_slice()).map_err(Error::other)?;
    let content: Vec<u8> = [nonce.as_slice(), encrypted.as_slice()].concat();
    Ok(content.into())
}

/// Decrypts a file or a blob. Returns `None` if it is damaged.
pub fn decrypt(cipher: &Aes256CtrPoly1305Aes, content: &[u8]) -> Option<Vec<u8>> {
    let (nonce, encrypted) = content.split_first_chunk::<NONCE_BYTES>()?;
    cipher.decrypt(&Nonce::from(*nonce), encrypted).ok()
}

/// Locks the repository until the process exits.
pub fn acquire(repository: &OpenRepository, mode: Mode) -> Result<(), Error> {
    let storage = repository.storage().clone();
    storage.check_writable()?;
    own_files().storage = Some(storage.clone());
    let lock = Lock { storage, cipher: cipher(repository), mode };
    // Of two processes that write and then list, at least one sees the other.
    lock.write()?;
    let started = Instant::now();
    while let Some(other) = lock.find_conflict()? {
        if mode == Mode::Exclusive || started.elapsed() > MAX_WAIT {
            let (name, minutes) = (lock.storage.name(), other.lifetime().as_secs() / 60);
            let holder = format!("process {} on {:?}", other.pid, other.hostname);
            return Err(Error::new(
                ErrorKind::Locked,
                format!(
                    "repository {name} is locked by {holder}; an abandoned lock expires after {minutes} minutes"
                ),
            ));
        }
        thread::sleep(Duration::from_secs(1));
    }
    thread::spawn(move || lock.keep_refreshing());
    Ok(())
}

/// Fails if other processes may consider the lock stale, for example after a suspension of the host.
pub fn check_held() -> Result<(), Error> {
    let age = own_files().lock.as_ref().and_then(|(_, written)| written.elapsed().ok());
    if age.is_some_and(|age| age > LIFETIME - REFRESH_INTERVAL) {
        return Err(Error::unreachable("the lock of the repository was not refreshed in time"));
    }
    Ok(())
}

impl Lock {
    fn keep_refreshing(&self) {
        loop {
            thread::sleep(REFRESH_INTERVAL);
            if let Err(error) = check_held() {
                fail(error);
            }
            // The previous file outlasts several failures.
            let _ = self.write();
        }
    }

    /// Writes a lock file, and removes the previous one.
    fn write(&self) -> Result<(), Error> {
        let file = LockFile::own(self.mode)?;
        let content = encode(&self.cipher, &file)?;
        let path = format!("locks/{}", digest(&content));
        let mut files = own_files();
        self.storage.write(&path, content)?;
        match files.lock.replace((path, SystemTime::from(file.time))) {
            Some((previous, _)) => self.storage.remove(&previous),
            None => Ok(()),
        }
    }

    fn decode(&self, content: &[u8]) -> Option<LockFile> {
        let mut json = decrypt(&self.cipher, content)?;
        if json.first() == Some(&COMPRESSED) {
            json = zstd::decode_all(&json[1..]).ok()?;
        }
        serde_json::from_slice(&json).ok()
    }

    /// Also removes stale locks, which restic would leave to `restic unlock`.
    fn find_conflict(&self) -> Result<Option<LockFile>, Error> {
        let own = LockFile::own(self.mode)?;
        let mut examined: Vec<String> = own_files().lock.iter().map(|(path, _)| path.clone()).collect();
        // A refreshed lock has another name, so list until there is no new one.
        loop {
            let names =
                self.storage.files("locks")?.into_iter().filter(|(name, _)| name.parse::<Id>().is_ok());
            let paths: Vec<String> = names
                .map(|(name, _)| format!("locks/{name}"))
                .filter(|path| !examined.contains(path))
                .collect();
            if paths.is_empty() {
                return Ok(None);
            }
            for path in &paths {
                // The writer of an incomplete file has not listed the locks yet, and will find this one.
                let Some(other) =
                    optional(self.storage.read(path))?.and_then(|content| self.decode(&content))
                else {
                    continue;
                };
                if other.is_stale(&own, |pid| kill(Pid::from_raw(pid), None) == Err(Errno::ESRCH)) {
                    self.storage.remove(path)?;
                } else if own.exclusive || other.exclusive {
                    return Ok(Some(other));
                }
            }
            examined.extend(paths);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_is_stale_when_it_is_old_or_its_local_process_has_exited() {
        let (running, exited) = (1, 2);
        let lock = |namespace: Option<&str>, age_minutes: i64, pid: i32| LockFile {
            time: Timestamp::from_second(-60 * age_minutes).unwrap(),
            pid,
            drover_namespace: namespace.map(str::to_owned),
            ..LockFile::default()
        };
        let own = lock(Some("local"), 0, 3);

        for (namespace, age_minutes, pid, expected) in [
            (Some("local"), 0, running, false),
            (Some("local"), 0, exited, true),
            (Some("remote"), 9, exited, false),
            (Some("remote"), -60, exited, false),
            (Some("remote"), 11, running, true),
            (None, 29, exited, false),
            (None, 31, running, true),
        ] {
            let is_stale = lock(namespace, age_minutes, pid).is_stale(&own, |pid| pid == exited);

            assert_eq!(is_stale, expected, "{namespace:?} {age_minutes} {pid}");
        }
    }
}
