//! Unpacking of a layer's tar stream into a lower directory for overlayfs.
//!
//! Whiteouts are converted from the OCI format to that of overlayfs. Symbolic links are resolved inside the directory.
//! Entries that would escape from it and layers that exceed the limits are rejected.

mod compression;
mod limits;
mod read_ahead;
mod tree;

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use archive::{Entry, EntryKind, TarReader, TrailingData};
use nix::errno::Errno;
use nix::sys::stat::SFlag;
use registry_client::{Digest, Digester};

pub use self::compression::decompress;
pub use self::limits::Limits;
pub(crate) use self::limits::{CountingReader, LimitedReader};
use self::read_ahead::ReadAhead;
use self::tree::{EntryLocation, Tree};
use crate::{disk, tar_split};

/// The attribute by which a directory of overlayfs hides the content of lower layers.
pub(crate) const OPAQUE_XATTR: &str = "trusted.overlay.opaque";
const OPAQUE: &str = ".wh..wh..opq";
const AUFS_PREFIX: &str = ".wh..wh.";
pub(crate) const WHITEOUT_PREFIX: &str = ".wh.";
/// `PATH_MAX` of Linux.
const PATH_BYTES_MAX: usize = 4096;
const COPY_BYTES: usize = 128 << 10;
/// The writeback of larger files starts during the unpacking, which shortens the final sync. Smaller ones are cheaper to
/// write together.
const WRITEBACK_BYTES_MIN: u64 = 128 << 10;

/// An error of unpacking a layer or archive.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An entry is invalid, or would escape from the directory.
    #[error("refused archive entry {path:?}: {reason}")]
    InvalidEntry {
        /// The path of the archive's entry.
        path: String,
        reason: &'static str,
    },
    #[error("refused archive entry {path:?}: it is nested deeper than {depth_max} directories")]
    TooDeep {
        /// The directory of the archive's entry.
        path: PathBuf,
        depth_max: usize,
    },
    #[error(
        "the archive unpacks to more than {bytes_max} bytes; if you trust it, raise max-layer-size of the daemon"
    )]
    TooManyBytes { bytes_max: u64 },
    #[error(
        "the archive has more than {entries_max} entries; if you trust it, raise max-layer-size of the daemon"
    )]
    TooManyEntries { entries_max: u64 },
    #[error(
        "the archive unpacks to more than {ratio_max} times its size; if you trust it, set max-layer-size of the daemon"
    )]
    CompressionRatio { ratio_max: u64 },
    #[error("read archive")]
    Read(#[source] io::Error),
    #[error("write {}", .path.display())]
    Write { path: PathBuf, source: io::Error },
}

impl Error {
    /// Converts an `errno`. Some of them are caused by an invalid entry.
    fn from_errno(path: &Path) -> impl Fn(Errno) -> Self + use<> {
        let path = path.to_owned();
        move |errno| {
            let refused = |reason| Self::InvalidEntry { path: path.display().to_string(), reason };
            match errno {
                Errno::ELOOP => refused("its path contains a loop of symbolic links"),
                Errno::ENOTDIR => refused("its path leads through a file that is not a directory"),
                Errno::EEXIST => refused("its path leads through a dangling symbolic link"),
                Errno::ENAMETOOLONG => refused("it has a name longer than 255 bytes"),
                _ => Self::Write { path: path.clone(), source: errno.into() },
            }
        }
    }

    /// Converts an error of a reader. Readers wrap this type in `io::Error`, from which it is extracted again.
    pub(crate) fn from_io(error: io::Error) -> Self {
        match error.downcast::<Self>() {
            Ok(error) => error,
            Err(other) => Self::Read(other),
        }
    }
}

/// The properties of an unpacked layer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct UnpackedLayer {
    /// The digest of the uncompressed tar stream.
    pub(crate) diff_id: Digest,
    /// The size of the uncompressed tar stream.
    pub(crate) tar_bytes: u64,
    /// The size of the files.
    pub(crate) size_bytes: u64,
}

/// Unpacks a layer, which may be compressed, into an empty directory, and writes its skeleton.
///
/// Reads `compressed` up to its end, so that a digest over it is complete.
pub(crate) fn layer(
    compressed: Box<dyn Read + Send + '_>,
    digester: Digester,
    directory: &Path,
    skeleton_path: &Path,
    limits: Limits,
) -> Result<UnpackedLayer, Error> {
    let (mut compressed, count) = CountingReader::new(compressed);
    let unpacked = std::thread::scope(|scope| {
        let decompressed = decompress(&mut compressed).map_err(Error::from_io)?;
        let limited = LimitedReader::new(decompressed, count, limits.layer_bytes_max, limits);
        // Decompression takes about as long as hashing and writing.
        let tar = ReadAhead::spawn(scope, limited).map_err(Error::Read)?;
        unpack_tar(tar, digester, directory, skeleton_path, limits)
    })?;
    io::copy(&mut compressed, &mut io::sink()).map_err(Error::from_io)?;
    Ok(unpacked)
}

fn unpack_tar(
    decompressed: ReadAhead,
    digester: Digester,
    directory: &Path,
    skeleton_path: &Path,
    limits: Limits,
) -> Result<UnpackedLayer, Error> {
    let mut decompressed = HashingReader { inner: decompressed, digester, count: 0 };
    let skeleton = tar_split::NamedFile::create(skeleton_path).map_err(Error::from_io)?;
    let mut unpacking = LayerUnpacker {
        stream: TarReader::with_observer(&mut decompressed, tar_split::SkeletonWriter::new(skeleton)),
        tree: Tree::open(directory)?,
        directory_times: Vec::new(),
        size_bytes: 0,
        buffer: vec![0; COPY_BYTES],
    };
    unpacking.run(limits)?;
    let LayerUnpacker { stream, size_bytes, .. } = unpacking;
    stream.observer.finish().map_err(Error::from_io)?;
    Ok(UnpackedLayer { diff_id: decompressed.digester.finish(), tar_bytes: decompressed.count, size_bytes })
}

struct HashingReader<R> {
    inner: R,
    digester: Digester,
    count: u64,
}

impl<R: Read> Read for HashingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.digester.update(&buffer[..count]);
        self.count += count as u64;
        Ok(count)
    }
}

struct LayerUnpacker<R, W: Write> {
    stream: TarReader<R, tar_split::SkeletonWriter<W>>,
    tree: Tree,
    /// Modification times of directories, which are set at the end because adding files changes them.
    directory_times: Vec<(PathBuf, (i64, u32))>,
    size_bytes: u64,
    buffer: Vec<u8>,
}

impl<R: Read, W: Write> LayerUnpacker<R, W> {
    fn run(&mut self, limits: Limits) -> Result<(), Error> {
        let mut entries: u64 = 0;
        while let Some(entry) = self.stream.next().map_err(Error::from_io)? {
            entries += 1;
            if entries > limits.entries_max {
                return Err(Error::TooManyEntries { entries_max: limits.entries_max });
            }
            self.unpack_entry(&entry)?;
        }
        self.stream.finish(TrailingData::ReadAll).map_err(Error::from_io)?;
        for (path, time) in std::mem::take(&mut self.directory_times).into_iter().rev() {
            let location = self.tree.locate(&path)?;
            // A later entry may have replaced the directory.
            if location.file_type()? == Some(SFlag::S_IFDIR) {
                location.set_time(time)?;
            }
        }
        Ok(())
    }

    fn unpack_entry(&mut self, entry: &Entry) -> Result<(), Error> {
        let path = sanitize_path(&entry.path)?;
        let name = path.file_name().unwrap_or_default().as_bytes();
        if name == OPAQUE.as_bytes() {
            let directory = path.parent().unwrap_or(Path::new("")).to_owned();
            self.tree.locate(&path)?;
            return self.tree.locate(&directory)?.set_opaque();
        }
        if name.starts_with(AUFS_PREFIX.as_bytes()) {
            return Ok(());
        }
        match name.strip_prefix(WHITEOUT_PREFIX.as_bytes()) {
            Some(b"" | b"." | b"..") => {
                Err(invalid_entry(&entry.path, "it is a whiteout without a valid name"))
            }
            Some(hidden) => self.create_whiteout(&path.with_file_name(OsStr::from_bytes(hidden))),
            None if path.as_os_str().is_empty() => self.set_root_metadata(entry),
            None => self.create_entry(entry, &path),
        }
    }

    /// Creates a whiteout, which hides a file of lower layers. It does not hide files of this layer.
    fn create_whiteout(&mut self, path: &Path) -> Result<(), Error> {
        let location = self.tree.locate(path)?;
        match location.file_type()? {
            None => self
                .tree
                .create_replacing(&location, |location| location.create_special_file(SFlag::S_IFCHR, (0, 0))),
            Some(SFlag::S_IFDIR) => location.set_opaque(),
            Some(_) => Ok(()),
        }
    }

    fn set_root_metadata(&mut self, entry: &Entry) -> Result<(), Error> {
        if entry.kind != EntryKind::Directory {
            return Err(invalid_entry(&entry.path, "it replaces the root directory"));
        }
        self.set_metadata(entry, &self.tree.locate_root(), Path::new(""))
    }

    fn create_entry(&mut self, entry: &Entry, path: &Path) -> Result<(), Error> {
        let location = self.tree.locate(path)?;
        match entry.kind {
            EntryKind::File => return self.create_file(entry, &location, path),
            EntryKind::Directory => self.create_directory(&location)?,
            EntryKind::Symlink => {
                self.tree.create_replacing(&location, |location| location.create_symlink(&entry.link))?
            }
            EntryKind::HardLink => return self.create_hard_link(entry, &location),
            EntryKind::CharDevice => self.tree.create_replacing(&location, |location| {
                location.create_special_file(SFlag::S_IFCHR, entry.device)
            })?,
            EntryKind::BlockDevice => self.tree.create_replacing(&location, |location| {
                location.create_special_file(SFlag::S_IFBLK, entry.device)
            })?,
            EntryKind::Fifo => self.tree.create_replacing(&location, |location| {
                location.create_special_file(SFlag::S_IFIFO, (0, 0))
            })?,
        }
        self.set_metadata(entry, &location, path)
    }

    fn create_file(&mut self, entry: &Entry, location: &EntryLocation, path: &Path) -> Result<(), Error> {
        let mut file = self.tree.create_replacing(location, EntryLocation::create_file)?;
        self.stream.observer.file_content(path, entry.size).map_err(Error::from_io)?;
        loop {
            let count = self.stream.read(&mut self.buffer).map_err(Error::from_io)?;
            if count == 0 {
                break;
            }
            let result = file.write_all(&self.buffer[..count]);
            result.map_err(|source| Error::Write { path: location.path().to_owned(), source })?;
        }
        self.size_bytes += entry.size;
        if entry.size >= WRITEBACK_BYTES_MIN {
            disk::start_writeback(&file);
        }
        drop(file);
        self.set_metadata(entry, location, path)
    }

    fn create_directory(&mut self, location: &EntryLocation) -> Result<(), Error> {
        match location.create_directory() {
            Ok(()) => Ok(()),
            Err(Errno::EEXIST) if location.file_type()? == Some(SFlag::S_IFDIR) => Ok(()),
            Err(Errno::EEXIST) => {
                let was_whiteout = location.is_whiteout()?;
                self.tree.create_replacing(location, EntryLocation::create_directory)?;
                if was_whiteout { location.set_opaque() } else { Ok(()) }
            }
            Err(errno) => Err(Error::from_errno(location.path())(errno)),
        }
    }

    fn create_hard_link(&mut self, entry: &Entry, location: &EntryLocation) -> Result<(), Error> {
        let target = self.tree.locate(&sanitize_path(&entry.link)?)?;
        match target.file_type()? {
            None => {
                return Err(invalid_entry(
                    &entry.path,
                    "it is a hard link to a file that is not in the archive",
                ));
            }
            Some(SFlag::S_IFDIR) => {
                return Err(invalid_entry(&entry.path, "it is a hard link to a directory"));
            }
            Some(_) => {}
        }
        if target.path() == location.path() {
            return Ok(());
        }
        self.tree.create_replacing(location, |location| location.create_hard_link(&target))
    }

    /// Sets the metadata of a file. The owner comes first: `chown(2)` clears set-uid bits and file capabilities.
    fn set_metadata(&mut self, entry: &Entry, location: &EntryLocation, path: &Path) -> Result<(), Error> {
        location.set_owner(entry)?;
        if entry.kind != EntryKind::Symlink {
            location.set_mode(entry.mode)?;
        }
        for (name, value) in &entry.xattrs {
            set_xattr(location, name, value)?;
        }
        let time = entry.mtime;
        if entry.kind == EntryKind::Directory {
            self.directory_times.push((path.to_owned(), time));
            return Ok(());
        }
        location.set_time(time)
    }
}

/// Sets an extended attribute, except those of overlayfs: a redirect could show one file of a layer under another's
/// name.
fn set_xattr(location: &EntryLocation, name: &[u8], value: &[u8]) -> Result<(), Error> {
    if name.starts_with(b"trusted.overlay.") || name.starts_with(b"user.overlay.") {
        return Ok(());
    }
    match location.set_xattr(name, value) {
        // Attributes that the file system or kernel of this host does not support are skipped.
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOTSUP | libc::EPERM | libc::EINVAL)) => {
            tracing::debug!(path = %location.path().display(), name = %String::from_utf8_lossy(name), %error, "skipping unsupported attribute");
            Ok(())
        }
        other => other.map_err(|source| Error::Write { path: location.path().to_owned(), source }),
    }
}

fn invalid_entry(path: &[u8], reason: &'static str) -> Error {
    Error::InvalidEntry { path: String::from_utf8_lossy(path).into_owned(), reason }
}

/// Sanitizes the path of an entry: the result is relative to the root directory, even if the path starts with `/`.
/// Fails if the path contains `..`.
pub(crate) fn sanitize_path(path: &[u8]) -> Result<PathBuf, Error> {
    if path.len() > PATH_BYTES_MAX {
        return Err(invalid_entry(&path[..64], "its name is longer than 4096 bytes"));
    }
    if path.contains(&0) {
        return Err(invalid_entry(path, "its name contains a zero byte"));
    }
    let mut sanitized = PathBuf::new();
    for part in path.split(|byte| *byte == b'/') {
        match part {
            b"" | b"." => {}
            b".." => return Err(invalid_entry(path, "it leads out of the archive with \"..\"")),
            name => sanitized.push(OsStr::from_bytes(name)),
        }
    }
    Ok(sanitized)
}
