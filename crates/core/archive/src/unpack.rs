//! Extraction of tar archives.

use std::io::{self, BufReader, Read};
use std::path::Path;

use crate::entry::EntryKind;
use crate::extract::{Extractor, sanitize_path};
use crate::reader::{TarReader, TrailingData};
use crate::{Error, Root};

/// The buffer serves the many short reads of headers. Reads of content that are at least this long bypass it.
const INPUT_BYTES: usize = 64 << 10;

/// Options of [`Root::unpack`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnpackOptions {
    pub owner: Owner,
    pub replace: Replace,
    /// The treatment of an entry for the directory that is unpacked into.
    pub top: TopMetadata,
}

/// The owner of unpacked files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The owner named in the archive.
    FromArchive,
    /// The same owner for all files.
    Fixed { uid: u32, gid: u32 },
}

/// Which existing files an archive may replace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replace {
    /// Any file or directory.
    Anything,
    /// A directory cannot replace a file, nor a file a directory.
    SameKind,
}

/// The source of owner, mode and times of the directory that is unpacked into.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopMetadata {
    /// The directory keeps them.
    Keep,
    /// They are taken from the archive, if it has an entry for the directory.
    FromArchive,
}

impl Root {
    /// Unpacks an uncompressed tar stream into an existing directory. Blocks.
    ///
    /// Symbolic links are resolved inside this root. After an error, files that were already unpacked remain.
    pub fn unpack(&self, path: &Path, input: impl Read, unpacking: UnpackOptions) -> Result<(), Error> {
        let mut reader = TarReader::new(BufReader::with_capacity(INPUT_BYTES, input));
        self.extract_entries(path, &mut reader, unpacking)?;
        reader.finish(TrailingData::PaddingOnly).or_else(|error| match error.kind() {
            // The archive is complete; only its padding is missing.
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => Ok(()),
            _ => Err(Error::Read(error)),
        })
    }

    /// Like [`Root::unpack`], but fails if the archive lacks its end marker, or the stream fails after it. That is where
    /// a decompressor verifies its checksum.
    pub fn unpack_complete(
        &self,
        path: &Path,
        input: impl Read,
        unpacking: UnpackOptions,
    ) -> Result<(), Error> {
        let mut reader = TarReader::new(BufReader::with_capacity(INPUT_BYTES, input));
        self.extract_entries(path, &mut reader, unpacking)?;
        reader
            .require_end_marker()
            .and_then(|()| reader.finish(TrailingData::PaddingOnly))
            .map_err(Error::Read)
    }

    fn extract_entries(
        &self,
        path: &Path,
        reader: &mut TarReader<impl Read>,
        unpacking: UnpackOptions,
    ) -> Result<(), Error> {
        let UnpackOptions { owner, replace, top } = unpacking;
        let mut extractor = Extractor::new(self, path, owner, replace)?;
        while let Some(entry) = reader.next().map_err(Error::Read)? {
            let relative_path = sanitize_path(&entry.path)?;
            if !relative_path.as_os_str().is_empty() {
                extractor.extract(&entry, &relative_path, reader)?;
            } else if entry.kind != EntryKind::Directory {
                return Err(Error::invalid_entry(
                    &entry.path,
                    "it replaces the directory that is unpacked into",
                ));
            } else if top == TopMetadata::FromArchive {
                extractor.set_top_metadata(&entry)?;
            }
        }
        extractor.finish()
    }
}
