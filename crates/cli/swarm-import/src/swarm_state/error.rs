//! Why a directory cannot be read.

use std::io;
use std::path::{Path, PathBuf};

const ADVICE: &str = "use the directory of another manager";

/// An error of [`read`](crate::swarm_state::read).
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("read {path}")]
    Read { path: PathBuf, source: io::Error },
    #[error("{0} holds no swarm: name the directory `swarm` in Docker's data root on a manager with --from")]
    NoSwarm(PathBuf),
    #[error("{0} is the directory of a worker, which has no cluster state: use that of a manager")]
    Worker(PathBuf),
    #[error(
        "the swarm uses autolock: write the output of `docker swarm unlock-key -q` to a file, and pass --unlock-key-file"
    )]
    Locked,
    #[error(
        "the unlock key is malformed: expected SWMKEY-1- and 43 characters, as `docker swarm unlock-key -q` prints it"
    )]
    MalformedUnlockKey,
    #[error("the unlock key is wrong; a copy of a directory needs the key that was valid when it was made")]
    WrongUnlockKey,
    #[error("the swarm is encrypted in FIPS mode, which is not supported")]
    Fips,
    #[error("the swarm's state has the unknown {what} {number}: this version of Docker is not supported")]
    Unsupported { what: &'static str, number: u64 },
    #[error("the swarm's state needs more than {} GiB of memory", crate::swarm_state::budget::MAX_BYTES >> 30)]
    TooLarge,
    #[error("{path} is corrupt: {corruption}; {ADVICE}")]
    CorruptFile { path: PathBuf, corruption: Corruption },
    #[error("the swarm's state is corrupt: {0}; {ADVICE}")]
    Corrupt(Corruption),
}

/// What is wrong with stored data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Corruption {
    #[error("a message is malformed")]
    Malformed,
    #[error("the checksum does not match")]
    Checksum,
    #[error("the record at byte {0} is invalid")]
    Record(u64),
    #[error("the file ends within the record at byte {0}")]
    Truncated(u64),
    #[error("log entry {0} is missing")]
    MissingEntry(u64),
    #[error("a log file or the snapshot is missing")]
    MissingFile,
    #[error("no key of certificates/swarm-node.key decrypts it")]
    NoKey,
    #[error("it is not a regular file")]
    NotRegular,
}

impl From<Corruption> for Error {
    fn from(corruption: Corruption) -> Self {
        Self::Corrupt(corruption)
    }
}

impl Error {
    pub(crate) fn read(path: &Path, source: io::Error) -> Self {
        Self::Read { path: path.to_owned(), source }
    }

    /// Names the file in which corruption was found.
    pub(crate) fn in_file(self, path: &Path) -> Self {
        let Self::Corrupt(corruption) = self else { return self };
        Self::CorruptFile { path: path.to_owned(), corruption }
    }
}
