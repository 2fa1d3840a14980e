//! The tar file of an archive, which is produced while it is read.

use std::collections::{VecDeque, btree_map};
use std::fs::File;
use std::io::{self, Read, Take};
use std::mem;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};

use engine_json::ProjectFile;
use image_reference::Digester;
use tokio::io::{AsyncRead, ReadBuf};

use crate::{Entry, Error, Tree, header};

/// Everything that determines a tar file, except for the content of its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Layout {
    pub salt: String,
    pub tree: Tree,
    /// The bytes after the last entry.
    pub trailer: Vec<u8>,
}

/// The tar file of an archive. It has one file open at a time, and its errors contain an [`Error`].
pub struct TarStream {
    salt: String,
    entries: btree_map::IntoIter<String, Entry>,
    /// The entries of the archive as they were packed, sorted by path; empty while they are being packed.
    packed: Vec<ProjectFile>,
    trailer: Vec<u8>,
    /// Headers and padding, which precede `content`.
    pending: VecDeque<u8>,
    content: Option<Content>,
}

impl TarStream {
    pub(crate) fn new(Layout { salt, tree, trailer }: Layout, packed: Vec<ProjectFile>) -> Self {
        Self { salt, entries: tree.into_iter(), packed, trailer, pending: VecDeque::new(), content: None }
    }

    /// Completes the present entry, and begins the next one or the trailer. Returns `false` at the end.
    fn advance(&mut self) -> Result<bool, Error> {
        let mut bytes = self.content.take().map(Content::finish).transpose()?.unwrap_or_default();
        if let Some((path, entry)) = self.entries.next() {
            if let Entry::File { source, .. } = &entry {
                let index = self.packed.binary_search_by(|file| file.path.cmp(&path)).ok();
                self.content = Some(Content::open(source, index.map(|index| self.packed[index].clone()))?);
            }
            let size_bytes = self.content.as_ref().map_or(0, |content| content.size_bytes);
            header::write_entry(&self.salt, &path, &entry, size_bytes, &mut bytes);
        } else {
            bytes.extend(mem::take(&mut self.trailer));
        }
        self.pending = bytes.into();
        Ok(!self.pending.is_empty())
    }
}

impl Read for TarStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.pending.is_empty() && !buffer.is_empty() {
            let count = self.content.as_mut().map_or(Ok(0), |content| content.read(buffer));
            let count = count.map_err(io::Error::other)?;
            if count > 0 || !self.advance().map_err(io::Error::other)? {
                return Ok(count);
            }
        }
        self.pending.read(buffer)
    }
}

/// Each call blocks for one read of a local file, which suits only clients.
impl AsyncRead for TarStream {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Ready(self.get_mut().read(buffer.initialize_unfilled()).map(|count| buffer.advance(count)))
    }
}

/// The content of a regular file. What is appended after its packing is left out, so that a growing log is no error.
struct Content {
    path: PathBuf,
    file: Take<File>,
    size_bytes: u64,
    /// The digest that it had when it was packed, and that of the bytes which were read now.
    digests: Option<(String, Digester)>,
}

impl Content {
    fn open(path: &Path, packed: Option<ProjectFile>) -> Result<Self, Error> {
        let failed = |source| Error::File { path: path.to_owned(), source };
        let file = File::open(path).map_err(failed)?;
        let (size_bytes, digests) = match packed {
            Some(packed) => (packed.size, Some((packed.digest, Digester::default()))),
            None => (file.metadata().map_err(failed)?.len(), None),
        };
        Ok(Self { path: path.to_owned(), file: file.take(size_bytes), size_bytes, digests })
    }

    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, Error> {
        let count =
            self.file.read(buffer).map_err(|source| Error::File { path: self.path.clone(), source })?;
        if let Some((_, digester)) = &mut self.digests {
            digester.update(&buffer[..count]);
        }
        Ok(count)
    }

    /// Returns the padding that follows it.
    fn finish(self) -> Result<Vec<u8>, Error> {
        let is_same = self.digests.is_none_or(|(packed, digester)| digester.finish().to_string() == packed);
        if self.file.limit() > 0 || !is_same {
            return Err(Error::Changed(self.path));
        }
        Ok(header::padding(self.size_bytes))
    }
}
