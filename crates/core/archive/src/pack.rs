//! Packing of trees as tar.

use std::io::Write;
use std::path::Path;

use crate::entry::{Entry, EntryKind};
use crate::stat::base_name;
use crate::walk::{VisitedFile, walk};
use crate::writer::{ContentError, TarWriter};
use crate::xattrs::OverlayAttributes;
use crate::{Error, Root};

/// Options of [`Root::pack`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PackOptions {
    pub top: TopEntry,
    pub mounts: MountPolicy,
}

/// The name of the tree's topmost directory or file in the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopEntry {
    /// The last component of the path, as in `docker cp`: `.` if the path ends in `/.`, and `/` for the root.
    BaseName,
    /// `.`, so that the archive includes owner, mode and times of the directory.
    Dot,
    /// No entry: the archive starts with the directory's content.
    Omitted,
}

/// The treatment of mount points inside the tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MountPolicy {
    /// Mounted file systems are included.
    Cross,
    /// Mount points are packed as empty files and directories.
    Empty,
}

impl Root {
    /// Writes the file or tree at a path as a complete tar archive, and flushes it. Blocks.
    ///
    /// A symbolic link at the end of the path is followed only if the path ends in `/` or `/.`. A file that grows
    /// during packing is truncated to its initial size, and one that shrinks is padded with zeros. Files that are
    /// removed meanwhile are skipped, as are sockets.
    pub fn pack(&self, path: &Path, packing: PackOptions, out: impl Write) -> Result<(), Error> {
        self.pack_with_time(path, packing, None, out)
    }

    /// As [`Root::pack`]; with `mtime_seconds`, all entries have that modification time.
    pub fn pack_with_time(
        &self,
        path: &Path,
        packing: PackOptions,
        mtime_seconds: Option<i64>,
        out: impl Write,
    ) -> Result<(), Error> {
        let PackOptions { top, mounts } = packing;
        let location = self.locate(path)?;
        let name = base_name(path);
        let prefix = match top {
            TopEntry::BaseName => Some(name.as_encoded_bytes()),
            TopEntry::Dot => Some(&b"."[..]),
            TopEntry::Omitted => None,
        };
        let mut writer = TarWriter::new(out);
        walk(&location, path, mounts == MountPolicy::Cross, &mut |visited| {
            pack_one(&mut writer, visited, prefix, self.overlay, mtime_seconds)
        })?;
        writer.finish().map_err(Error::Write)
    }
}

fn pack_one<W: Write>(
    writer: &mut TarWriter<W>,
    visited: &VisitedFile<'_>,
    prefix: Option<&[u8]>,
    overlay: OverlayAttributes,
    mtime_seconds: Option<i64>,
) -> Result<(), Error> {
    if prefix.is_none() && visited.path.is_empty() {
        return Ok(());
    }
    let Some((mut entry, file)) = visited.read_entry_with(overlay)? else { return Ok(()) };
    prefix_paths(&mut entry, prefix);
    entry.mtime = mtime_seconds.map_or(entry.mtime, |seconds| (seconds, 0));
    writer.write_header(&entry).map_err(Error::Write)?;
    match file {
        None => Ok(()),
        Some(file) => writer.write_content(file, entry.size).map_err(|error| match error {
            ContentError::Read(error) => {
                Error::from_io("read", Path::new(&*String::from_utf8_lossy(&entry.path)))(error)
            }
            ContentError::Write(error) => Error::Write(error),
        }),
    }
}

/// Prepends the name of the topmost entry to the entry's paths. Paths of directories end in a slash.
fn prefix_paths(entry: &mut Entry, prefix: Option<&[u8]>) {
    let prefixed = |path: &[u8]| match prefix {
        None => path.to_vec(),
        Some(b"/") => [b"/", path].concat(),
        Some(prefix) if path.is_empty() => prefix.to_vec(),
        Some(prefix) => [prefix, b"/", path].concat(),
    };
    entry.path = prefixed(&entry.path);
    if entry.kind == EntryKind::HardLink {
        entry.link = prefixed(&entry.link);
    }
    if entry.kind == EntryKind::Directory && !entry.path.ends_with(b"/") {
        entry.path.push(b'/');
    }
}
