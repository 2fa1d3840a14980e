//! Packing of the writable layer of a container as the layer of an image.

use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::entry::{Entry, EntryKind};
use crate::reader::padding_bytes;
use crate::walk::{VisitedFile, walk};
use crate::writer::encode_header;
use crate::{Error, Root};

/// The name of a whiteout in an image: this prefix, and the name of the deleted file.
const WHITEOUT_PREFIX: &[u8] = b".wh.";
/// The entry that marks its directory as opaque.
const OPAQUE: &[u8] = b".wh..wh..opq";

/// Receives a tar stream in its order. The content of files is separate, so that it need not be copied.
pub trait LayerSink {
    /// Receives headers and padding.
    fn segment(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Receives the content of a file, of which exactly `size` bytes are part of the stream.
    fn content(&mut self, path: &Path, size: u64, file: &mut dyn Read) -> io::Result<()>;
}

impl Root {
    /// Packs an upper directory of overlayfs: its whiteouts and opaque directories become those of an image.
    ///
    /// Files that were modified after `mtime_max`, in seconds since 1970, get that time in the archive. Blocks.
    pub fn pack_layer(&self, mtime_max: Option<i64>, sink: &mut dyn LayerSink) -> Result<(), Error> {
        let top = self.locate(Path::new("/."))?;
        walk(&top, Path::new("/"), false, &mut |visited| {
            if visited.path.is_empty() { Ok(()) } else { pack_one(visited, mtime_max, sink) }
        })?;
        sink.segment(&[0; 1024]).map_err(Error::Write)
    }
}

fn pack_one(
    visited: &VisitedFile<'_>,
    mtime_max: Option<i64>,
    sink: &mut dyn LayerSink,
) -> Result<(), Error> {
    if visited.is_whiteout() {
        let (directory, name) = split_name(visited.path);
        return write_marker(&[directory, WHITEOUT_PREFIX, name].concat(), sink);
    }
    let Some((mut entry, file)) = visited.read_entry()? else { return Ok(()) };
    let path = Path::new(std::ffi::OsStr::from_bytes(visited.path));
    if let Some(seconds) = mtime_max
        && entry.mtime > (seconds, 0)
    {
        entry.mtime = (seconds, 0);
    }
    let is_directory = entry.kind == EntryKind::Directory;
    if is_directory {
        entry.path.push(b'/');
    }
    sink.segment(&encode_header(&entry).map_err(Error::Write)?).map_err(Error::Write)?;
    if let Some(mut file) = file {
        sink.content(path, entry.size, &mut file).map_err(Error::Write)?;
        sink.segment(&[0; 512][..padding_bytes(entry.size) as usize]).map_err(Error::Write)?;
    }
    if is_directory && visited.is_opaque() {
        write_marker(&[&entry.path, OPAQUE].concat(), sink)?;
    }
    Ok(())
}

/// Splits a path after its last slash.
fn split_name(path: &[u8]) -> (&[u8], &[u8]) {
    path.split_at(path.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1))
}

/// Writes an empty file without an owner or a time of its own.
fn write_marker(path: &[u8], sink: &mut dyn LayerSink) -> Result<(), Error> {
    let entry = Entry::new(EntryKind::File, path.to_vec());
    sink.segment(&encode_header(&entry).map_err(Error::Write)?).map_err(Error::Write)
}
