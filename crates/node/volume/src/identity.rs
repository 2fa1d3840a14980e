//! The id of a volume, in the file `id` of its directory. Earlier releases refuse unknown fields in `volume.json`, and
//! ignore other files.
//!
//! The first line is the id. Each further one is the [`stamp`] of a `_data` that the id belongs to.

use std::path::Path;
use std::time::UNIX_EPOCH;
use std::{fs, io};

use atomic_file::SyncMode;
use model::VolumeId;

use crate::{Error, options};

pub(crate) const FILE: &str = "id";

pub(crate) fn random() -> VolumeId {
    VolumeId::from_bits(rand::random())
}

/// The content of the file.
#[derive(Debug)]
pub(crate) struct Identity {
    pub id: VolumeId,
    stamps: Vec<String>,
}

impl Identity {
    /// Returns `true` if the id was written for the directory with this stamp, or that cannot be told.
    pub(crate) fn belongs_to(&self, stamp: Option<&String>) -> bool {
        stamp.is_none_or(|stamp| self.stamps.is_empty() || self.stamps.contains(stamp))
    }
}

/// Returns what tells a directory from another one at its path: its creation time, if the file system records that.
/// Inode numbers are used again at once. A mounted file system is not accessed, since it may block.
pub(crate) fn stamp(data: &Path) -> Option<String> {
    if options::is_mounted(data).ok()? {
        return Some("mount point".to_owned());
    }
    let created = fs::metadata(data).ok()?.created().ok()?;
    Some(created.duration_since(UNIX_EPOCH).ok()?.as_nanos().to_string())
}

/// Reads the file in the directory of a volume. One without an id counts as missing.
pub(crate) fn read(dir: &Path) -> Result<Option<Identity>, Error> {
    let path = dir.join(FILE);
    let text = match fs::read(&path) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Error::file("read", &path)(error)),
    };
    let mut lines = text.lines();
    let id = lines.next().and_then(|line| line.parse().ok());
    Ok(id.map(|id| Identity { id, stamps: lines.map(str::to_owned).collect() }))
}

pub(crate) fn write(dir: &Path, id: VolumeId, stamps: impl IntoIterator<Item = String>) -> Result<(), Error> {
    let path = dir.join(FILE);
    let text: String = [id.to_string()].into_iter().chain(stamps).map(|line| line + "\n").collect();
    atomic_file::replace(&path, text.as_bytes(), 0o666, SyncMode::FileAndDirectory)
        .map_err(|error| Error::file("write", &path)(error.source))
}

pub(crate) fn remove(dir: &Path) -> Result<(), Error> {
    let path = dir.join(FILE);
    match fs::remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(Error::file("remove", &path)).and_then(|()| crate::disk::sync(dir)),
    }
}
