//! The validated entries that a sender offers.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use nix::errno::Errno;

use crate::connection::{Message, Peer};
use crate::entry::{Entry, Kind};
use crate::{DEPTH_MAX, Error, SYMLINKS_MAX};

const PATH_BYTES_MAX: usize = 4095;
/// The memory that an attribute takes in addition to its name and value.
const XATTR_OVERHEAD_BYTES: usize = 64;

/// Limits for a listing, which the receiver keeps in memory.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub entries_max: usize,
    /// For all paths, link targets and extended attributes together.
    pub metadata_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { entries_max: 2_000_000, metadata_bytes_max: 512 << 20 }
    }
}

/// Entries with distinct, relative paths. Each follows its directory, and a hard link its file.
#[derive(Default)]
pub(crate) struct Listing {
    pub entries: Vec<Entry>,
    positions: HashMap<OsString, usize>,
}

impl Listing {
    pub(crate) fn receive(peer: &mut Peer, limits: Limits) -> Result<Self, Error> {
        let (mut listing, mut bytes) = (Self::default(), 0);
        loop {
            let Message::Stat(stat) = peer.receive()? else { return Err(Error::UnexpectedPacket) };
            let Some(stat) = stat else { return Ok(listing) };
            let xattrs =
                stat.xattrs.iter().map(|(name, value)| name.len() + value.len() + XATTR_OVERHEAD_BYTES);
            bytes += stat.path.len() + stat.link_name.len() + xattrs.sum::<usize>();
            if bytes > limits.metadata_bytes_max {
                return Err(Error::Limit {
                    limit: limits.metadata_bytes_max,
                    unit: "bytes of names and attributes",
                });
            }
            if listing.entries.len() == limits.entries_max {
                return Err(Error::Limit { limit: limits.entries_max, unit: "files" });
            }
            listing.push(stat.into())?;
        }
    }

    fn push(&mut self, entry: Entry) -> Result<(), Error> {
        let path = entry.path.as_os_str().as_bytes();
        let invalid = |reason| {
            let path = OsStr::from_bytes(&path[..path.len().min(PATH_BYTES_MAX)]).into();
            Err(Error::InvalidEntry { path, reason })
        };
        let names = || path.split(|byte| *byte == b'/');
        if path.len() > PATH_BYTES_MAX || names().count() > DEPTH_MAX + 1 {
            return invalid("the path is too long");
        }
        if path.contains(&0) || names().any(|name| matches!(name, b"" | b"." | b"..")) {
            return invalid("the path is not relative and normalized");
        }
        let parent = entry.path.parent().filter(|parent| !parent.as_os_str().is_empty());
        if parent.is_some_and(|parent| self.kind(parent) != Some(&Kind::Directory)) {
            return invalid("its parent is no listed directory");
        }
        if let Kind::HardLink(first) = &entry.kind
            && !matches!(self.kind(first), Some(Kind::File { .. }))
        {
            return invalid("it is a hard link to no listed file");
        }
        if self.positions.insert(entry.path.clone().into(), self.entries.len()).is_some() {
            return invalid("it is listed twice");
        }
        self.entries.push(entry);
        Ok(())
    }

    pub(crate) fn position(&self, path: &Path) -> Option<usize> {
        self.positions.get(path.as_os_str()).copied()
    }

    fn kind(&self, path: &Path) -> Option<&Kind> {
        Some(&self.entries[self.position(path)?].kind)
    }

    /// Returns the position of the regular file that a path leads to, with the top of the listing as `/`.
    pub(crate) fn find_file(&self, path: &Path) -> Result<Option<usize>, Error> {
        let (mut resolved, mut links) = (PathBuf::new(), 0);
        let mut remaining: Vec<Component<'_>> = path.components().rev().collect();
        while let Some(component) = remaining.pop() {
            match component {
                Component::Normal(name) => resolved.push(name),
                Component::ParentDir => _ = resolved.pop(),
                Component::RootDir => resolved.clear(),
                Component::CurDir | Component::Prefix(_) => {}
            }
            match self.kind(&resolved) {
                Some(Kind::Symlink(_)) if links == SYMLINKS_MAX => {
                    return Err(Error::file("read", path)(Errno::ELOOP));
                }
                Some(Kind::Symlink(target)) => {
                    links += 1;
                    resolved.pop();
                    remaining.extend(Path::new(target).components().rev());
                }
                None if !resolved.as_os_str().is_empty() => return Ok(None),
                Some(_) | None => {}
            }
        }
        match self.kind(&resolved) {
            Some(Kind::File { .. }) => Ok(self.position(&resolved)),
            Some(Kind::HardLink(first)) => Ok(self.position(first)),
            Some(_) | None => {
                Err(Error::InvalidEntry { path: path.to_owned(), reason: "it is no regular file" })
            }
        }
    }
}
