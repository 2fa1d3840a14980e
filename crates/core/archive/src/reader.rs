//! A tar reader with bounded memory.
//!
//! Only the header fields are parsed by the crate `tar`. Its reader loads extension headers (long names, PAX records)
//! of any length into memory, and does not pass on headers and padding as they are. Both are needed here: archives may
//! be hostile, and an [`Observer`] records all bytes outside of file contents, from which the archive can be
//! reassembled exactly.

use std::io::{self, Read};

use crate::entry::{Entry, EntryKind};

const BLOCK_BYTES: usize = 512;
/// Limit for the long names and attributes of one entry. Linux allows 4 KiB per path and 64 KiB per attribute.
const EXTENSION_BYTES_MAX: u64 = 1 << 20;
/// Limit for the padding after the end-of-archive marker. Writers pad archives to a multiple of their record size.
const PADDING_BYTES_MAX: u64 = 1 << 20;

/// How much is read after the end-of-archive marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrailingData {
    /// Everything up to the end of the stream, so that a digest over it is complete.
    ReadAll,
    /// Only the padding that writers add.
    PaddingOnly,
}

/// A receiver of the raw bytes of an archive that are not file content: headers and padding.
pub trait Observer {
    /// Called with the next bytes, in the order of the archive.
    fn segment(&mut self, bytes: &[u8]) -> io::Result<()>;
}

/// An [`Observer`] that ignores everything.
pub struct NoObserver;

impl Observer for NoObserver {
    fn segment(&mut self, _bytes: &[u8]) -> io::Result<()> {
        Ok(())
    }
}

/// A reader of tar archives. [`TarReader::next`] returns the next entry; [`Read`] then reads the content of that entry.
pub struct TarReader<R, O = NoObserver> {
    reader: R,
    pub observer: O,
    content_remaining: u64,
    padding: u64,
    has_read_end_marker: bool,
}

#[derive(Default)]
struct Extensions {
    path: Option<Vec<u8>>,
    link: Option<Vec<u8>>,
    size: Option<u64>,
    uid: Option<u32>,
    gid: Option<u32>,
    mtime: Option<(i64, u32)>,
    xattrs: Vec<(Vec<u8>, Vec<u8>)>,
}

impl<R: Read> TarReader<R> {
    pub fn new(reader: R) -> Self {
        Self::with_observer(reader, NoObserver)
    }
}

impl<R: Read, O: Observer> TarReader<R, O> {
    /// Creates a reader that passes all bytes outside of file contents to an observer.
    pub fn with_observer(reader: R, observer: O) -> Self {
        Self { reader, observer, content_remaining: 0, padding: 0, has_read_end_marker: false }
    }

    /// Returns the next entry, skipping unread content of the current one.
    #[allow(
        clippy::should_implement_trait,
        reason = "an iterator could not give out content between its items"
    )]
    pub fn next(&mut self) -> io::Result<Option<Entry>> {
        let mut extensions = Extensions::default();
        let mut is_extended = false;
        let mut extension_bytes = 0_u64;
        loop {
            self.skip_content()?;
            let Some(header) = self.read_header()? else {
                return if is_extended {
                    Err(corrupt("it ends after an extension header"))
                } else {
                    Ok(None)
                };
            };
            let size = parse_number(&header.as_old().size, header.entry_size(), "size")?;
            if matches!(header.entry_type().as_byte(), b'x' | b'L' | b'K') {
                extension_bytes = extension_bytes.saturating_add(size);
                if is_extended && extension_bytes > EXTENSION_BYTES_MAX {
                    return Err(corrupt("the extension headers of an entry are longer than 1 MiB"));
                }
            }
            match header.entry_type().as_byte() {
                // Global PAX headers hold comments, or defaults that no current writer uses.
                b'g' => {
                    self.read_extension(size)?;
                    continue;
                }
                b'x' => extensions.read_pax(&self.read_extension(size)?)?,
                b'L' => extensions.path = Some(truncate_at_nul(self.read_extension(size)?)),
                b'K' => extensions.link = Some(truncate_at_nul(self.read_extension(size)?)),
                _ => {
                    let entry = parse_entry(&header, size, extensions)?;
                    self.content_remaining = entry.size;
                    self.padding = padding_bytes(entry.size);
                    return Ok(Some(entry));
                }
            }
            is_extended = true;
        }
    }

    /// Reads the bytes after the end-of-archive marker, so that the writer of the stream does not block or get `EPIPE`.
    pub fn finish(&mut self, tail: TrailingData) -> io::Result<()> {
        let limit = match tail {
            TrailingData::ReadAll => u64::MAX,
            TrailingData::PaddingOnly => PADDING_BYTES_MAX,
        };
        self.skip(limit).map(drop)
    }

    /// Fails if the stream has ended without the end-of-archive marker, which alone shows that no entry is missing.
    pub(crate) fn require_end_marker(&self) -> io::Result<()> {
        if self.has_read_end_marker { Ok(()) } else { Err(corrupt("it is cut off before its end marker")) }
    }

    fn skip_content(&mut self) -> io::Result<()> {
        let (remaining, padding) = (self.content_remaining, self.padding);
        (self.content_remaining, self.padding) = (0, 0);
        if self.skip(remaining)? < remaining {
            return Err(corrupt("it ends inside a file"));
        }
        // The docker client ends build contexts without it if it has added a Dockerfile.
        self.skip(padding).map(drop)
    }

    /// Skips up to `count` bytes, and returns how many were skipped before the end of the stream.
    fn skip(&mut self, count: u64) -> io::Result<u64> {
        let mut buffer = [0; 8 << 10];
        let mut skipped = 0;
        while skipped < count {
            let length = usize::try_from(count - skipped).unwrap_or(usize::MAX).min(buffer.len());
            let read = read_fully(&mut self.reader, &mut buffer[..length])?;
            self.observer.segment(&buffer[..read])?;
            skipped += read as u64;
            if read < length {
                break;
            }
        }
        Ok(skipped)
    }

    fn read_header(&mut self) -> io::Result<Option<tar::Header>> {
        let mut header = tar::Header::new_old();
        let count = read_fully(&mut self.reader, header.as_mut_bytes())?;
        if count == 0 {
            return Ok(None);
        }
        self.observer.segment(&header.as_bytes()[..count])?;
        if count < BLOCK_BYTES {
            return Err(corrupt("it ends inside a header"));
        }
        if header.as_bytes().iter().all(|byte| *byte == 0) {
            self.has_read_end_marker = true;
            return Ok(None);
        }
        let bytes = header.as_bytes();
        let sum = bytes[..148].iter().chain(&bytes[156..]).map(|byte| u32::from(*byte)).sum::<u32>();
        if header.cksum().ok() != Some(sum + 8 * u32::from(b' ')) {
            return Err(corrupt("wrong header checksum"));
        }
        Ok(Some(header))
    }

    fn read_extension(&mut self, size: u64) -> io::Result<Vec<u8>> {
        if size > EXTENSION_BYTES_MAX {
            return Err(corrupt("an extension header is longer than 1 MiB"));
        }
        let mut bytes = vec![0; (size + padding_bytes(size)) as usize];
        let count = read_fully(&mut self.reader, &mut bytes)?;
        self.observer.segment(&bytes[..count])?;
        if count < bytes.len() {
            return Err(corrupt("it ends inside an extension header"));
        }
        bytes.truncate(size as usize);
        Ok(bytes)
    }
}

impl<R: Read, O> Read for TarReader<R, O> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len().min(usize::try_from(self.content_remaining).unwrap_or(usize::MAX));
        if length == 0 {
            return Ok(0);
        }
        let count = self.reader.read(&mut buffer[..length])?;
        if count == 0 {
            return Err(corrupt("it ends inside a file"));
        }
        self.content_remaining -= count as u64;
        Ok(count)
    }
}

fn parse_entry(header: &tar::Header, size: u64, extensions: Extensions) -> io::Result<Entry> {
    let Extensions { path, link, size: pax_size, uid, gid, mtime, xattrs } = extensions;
    let path = path.unwrap_or_else(|| header.path_bytes().into_owned());
    let kind = match header.entry_type().as_byte() {
        b'\0' if path.ends_with(b"/") => EntryKind::Directory,
        b'0' | b'\0' | b'7' => EntryKind::File,
        b'1' => EntryKind::HardLink,
        b'2' => EntryKind::Symlink,
        b'3' => EntryKind::CharDevice,
        b'4' => EntryKind::BlockDevice,
        b'5' => EntryKind::Directory,
        b'6' => EntryKind::Fifo,
        b'S' => return Err(corrupt("sparse files are not supported; write the archive without them")),
        other => return Err(corrupt(&format!("unknown entry type {:?}", char::from(other)))),
    };
    let device = match kind {
        EntryKind::CharDevice | EntryKind::BlockDevice => {
            (device_number(header.device_major())?, device_number(header.device_minor())?)
        }
        EntryKind::File
        | EntryKind::HardLink
        | EntryKind::Symlink
        | EntryKind::Directory
        | EntryKind::Fifo => (0, 0),
    };
    let size = pax_size.unwrap_or(size);
    if size > i64::MAX as u64 {
        return Err(corrupt("a file larger than any filesystem holds"));
    }
    let old = header.as_old();
    Ok(Entry {
        kind,
        link: link.unwrap_or_else(|| header.link_name_bytes().unwrap_or_default().into_owned()),
        // Headers of other types may have a size, but no content follows them.
        size: if kind == EntryKind::File { size } else { 0 },
        mode: to_u32(parse_number(&old.mode, header.mode().map(u64::from), "mode")?)? & 0o7777,
        uid: uid.map_or_else(|| to_u32(parse_number(&old.uid, header.uid(), "uid")?), Ok)?,
        gid: gid.map_or_else(|| to_u32(parse_number(&old.gid, header.gid(), "gid")?), Ok)?,
        mtime: match mtime {
            Some(time) => time,
            None => (i64::try_from(parse_number(&old.mtime, header.mtime(), "mtime")?).unwrap_or(0), 0),
        },
        device,
        xattrs,
        path,
    })
}

/// Parses a numeric header field. Some writers leave fields empty that do not apply, which means zero.
fn parse_number(raw: &[u8], parsed: io::Result<u64>, field: &str) -> io::Result<u64> {
    if raw.iter().all(|byte| matches!(byte, 0 | b' ')) {
        return Ok(0);
    }
    parsed.map_err(|_| corrupt(&format!("bad {field} field")))
}

fn to_u32(value: u64) -> io::Result<u32> {
    u32::try_from(value).map_err(|_| corrupt("an owner or mode is out of range"))
}

fn device_number(value: io::Result<Option<u32>>) -> io::Result<u32> {
    value.ok().flatten().ok_or_else(|| corrupt("a device without numbers"))
}

impl Extensions {
    /// Parses PAX records: `LENGTH KEY=VALUE\n`, where the length includes its own digits.
    fn read_pax(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        let bad = || corrupt("bad PAX record");
        while !bytes.is_empty() {
            let space = bytes.iter().position(|byte| *byte == b' ').ok_or_else(bad)?;
            let digits = std::str::from_utf8(&bytes[..space]).map_err(|_| bad())?;
            let length: usize = digits.parse().map_err(|_| bad())?;
            if length <= space + 1 || length > bytes.len() || bytes[length - 1] != b'\n' {
                return Err(bad());
            }
            let record = &bytes[space + 1..length - 1];
            let equals = record.iter().position(|byte| *byte == b'=').ok_or_else(bad)?;
            self.apply_record(&record[..equals], &record[equals + 1..])?;
            bytes = &bytes[length..];
        }
        Ok(())
    }

    fn apply_record(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        const XATTR: &[u8] = b"SCHILY.xattr.";
        let text = || std::str::from_utf8(value).map_err(|_| corrupt("bad PAX number"));
        match key {
            b"path" => self.path = Some(value.to_vec()),
            b"linkpath" => self.link = Some(value.to_vec()),
            b"size" => self.size = Some(text()?.parse().map_err(|_| corrupt("bad PAX size"))?),
            b"uid" => self.uid = Some(text()?.parse().map_err(|_| corrupt("bad PAX uid"))?),
            b"gid" => self.gid = Some(text()?.parse().map_err(|_| corrupt("bad PAX gid"))?),
            b"mtime" => self.mtime = Some(parse_time(text()?).ok_or_else(|| corrupt("bad PAX mtime"))?),
            _ if key.starts_with(b"GNU.sparse.") => {
                return Err(corrupt("sparse files are not supported; write the archive without them"));
            }
            _ if key.starts_with(XATTR) => self.xattrs.push((key[XATTR.len()..].to_vec(), value.to_vec())),
            _ => {}
        }
        Ok(())
    }
}

/// Parses seconds with an optional fraction. Before 1970 the fraction is negative, too: `-1.25` is 1.25 s before 1970.
pub(crate) fn parse_time(text: &str) -> Option<(i64, u32)> {
    let (integer, fraction) = text.split_once('.').unwrap_or((text, ""));
    let seconds: i64 = integer.parse().ok()?;
    if !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let digits: String = fraction.chars().chain("000000000".chars()).take(9).collect();
    let nanoseconds: u32 = digits.parse().ok()?;
    match (integer.starts_with('-'), nanoseconds) {
        (true, 1..) => Some((seconds.checked_sub(1)?, 1_000_000_000 - nanoseconds)),
        (_, _) => Some((seconds, nanoseconds)),
    }
}

fn truncate_at_nul(mut bytes: Vec<u8>) -> Vec<u8> {
    if let Some(end) = bytes.iter().position(|byte| *byte == 0) {
        bytes.truncate(end);
    }
    bytes
}

/// Returns the number of bytes that pad content to a multiple of the block size.
pub(crate) fn padding_bytes(size: u64) -> u64 {
    size.wrapping_neg() % BLOCK_BYTES as u64
}

fn read_fully(reader: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut done = 0;
    while done < buffer.len() {
        match reader.read(&mut buffer[done..]) {
            Ok(0) => break,
            Ok(count) => done += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(done)
}

fn corrupt(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("corrupt tar archive: {reason}"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read_all(archive: &[u8]) -> io::Result<usize> {
        let mut reader = TarReader::new(archive);
        let mut entries = 0;
        while reader.next()?.is_some() {
            io::copy(&mut reader, &mut io::sink())?;
            entries += 1;
        }
        Ok(entries)
    }

    fn header(kind: u8, size: u64) -> Vec<u8> {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::new(kind));
        header.set_path("f").unwrap();
        header.set_size(size);
        header.set_cksum();
        header.as_bytes().to_vec()
    }

    fn entries_of(archive: &[u8]) -> io::Result<Vec<Entry>> {
        let mut reader = TarReader::new(archive);
        let mut entries = Vec::new();
        while let Some(entry) = reader.next()? {
            entries.push(entry);
        }
        Ok(entries)
    }

    fn archive_of(path: &str, content: &[u8]) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        builder.append_data(&mut header, path, content).unwrap();
        builder.into_inner().unwrap()
    }

    #[test]
    fn long_names_are_read_from_extension_headers() {
        let path = "d/".repeat(100) + "file";

        let entries = entries_of(&archive_of(&path, b"x")).unwrap();

        assert_eq!(entries[0].path, path.as_bytes());
        assert_eq!(entries[0].size, 1);
    }

    #[test]
    fn every_truncation_inside_an_entry_is_an_error() {
        let archive = archive_of("file", &[7; 700]);

        for length in 1..512 + 700 {
            assert!(entries_of(&archive[..length]).is_err(), "{length} bytes");
        }
        for length in 512 + 700..=512 + 1024 {
            assert_eq!(entries_of(&archive[..length]).unwrap().len(), 1, "only padding is missing");
        }
    }

    #[test]
    fn extension_that_claims_gigabytes_is_refused() {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::GNULongName);
        header.set_size(8 << 30);
        header.set_cksum();

        let error = entries_of(header.as_bytes()).unwrap_err();

        assert!(error.to_string().contains("longer than 1 MiB"), "{error}");
    }

    #[test]
    fn all_extension_headers_of_an_entry_share_a_limit() {
        let record = format!("524288 SCHILY.xattr.a={}\n", "x".repeat((512 << 10) - 23));
        let extension = [header(b'x', record.len() as u64), record.into_bytes()].concat();
        let entry = |count| [extension.repeat(count), header(b'0', 0)].concat();

        let error = entries_of(&entry(3)).unwrap_err();

        assert!(error.to_string().contains("of an entry are longer than 1 MiB"), "{error}");
        assert_eq!(entries_of(&entry(2).repeat(2)).unwrap().len(), 2);
    }

    #[test]
    fn times_before_1970_keep_their_fraction() {
        assert_eq!(parse_time("12.5"), Some((12, 500_000_000)));
        assert_eq!(parse_time("-1.25"), Some((-2, 750_000_000)));
        assert_eq!(parse_time("-0.25"), Some((-1, 750_000_000)));
        assert_eq!(parse_time("7"), Some((7, 0)));
        assert_eq!(parse_time("7.x"), None);
    }

    #[test]
    fn hostile_headers_are_refused() {
        let mut wrong_sum = header(b'0', 0);
        wrong_sum[0] = b'g';
        let cases = [
            (header(b'L', 8 << 30), "longer than 1 MiB"),
            (header(b'x', u64::MAX), "longer than 1 MiB"),
            (header(b'0', u64::MAX), "larger than any filesystem"),
            (header(b'0', 1 << 50), "ends inside a file"),
            (header(b'S', 0), "sparse"),
            (header(b'Z', 0), "unknown entry type"),
            (header(b'3', 0)[..511].to_vec(), "ends inside a header"),
            (wrong_sum, "checksum"),
        ];
        for (archive, expected) in cases {
            let error = read_all(&archive).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}: {expected}");
        }
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_without_panic(bytes in proptest::collection::vec(any::<u8>(), 0..2048)) {
            let _ = read_all(&bytes);
            let _ = entries_of(&bytes);
        }

        #[test]
        fn any_pax_record_is_read_without_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let _ = Extensions::default().read_pax(&bytes);
        }
    }
}
