//! The encryption of scheduled backups, as an interface: a real key derivation takes longer than a simulated run.

use std::path::Path;

use backup::{Backup, EncryptedBackup, Passphrase, PassphraseError};

/// The source of the passphrase, and the derivation of keys from it. Both methods may block.
pub trait Encryption: Send + Sync {
    fn read_passphrase(&self, path: &Path) -> Result<Passphrase, PassphraseError>;

    fn encrypt(&self, backup: &Backup, passphrase: &Passphrase) -> EncryptedBackup;
}

/// The encryption of `drover swarm backup`.
pub(crate) struct StandardEncryption;

impl Encryption for StandardEncryption {
    fn read_passphrase(&self, path: &Path) -> Result<Passphrase, PassphraseError> {
        Passphrase::read(path)
    }

    fn encrypt(&self, backup: &Backup, passphrase: &Passphrase) -> EncryptedBackup {
        EncryptedBackup::new(backup, passphrase)
    }
}
