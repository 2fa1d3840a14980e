//! Reassembly of a layer's tar stream from its unpacked files, like tar-split.
//!
//! A file called the skeleton holds all bytes of the stream that are not file content: headers and padding. With it and
//! the unpacked files, the original stream can be written again with the same digest, without storing the content
//! twice. The format is our own, because nothing else reads these files.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use archive::Observer;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag};

use crate::unpack;

const SEGMENT: u8 = 0;
const FILE_CONTENT: u8 = 1;
/// The remedy for modified files. While the layer is stored, new images share it.
pub(crate) const REPAIR_ADVICE: &str =
    "remove all images with this layer and the build cache, then pull, load or build them again";
/// Limit for the size of a segment, so that a corrupt file cannot exhaust the memory.
const SEGMENT_BYTES_MAX: usize = 8 << 20;

/// A file that adds its path to errors. They pass through readers and writers that know only `io::Error`.
pub(crate) struct NamedFile {
    file: File,
    path: PathBuf,
}

impl NamedFile {
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        let path = path.to_owned();
        let file = File::create(&path).map_err(|source| with_path(&path, source))?;
        Ok(Self { file, path })
    }
}

fn with_path(path: &Path, source: io::Error) -> io::Error {
    io::Error::other(unpack::Error::Write { path: path.to_owned(), source })
}

impl Write for NamedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes).map_err(|source| with_path(&self.path, source))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// A writer of skeletons, which records a stream while it is read.
pub(crate) struct SkeletonWriter<W: Write> {
    /// Buffered, because each call of the encoder has a high fixed cost.
    out: BufWriter<DeflateEncoder<W>>,
    pending: Vec<u8>,
}

impl<W: Write> SkeletonWriter<W> {
    pub(crate) fn new(out: W) -> Self {
        Self { out: BufWriter::new(DeflateEncoder::new(out, Compression::fast())), pending: Vec::new() }
    }

    /// Records that the content of a file is next in the stream.
    pub(crate) fn file_content(&mut self, path: &Path, size: u64) -> io::Result<()> {
        self.flush_segment()?;
        self.write_record(FILE_CONTENT, path.as_os_str().as_bytes())?;
        self.out.write_all(&size.to_le_bytes())
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.flush_segment()?;
        self.out.into_inner()?.finish().map(drop)
    }

    fn flush_segment(&mut self) -> io::Result<()> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let pending = std::mem::take(&mut self.pending);
        self.write_record(SEGMENT, &pending)?;
        self.pending = pending;
        self.pending.clear();
        Ok(())
    }

    fn write_record(&mut self, kind: u8, bytes: &[u8]) -> io::Result<()> {
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        self.out.write_all(&[kind])?;
        self.out.write_all(&length.to_le_bytes())?;
        self.out.write_all(bytes)
    }
}

impl<W: Write> Observer for SkeletonWriter<W> {
    fn segment(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.pending.extend_from_slice(bytes);
        if self.pending.len() >= 1 << 20 { self.flush_segment() } else { Ok(()) }
    }
}

/// A part of a skeleton.
enum Record {
    Segment(Vec<u8>),
    FileContent { path: Vec<u8>, size: u64 },
}

/// Reads the next record of a decompressed skeleton. Returns `None` at its end.
fn read_record(skeleton: &mut impl Read) -> io::Result<Option<Record>> {
    let mut kind = [0];
    if skeleton.read(&mut kind)? == 0 {
        return Ok(None);
    }
    let mut length = [0; 4];
    skeleton.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > SEGMENT_BYTES_MAX {
        return Err(corrupt());
    }
    let mut bytes = vec![0; length];
    skeleton.read_exact(&mut bytes)?;
    match kind[0] {
        SEGMENT => Ok(Some(Record::Segment(bytes))),
        FILE_CONTENT => {
            let mut size = [0; 8];
            skeleton.read_exact(&mut size)?;
            Ok(Some(Record::FileContent { path: bytes, size: u64::from_le_bytes(size) }))
        }
        _ => Err(corrupt()),
    }
}

/// Reassembles the original stream from a skeleton and the files in `directory`.
pub(crate) fn reassemble(skeleton: impl Read, directory: &Path, mut out: impl Write) -> io::Result<()> {
    let mut skeleton = BufReader::new(DeflateDecoder::new(skeleton));
    let root = File::open(directory)?;
    while let Some(record) = read_record(&mut skeleton)? {
        match record {
            Record::Segment(bytes) => out.write_all(&bytes)?,
            Record::FileContent { path, size } => {
                copy_content(&root, OsStr::from_bytes(&path), size, &mut out)?
            }
        }
    }
    Ok(())
}

/// A reader of the original stream with zeros for the content of files, which lists the entries without reading files.
pub(crate) struct HeaderStream<R> {
    skeleton: BufReader<DeflateDecoder<R>>,
    record: Box<dyn Read>,
}

impl<R: Read> HeaderStream<R> {
    pub(crate) fn new(skeleton: R) -> Self {
        Self { skeleton: BufReader::new(DeflateDecoder::new(skeleton)), record: Box::new(io::empty()) }
    }
}

impl<R: Read> Read for HeaderStream<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.record.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            self.record = match read_record(&mut self.skeleton)? {
                Some(Record::Segment(bytes)) => Box::new(io::Cursor::new(bytes)),
                Some(Record::FileContent { size, .. }) => Box::new(io::repeat(0).take(size)),
                None => return Ok(0),
            };
        }
    }
}

fn copy_content(root: &File, path: &OsStr, size: u64, out: &mut impl Write) -> io::Result<()> {
    let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC).resolve(ResolveFlag::RESOLVE_IN_ROOT);
    // A later entry of the layer may have replaced the file by a device.
    let found = archive::path_resolution::openat2(root, path, how)?;
    let file = archive::path_resolution::reopen_regular(found, OFlag::O_RDONLY)?.ok_or_else(corrupt)?;
    if io::copy(&mut file.take(size), out)? < size {
        return Err(corrupt());
    }
    Ok(())
}

fn corrupt() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the layer's files were modified after it was unpacked; {REPAIR_ADVICE}"),
    )
}
