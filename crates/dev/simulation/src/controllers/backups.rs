//! Scheduled backups on the simulated disks.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use backup::{Backup, EncryptedBackup, Passphrase, PassphraseError};
use backup_schedule::{BackupConfig, Backups, Encryption};
use file_system::FileSystem;

use crate::convergence::require;
use crate::host::Host;
use crate::{Workload, history};

const DIR: &str = "/data/backups";
const KEEP: NonZeroUsize = NonZeroUsize::new(2).expect("2 is not 0");

pub fn handle(workload: Workload, disk: Arc<dyn FileSystem>) -> Backups {
    let config = BackupConfig {
        dir: DIR.into(),
        passphrase_file: PathBuf::new(),
        interval: Duration::from_secs(1),
        keep: KEEP,
    };
    let files = (workload == Workload::Controllers).then_some(config);
    Backups::with_storage(Arc::new(crate::backups::target::Client), files, disk, Arc::new(WeakEncryption))
}

struct WeakEncryption;

impl Encryption for WeakEncryption {
    fn read_passphrase(&self, _path: &Path) -> Result<Passphrase, PassphraseError> {
        Ok(passphrase())
    }

    fn encrypt(&self, backup: &Backup, passphrase: &Passphrase) -> EncryptedBackup {
        EncryptedBackup::with_weak_key(backup, passphrase)
    }
}

fn passphrase() -> Passphrase {
    Passphrase::parse(b"simulation").expect("it is text")
}

/// Checks that each backup of a host opens, and has the state that managers had at its index. Returns these indexes, oldest
/// backup first.
pub fn check_files(host: &Host) -> Vec<u64> {
    let files = host.disk.files().into_iter().filter(|(path, _)| path.extension() == Some("backup".as_ref()));
    let check = |(path, bytes): (PathBuf, Vec<u8>)| {
        if let Some(index) = history::with(|history| history.verified_backups.get(&bytes).copied()) {
            return index;
        }
        let opened =
            EncryptedBackup::parse(bytes.clone()).and_then(|encrypted| encrypted.open(&passphrase()));
        let backup = opened.unwrap_or_else(|error| panic!("{} of {}: {error}", path.display(), host.id));
        let index = backup.state.index();
        if let Some(view) = history::with(|history| history.views.get(&index).cloned()) {
            assert!(view.objects().eq(backup.state.objects()), "{} has another state", path.display());
            history::with(|history| history.verified_backups.insert(bytes, index));
        }
        index
    };
    files.map(check).collect()
}

/// Checks that a manager has a backup with a log index, and has removed older ones. Those of a clock that was ahead remain.
pub fn check_newest(host: &Host, index: u64) -> Result<(), String> {
    let position = check_files(host).iter().position(|saved| *saved >= index);
    let older_count = position.ok_or(format!("{} has no backup of index {index}", host.id))?;
    require!(older_count < KEEP.get(), "{} keeps {older_count} older backups", host.id);
    Ok(())
}
