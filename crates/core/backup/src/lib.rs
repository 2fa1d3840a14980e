//! Backups of the cluster state, encrypted with a passphrase.
//!
//! * [`Backup`] is the state of a cluster at a time, and [`Summary`] describes it.
//! * [`EncryptedBackup`] is the content of a backup file, and [`Passphrase`] opens it.
//! * [`Destination`] is a path at which a backup is saved; [`Directory`] has the scheduled backups of a cluster.
//!
//! It neither reads the state from a manager, nor starts a cluster from it.

mod destination;
mod directory;
mod encryption;
mod error;
mod format;
mod passphrase;
mod summary;

use engine_json::Time;
use store::View;

pub use destination::Destination;
pub use directory::{Directory, time_until_due};
pub use error::{OpenError, PassphraseError, SaveError};
pub use format::{EncryptedBackup, FILE_BYTES_MAX};
pub use passphrase::Passphrase;
pub use summary::{Restored, Summary};

/// The state of a cluster at a time.
#[derive(Debug, Clone, PartialEq)]
pub struct Backup {
    pub created_at: Time,
    /// The version of Drover that wrote it.
    pub version: String,
    pub state: View,
}

impl Backup {
    /// Creates a backup of a view, which should be linearizable.
    pub fn new(state: View, now: Time) -> Self {
        Self { created_at: now, version: env!("CARGO_PKG_VERSION").to_owned(), state }
    }
}

#[cfg(test)]
mod samples {
    use super::*;

    pub fn passphrase() -> Passphrase {
        Passphrase::parse(b"correct horse").unwrap()
    }

    pub fn backup() -> Backup {
        let state = testkit::notation::parse("cluster | node a manager | web x1 : 1→a running");
        Backup::new(state, "2026-03-01T04:05:06Z".parse().unwrap())
    }

    /// Returns [`backup`] with a key that is fast to derive.
    pub fn encrypted() -> EncryptedBackup {
        EncryptedBackup::with_weak_key(&backup(), &passphrase())
    }
}
