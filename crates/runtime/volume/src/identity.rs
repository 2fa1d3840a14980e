//! The id of a volume, in the file `id` of its directory. Earlier releases refuse unknown fields in `volume.json`, and
//! ignore other files.
//!
//! The id belongs to the directory `_data`, which a program of the host may replace or cover with a mount. The first line
//! of the file is the id. The others hold [`stamp`]s: `data STAMP` of that directory, `parent STAMP` of the one with the
//! file, and `former ID STAMP` of those that were in its place before.

use std::path::Path;
use std::{fs, io};

use file_system::atomic::SyncMode;
use model::VolumeId;
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

use crate::{Error, options};

pub(crate) const FILE: &str = "id";
/// The number of former directories that get their ids back when they return.
const FORMER_MAX: usize = 8;
const MOUNT_PREFIX: &str = "mount-";

pub(crate) fn random() -> VolumeId {
    VolumeId::from_bits(rand::random())
}

/// The content of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    pub id: VolumeId,
    /// Two while the directory is being exchanged.
    pub data: Vec<String>,
    parent: Option<String>,
    /// Newest first.
    former: Vec<(VolumeId, String)>,
}

impl Identity {
    /// Creates the identity of the volume in this directory.
    pub(crate) fn new(dir: &Path, id: VolumeId, data: Option<String>) -> Self {
        Self { id, data: Vec::from_iter(data), parent: stamp(dir), former: Vec::new() }
    }

    /// Returns the identity of the `_data` that is there now. Another directory is another copy, unless it came with
    /// this file, as from a backup of the data root. `new` has its stamps, and the id for another copy.
    pub(crate) fn reconcile(mut self, new: Self, has_files: bool) -> Self {
        let Some(stamp) = new.data.first() else { return self };
        if self.data.is_empty() || self.data.contains(stamp) {
            return self;
        }
        // A backup of the data root may lack the files of a mount.
        let has_mount = self.data.iter().chain([stamp]).any(|stamp| stamp.starts_with(MOUNT_PREFIX));
        if self.parent != new.parent && has_files && !has_mount {
            return Self { id: self.id, ..new };
        }
        let returned = self.former.extract_if(.., |(_, former)| former == stamp).next().map(|(id, _)| id);
        let replaced = self.data.into_iter().map(|stamp| (self.id, stamp));
        let former = replaced.chain(self.former).take(FORMER_MAX).collect();
        Self { id: returned.unwrap_or(new.id), former, ..new }
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let mut identity =
            Self { id: lines.next()?.parse().ok()?, data: Vec::new(), parent: None, former: Vec::new() };
        for line in lines {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["data", stamp] => identity.data.push(stamp.to_owned()),
                ["parent", stamp] => identity.parent = Some(stamp.to_owned()),
                ["former", id, stamp] => {
                    identity.former.extend(id.parse().ok().map(|id| (id, stamp.to_owned())))
                }
                _ => {}
            }
        }
        Some(identity)
    }

    pub(crate) fn write(&self, dir: &Path) -> Result<(), Error> {
        let Self { id, data, parent, former } = self;
        let mut text = format!("{id}\n");
        text.extend(data.iter().map(|stamp| format!("data {stamp}\n")));
        text.extend(parent.iter().map(|stamp| format!("parent {stamp}\n")));
        text.extend(former.iter().map(|(id, stamp)| format!("former {id} {stamp}\n")));
        let path = dir.join(FILE);
        file_system::atomic::replace(&path, text.as_bytes(), 0o666, SyncMode::FileAndDirectory)
            .map_err(|error| Error::file("write", &path)(error.source))
    }
}

/// Returns what tells a directory from another one at its path: whether it is mounted there, and its creation time if
/// the file system records that. Inode numbers are used again at once, and device numbers change with a reboot.
pub(crate) fn stamp(dir: &Path) -> Option<String> {
    let prefix = if options::is_mounted(dir).ok()? { MOUNT_PREFIX } else { "" };
    // Only cached attributes, since a file server may not answer.
    let status = statx(CWD, dir, AtFlags::STATX_DONT_SYNC, StatxFlags::BTIME).ok()?;
    Some(match StatxFlags::from_bits_retain(status.stx_mask).contains(StatxFlags::BTIME) {
        true => format!("{prefix}{}.{:09}", status.stx_btime.tv_sec, status.stx_btime.tv_nsec),
        false => format!("{prefix}unknown"),
    })
}

/// Reads the file in the directory of a volume. One without an id counts as missing.
pub(crate) fn read(dir: &Path) -> Result<Option<Identity>, Error> {
    let path = dir.join(FILE);
    match fs::read(&path) {
        Ok(bytes) => Ok(Identity::parse(&String::from_utf8_lossy(&bytes))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::file("read", &path)(error)),
    }
}

pub(crate) fn remove(dir: &Path) -> Result<(), Error> {
    let path = dir.join(FILE);
    match fs::remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(Error::file("remove", &path)).and_then(|()| crate::disk::sync(dir)),
    }
}
