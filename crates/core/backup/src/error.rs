//! Errors, with the cause and the remedy for users.

use std::io;
use std::path::PathBuf;

/// The reason why a backup cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error("the file is empty: the command that wrote or copied it has failed")]
    Empty,
    #[error("the file is not a backup made by `drover swarm backup`{hint}")]
    Foreign { hint: &'static str },
    #[error("the backup is larger than {} bytes", crate::FILE_BYTES_MAX)]
    TooLarge,
    /// The file ends early. `expected_bytes` is unknown if it ends in the header.
    #[error(
        "the backup is truncated after {size_bytes}{} bytes: copy it again, or use another one",
        .expected_bytes.map(|expected| format!(" of {expected}")).unwrap_or_default()
    )]
    Truncated { size_bytes: u64, expected_bytes: Option<u64> },
    #[error("the backup is damaged, its checksum does not match: copy it again, or use another one")]
    Damaged,
    #[error(
        "the backup is damaged, its line endings were converted: copy it as a binary file, and not through a terminal \
         as with `ssh -t`"
    )]
    ConvertedLineEndings,
    #[error(
        "the backup has format {format}, and this version reads up to {known}: use Drover {version} or later, which \
         wrote it"
    )]
    NewerFormat { format: u32, known: u32, version: String },
    /// The checksum matches, but no version of Drover writes such a header.
    #[error("the header of the backup is invalid: {0}")]
    Header(String),
    /// The authentication has failed although the checksum matches. A file that was changed on purpose looks the same.
    #[error("the passphrase is wrong; the checksum of the backup is correct")]
    WrongPassphrase,
    #[error("decode the state in the backup, which Drover {version} wrote")]
    State { version: String, source: wire::Error },
    #[error("the backup contains no cluster")]
    NoCluster,
}

/// The reason why a text is not a passphrase.
#[derive(Debug, thiserror::Error)]
pub enum PassphraseError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error("the passphrase is empty")]
    Empty,
    #[error("the passphrase is longer than {} bytes: is this the right file?", crate::Passphrase::BYTES_MAX)]
    TooLong,
    #[error("the passphrase is not text in UTF-8; `openssl rand -base64 32` prints a random one that is")]
    NotText,
    #[error("the passphrase is not in base64")]
    NotBase64,
}

/// The reason why a backup cannot be saved.
#[derive(Debug, thiserror::Error)]
pub enum SaveError {
    #[error("{action} {}", .path.display())]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{} is a directory: give the name of a file", .0.display())]
    Directory(PathBuf),
    #[error("{} exists and is not a backup, so it is not replaced: use another name", .0.display())]
    Occupied(PathBuf),
    #[error("verify the new backup")]
    Verify(#[source] OpenError),
    #[error("{} differs from what was written to it: check the disk", .0.display())]
    Differs(PathBuf),
}

impl SaveError {
    pub(crate) fn file(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { action, path: path.into(), source }
    }
}
