//! The format version of the data root: the oldest one that can use the directory as a whole.

use std::io::ErrorKind;
use std::path::Path;

use file_system::atomic::SyncMode;
use format_version::FormatVersion;

use crate::data_root::error::Error;

const FILE: &str = "format-version";
/// The version that every data root of this binary requires. Raising it ends rollbacks to earlier releases.
const REQUIRED: FormatVersion = FormatVersion::V2;

/// Refuses a data root that a later release has converted. It changes nothing.
pub fn check(data_root: &Path) -> Result<(), Error> {
    let version = read(data_root)?.check();
    version.map(drop).map_err(|source| Error::NewerFormat { path: data_root.to_owned(), source })
}

/// Records the version that this binary's data requires. A failure, as on a full disk, only postpones it.
pub fn record(data_root: &Path) {
    if read(data_root).is_ok_and(|version| version < REQUIRED)
        && let Err(error) = file_system::atomic::replace(
            &data_root.join(FILE),
            format!("{REQUIRED}\n").as_bytes(),
            0o644,
            SyncMode::FileAndDirectory,
        )
    {
        tracing::warn!(error = &error as &dyn std::error::Error, "cannot store the format version");
    }
}

fn read(data_root: &Path) -> Result<FormatVersion, Error> {
    let path = data_root.join(FILE);
    match std::fs::read_to_string(&path) {
        Ok(text) => text
            .trim()
            .parse()
            .map(FormatVersion::new)
            .map_err(|source| Error::DamagedVersion { path, source }),
        // Users other than root may validate the configuration.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied
            ) =>
        {
            Ok(FormatVersion::default())
        }
        Err(error) => Err(Error::file("read", &path)(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_of_a_later_release_is_refused_and_never_lowered() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join(FILE);
        check(root.path()).unwrap();
        record(root.path());
        assert_eq!(read(root.path()).unwrap(), REQUIRED);

        for (text, expected) in [("99\n", "requires format version 99"), ("?", "is damaged")] {
            std::fs::write(&file, text).unwrap();
            record(root.path());

            let message = format::error_chain(&check(root.path()).unwrap_err());
            assert!(message.contains(expected), "{message}");
            assert_eq!(std::fs::read_to_string(&file).unwrap(), text);
        }
    }
}
