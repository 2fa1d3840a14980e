//! The entries of a listing, and their encoding with the file modes of Go.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use archive::platform::{major, makedev, minor};
use buildkit_wire::Stat;

pub(crate) const NANOSECONDS_PER_SECOND: i64 = 1_000_000_000;
/// An extension of Drover: an attribute that changes with every write, also if size and modification time do not.
pub(crate) const VERSION_ATTRIBUTE: &str = "drover.version";

const DIRECTORY: u32 = 1 << 31;
const SYMLINK: u32 = 1 << 27;
const DEVICE: u32 = 1 << 26;
const FIFO: u32 = 1 << 25;
const CHARACTER: u32 = 1 << 21;
/// Setuid, setgid and the sticky bit, in Unix and in Go.
const SPECIAL_BITS: [(u32, u32); 3] = [(0o4000, 1 << 23), (0o2000, 1 << 22), (0o1000, 1 << 20)];

/// A file, directory or link.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Entry {
    pub path: PathBuf,
    pub kind: Kind,
    pub permissions: u32,
    pub modified_ns: i64,
    /// Sorted by name.
    pub xattrs: Vec<(String, Vec<u8>)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Directory,
    File {
        size_bytes: u64,
    },
    /// The target is no `PathBuf`, for which `a/` equals `a`.
    Symlink(OsString),
    /// A further name of an earlier file.
    HardLink(PathBuf),
    Fifo,
    CharDevice(u64),
    BlockDevice(u64),
}

impl Entry {
    pub(crate) fn size_bytes(&self) -> u64 {
        if let Kind::File { size_bytes } = self.kind { size_bytes } else { 0 }
    }

    /// Returns `true` if an equal entry has the same content. A time in whole seconds is no evidence: archives and
    /// reproducible builds give the same one to different versions of a file.
    pub(crate) fn identifies_content(&self) -> bool {
        self.size_bytes() == 0
            || self.modified_ns % NANOSECONDS_PER_SECOND != 0
            || self.xattrs.iter().any(|(name, _)| name == VERSION_ATTRIBUTE)
    }
}

impl From<Stat> for Entry {
    fn from(stat: Stat) -> Self {
        let Stat {
            path,
            mode,
            uid: _,
            gid: _,
            size,
            modified_ns,
            link_name,
            device_major,
            device_minor,
            xattrs,
        } = stat;
        let xattrs = Vec::from_iter(xattrs.into_iter().map(|(name, value)| (name, value.to_vec())));
        let link = OsString::from_vec(link_name.to_vec());
        let device = makedev(device_major.unsigned_abs(), device_minor.unsigned_abs());
        let kind = match mode & (DIRECTORY | SYMLINK | DEVICE | FIFO) {
            DIRECTORY => Kind::Directory,
            SYMLINK => Kind::Symlink(link),
            FIFO => Kind::Fifo,
            DEVICE if mode & CHARACTER != 0 => Kind::CharDevice(device),
            DEVICE => Kind::BlockDevice(device),
            _ if link.is_empty() => Kind::File { size_bytes: size.unsigned_abs() },
            _ => Kind::HardLink(link.into()),
        };
        let special: u32 = SPECIAL_BITS.iter().filter(|(_, go)| mode & go != 0).map(|(unix, _)| unix).sum();
        Self {
            path: OsString::from_vec(path.to_vec()).into(),
            kind,
            permissions: (mode & 0o777) | special,
            modified_ns,
            xattrs,
        }
    }
}

impl From<Entry> for Stat {
    fn from(entry: Entry) -> Self {
        let size = entry.size_bytes().cast_signed();
        let Entry { path, kind, permissions, modified_ns, xattrs } = entry;
        let (kind, link, device) = match kind {
            Kind::Directory => (DIRECTORY, OsString::new(), 0),
            Kind::File { size_bytes: _ } => (0, OsString::new(), 0),
            Kind::Symlink(target) => (SYMLINK, target, 0),
            Kind::HardLink(first) => (0, first.into(), 0),
            Kind::Fifo => (FIFO, OsString::new(), 0),
            Kind::CharDevice(device) => (DEVICE | CHARACTER, OsString::new(), device),
            Kind::BlockDevice(device) => (DEVICE, OsString::new(), device),
        };
        let special: u32 =
            SPECIAL_BITS.iter().filter(|(unix, _)| permissions & unix != 0).map(|(_, go)| go).sum();
        Self {
            path: path.into_os_string().into_vec().into(),
            mode: kind | special | (permissions & 0o777),
            uid: 0,
            gid: 0,
            size,
            modified_ns,
            link_name: link.into_vec().into(),
            device_major: major(device).cast_signed(),
            device_minor: minor(device).cast_signed(),
            xattrs: xattrs.into_iter().map(|(name, value)| (name, value.into())).collect(),
        }
    }
}
