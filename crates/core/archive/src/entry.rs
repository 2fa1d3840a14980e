//! The metadata of one entry of a tar archive.

use nix::sys::stat::{FileStat, SFlag};

use crate::platform::{self, major, minor};

/// The type of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    File,
    HardLink,
    Symlink,
    CharDevice,
    BlockDevice,
    Directory,
    Fifo,
}

impl EntryKind {
    /// Returns `None` for sockets, which tar cannot represent.
    pub(crate) fn from_stat(stat: &FileStat) -> Option<EntryKind> {
        match file_type(stat) {
            SFlag::S_IFREG => Some(EntryKind::File),
            SFlag::S_IFLNK => Some(EntryKind::Symlink),
            SFlag::S_IFCHR => Some(EntryKind::CharDevice),
            SFlag::S_IFBLK => Some(EntryKind::BlockDevice),
            SFlag::S_IFDIR => Some(EntryKind::Directory),
            SFlag::S_IFIFO => Some(EntryKind::Fifo),
            _ => None,
        }
    }
}

pub(crate) fn file_type(stat: &FileStat) -> SFlag {
    SFlag::from_bits_truncate(stat.st_mode & SFlag::S_IFMT.bits())
}

pub(crate) fn is_directory(stat: &FileStat) -> bool {
    file_type(stat) == SFlag::S_IFDIR
}

/// Returns `true` if both have the same device and inode number.
pub(crate) fn is_same_file(one: &FileStat, other: &FileStat) -> bool {
    (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino)
}

/// The metadata of one entry of a tar archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub kind: EntryKind,
    /// The path as written in the archive, not sanitized.
    pub path: Vec<u8>,
    /// The target of a symbolic link, or for a hard link the path of an earlier entry.
    pub link: Vec<u8>,
    /// Bytes of content; 0 for all types but files.
    pub size: u64,
    /// Permissions including the set-uid, set-gid and sticky bits.
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    /// Modification time: seconds since 1970, and nanoseconds.
    pub mtime: (i64, u32),
    /// Major and minor number; 0 for all types but devices.
    pub device: (u32, u32),
    /// Names and values of the extended attributes.
    pub xattrs: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Entry {
    /// Creates an empty entry that belongs to root.
    pub(crate) fn new(kind: EntryKind, path: Vec<u8>) -> Entry {
        Entry {
            kind,
            path,
            link: Vec::new(),
            size: 0,
            mode: 0o600,
            uid: 0,
            gid: 0,
            mtime: (0, 0),
            device: (0, 0),
            xattrs: Vec::new(),
        }
    }

    /// Creates an entry from the result of `stat(2)`. Link target and extended attributes are left empty.
    pub(crate) fn from_stat(kind: EntryKind, path: Vec<u8>, stat: &FileStat) -> Entry {
        let device = match kind {
            EntryKind::CharDevice | EntryKind::BlockDevice => {
                (major(platform::device(stat)) as u32, minor(platform::device(stat)) as u32)
            }
            EntryKind::File
            | EntryKind::HardLink
            | EntryKind::Symlink
            | EntryKind::Directory
            | EntryKind::Fifo => (0, 0),
        };
        Entry {
            kind,
            path,
            link: Vec::new(),
            size: if kind == EntryKind::File { u64::try_from(stat.st_size).unwrap_or(0) } else { 0 },
            mode: platform::permissions(stat),
            uid: stat.st_uid,
            gid: stat.st_gid,
            mtime: (stat.st_mtime, u32::try_from(stat.st_mtime_nsec).unwrap_or(0)),
            device,
            xattrs: Vec::new(),
        }
    }
}
