//! Saving a backup in a file.

use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use file_system::atomic::SyncMode;
use file_system::{FileSystem, RealFileSystem};

use crate::format::MAGIC;
use crate::{Backup, EncryptedBackup, Passphrase, SaveError};

/// A path in an existing directory at which there is nothing, an empty file, or an earlier backup.
#[derive(Debug)]
pub struct Destination(PathBuf);

impl Destination {
    /// Checks a path. A symbolic link stands for its target.
    pub fn new(path: &Path) -> Result<Self, SaveError> {
        let metadata = match fs::metadata(path) {
            Ok(metadata) => metadata,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
                let directory = parent.unwrap_or(Path::new("."));
                fs::metadata(directory).map_err(SaveError::file("open the directory", directory))?;
                return Ok(Self(path.to_owned()));
            }
            Err(error) => return Err(SaveError::file("open", path)(error)),
        };
        if metadata.is_dir() {
            return Err(SaveError::Directory(path.to_owned()));
        }
        if !metadata.is_file() || !starts_like_backup(path).map_err(SaveError::file("read", path))? {
            return Err(SaveError::Occupied(path.to_owned()));
        }
        fs::canonicalize(path).map(Self).map_err(SaveError::file("open", path))
    }

    /// Opens a backup, writes it atomically for its owner only, and reads it back. An earlier file is replaced only by one
    /// that opens.
    pub fn save(&self, encrypted: &EncryptedBackup, passphrase: &Passphrase) -> Result<Backup, SaveError> {
        save(&RealFileSystem, &self.0, encrypted, passphrase)
    }
}

/// Does the work of [`Destination::save`] in any file system.
pub(crate) fn save(
    file_system: &dyn FileSystem,
    path: &Path,
    encrypted: &EncryptedBackup,
    passphrase: &Passphrase,
) -> Result<Backup, SaveError> {
    let backup = encrypted.open(passphrase).map_err(SaveError::Verify)?;
    file_system::atomic::replace_in(
        file_system,
        path,
        encrypted.as_bytes(),
        0o600,
        SyncMode::FileAndDirectory,
    )
    .map_err(|error| SaveError::file("write", error.path)(error.source))?;
    if file_system.read(path).map_err(SaveError::file("read", path))? != encrypted.as_bytes() {
        return Err(SaveError::Differs(path.to_owned()));
    }
    Ok(backup)
}

fn starts_like_backup(path: &Path) -> std::io::Result<bool> {
    let mut start = Vec::new();
    File::open(path)?.take(MAGIC.len() as u64).read_to_end(&mut start)?;
    Ok(MAGIC.starts_with(&start))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;
    use crate::samples::{backup, encrypted, passphrase};

    #[test]
    fn earlier_backup_is_replaced_by_one_that_opens() {
        let dir = tempfile::tempdir().unwrap();
        let (path, link) = (dir.path().join("file"), dir.path().join("link"));
        fs::write(&path, MAGIC).unwrap();
        symlink(&path, &link).unwrap();
        let destination = Destination::new(&link).unwrap();

        let refused = destination.save(&encrypted(), &Passphrase::parse(b"other").unwrap());
        assert!(matches!(refused, Err(SaveError::Verify(_))));
        assert_eq!(fs::read(&path).unwrap(), MAGIC);
        assert_eq!(destination.save(&encrypted(), &passphrase()).unwrap(), backup());

        assert_eq!(fs::read(&path).unwrap(), encrypted().as_bytes());
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(link.is_symlink());
    }

    #[test]
    fn other_files_are_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("notes"), "text").unwrap();
        let _socket = std::os::unix::net::UnixListener::bind(dir.path().join("socket")).unwrap();

        for (name, expected) in [
            ("notes", "is not a backup"),
            ("socket", "is not a backup"),
            ("", "is a directory"),
            ("missing/file", "open the directory"),
        ] {
            let error = Destination::new(&dir.path().join(name)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
