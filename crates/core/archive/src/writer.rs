//! A tar writer.
//!
//! Headers have the POSIX `ustar` format. Values that do not fit are written as PAX records in an extension header.

use std::io::{self, BufWriter, Read, Write};

use crate::entry::{Entry, EntryKind};
use crate::reader::padding_bytes;

/// The largest user or group id that fits into a header.
const HEADER_ID_MAX: u32 = 0o777_7777;
/// The largest size or time that fits into a header.
const HEADER_SIZE_MAX: u64 = 0o777_7777_7777;
const COPY_BYTES: usize = 128 << 10;

pub(crate) struct TarWriter<W: Write> {
    /// The buffer serves the many short headers. Writes of content that are as long as it bypass it.
    out: BufWriter<W>,
    buffer: Vec<u8>,
}

impl<W: Write> TarWriter<W> {
    pub(crate) fn new(out: W) -> Self {
        Self { out: BufWriter::with_capacity(COPY_BYTES, out), buffer: vec![0; COPY_BYTES] }
    }

    /// Writes the header of an entry, preceded by an extension header if necessary.
    pub(crate) fn write_header(&mut self, entry: &Entry) -> io::Result<()> {
        self.out.write_all(&encode_header(entry)?)
    }

    /// Writes exactly `size` bytes of content. A file that grew is truncated, and one that shrank is padded with zeros.
    pub(crate) fn write_content(&mut self, mut content: impl Read, size: u64) -> Result<(), ContentError> {
        let (mut remaining, mut is_ended) = (size, false);
        while remaining > 0 {
            let length = self.buffer.len().min(usize::try_from(remaining).unwrap_or(usize::MAX));
            let count = match content.read(&mut self.buffer[..length]) {
                _ if is_ended => length,
                Ok(0) => {
                    (is_ended, _) = (true, self.buffer.fill(0));
                    continue;
                }
                Ok(count) => count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(ContentError::Read(error)),
            };
            self.out.write_all(&self.buffer[..count]).map_err(ContentError::Write)?;
            remaining -= count as u64;
        }
        self.write_padding(size).map_err(ContentError::Write)
    }

    /// Writes the end-of-archive marker, and flushes.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.out.write_all(&[0; 1024])?;
        self.out.flush()
    }

    fn write_padding(&mut self, size: u64) -> io::Result<()> {
        self.out.write_all(&[0; 512][..padding_bytes(size) as usize])
    }
}

/// An error of copying a file into the archive.
pub(crate) enum ContentError {
    Read(io::Error),
    Write(io::Error),
}

/// Returns the header of an entry, preceded by an extension header if necessary.
pub(crate) fn encode_header(entry: &Entry) -> io::Result<Vec<u8>> {
    let extension = pax_records(entry);
    let mut bytes = Vec::new();
    if !extension.is_empty() {
        let mut header = tar::Header::new_ustar();
        set_truncated_name(&mut header, b"pax");
        header.set_entry_type(tar::EntryType::XHeader);
        header.set_mode(0o644);
        header.set_size(extension.len() as u64);
        header.set_cksum();
        bytes.extend_from_slice(header.as_bytes());
        bytes.extend_from_slice(&extension);
        bytes.resize(bytes.len().next_multiple_of(512), 0);
    }
    bytes.extend_from_slice(build_header(entry)?.as_bytes());
    Ok(bytes)
}

fn build_header(entry: &Entry) -> io::Result<tar::Header> {
    let mut header = tar::Header::new_ustar();
    set_truncated_name(&mut header, &entry.path);
    let field = &mut header.as_old_mut().linkname;
    let length = entry.link.len().min(field.len());
    field[..length].copy_from_slice(&entry.link[..length]);
    header.set_entry_type(match entry.kind {
        EntryKind::File => tar::EntryType::Regular,
        EntryKind::HardLink => tar::EntryType::Link,
        EntryKind::Symlink => tar::EntryType::Symlink,
        EntryKind::CharDevice => tar::EntryType::Char,
        EntryKind::BlockDevice => tar::EntryType::Block,
        EntryKind::Directory => tar::EntryType::Directory,
        EntryKind::Fifo => tar::EntryType::Fifo,
    });
    header.set_mode(entry.mode);
    header.set_uid(u64::from(entry.uid.min(HEADER_ID_MAX)));
    header.set_gid(u64::from(entry.gid.min(HEADER_ID_MAX)));
    header.set_size(if entry.size > HEADER_SIZE_MAX { 0 } else { entry.size });
    header.set_mtime(u64::try_from(entry.mtime.0).unwrap_or(0).min(HEADER_SIZE_MAX));
    header.set_device_major(entry.device.0)?;
    header.set_device_minor(entry.device.1)?;
    header.set_cksum();
    Ok(header)
}

/// Writes a name, truncated if necessary. The extension header then has all of it.
fn set_truncated_name(header: &mut tar::Header, name: &[u8]) {
    let field = &mut header.as_old_mut().name;
    let length = name.len().min(field.len());
    field[..length].copy_from_slice(&name[..length]);
}

/// Returns the PAX records for values that do not fit into the header.
fn pax_records(entry: &Entry) -> Vec<u8> {
    let Entry { kind: _, path, link, size, mode: _, uid, gid, mtime, device: _, xattrs } = entry;
    let mut records = Vec::new();
    let mut add = |key: &[u8], value: &[u8]| push_pax_record(&mut records, key, value);
    // The fields have 100 bytes. The encoding of other than ASCII characters in them is not defined.
    let is_plain = |text: &[u8]| text.len() <= 100 && text.is_ascii();
    if !is_plain(path) {
        add(b"path", path);
    }
    if !is_plain(link) {
        add(b"linkpath", link);
    }
    if *size > HEADER_SIZE_MAX {
        add(b"size", size.to_string().as_bytes());
    }
    if *uid > HEADER_ID_MAX {
        add(b"uid", uid.to_string().as_bytes());
    }
    if *gid > HEADER_ID_MAX {
        add(b"gid", gid.to_string().as_bytes());
    }
    let (seconds, nanoseconds) = *mtime;
    if nanoseconds > 0 || u64::try_from(seconds).map_or(true, |seconds| seconds > HEADER_SIZE_MAX) {
        add(b"mtime", format_time(seconds, nanoseconds).as_bytes());
    }
    for (name, value) in xattrs {
        add(&[b"SCHILY.xattr.", name.as_slice()].concat(), value);
    }
    records
}

/// Appends a PAX record `LENGTH KEY=VALUE\n`, where the length includes its own digits.
fn push_pax_record(records: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    let rest = key.len() + value.len() + 3;
    let mut length = rest + 1;
    while length != rest + length.to_string().len() {
        length = rest + length.to_string().len();
    }
    records.extend_from_slice(format!("{length} ").as_bytes());
    records.extend_from_slice(key);
    records.push(b'=');
    records.extend_from_slice(value);
    records.push(b'\n');
}

/// Formats seconds with a fraction, as [`parse_time`](crate::reader::parse_time) reads them.
fn format_time(seconds: i64, nanoseconds: u32) -> String {
    let text = match (seconds, nanoseconds) {
        (seconds, 0) => return seconds.to_string(),
        (-1, nanoseconds) => format!("-0.{:09}", 1_000_000_000 - nanoseconds),
        (..0, nanoseconds) => format!("{}.{:09}", seconds + 1, 1_000_000_000 - nanoseconds),
        (_, nanoseconds) => format!("{seconds}.{nanoseconds:09}"),
    };
    text.trim_end_matches('0').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reader::parse_time;

    #[test]
    fn pax_record_length_includes_its_own_digits() {
        for (value, expected) in [(1, "6 k=v"), (4, "9 k=v"), (5, "11 k=v"), (93, "99 k=v"), (94, "101 k=v")]
        {
            let mut records = Vec::new();
            push_pax_record(&mut records, b"k", &vec![b'v'; value]);
            let text = String::from_utf8(records).unwrap();
            assert!(text.starts_with(expected), "{text}");
            assert_eq!(text.len(), text.split(' ').next().unwrap().parse::<usize>().unwrap());
        }
    }

    #[test]
    fn timestamps_round_trip() {
        for time in [(0, 0), (12, 500_000_000), (-1, 1), (-2, 750_000_000), (1 << 40, 7), (-5, 0)] {
            assert_eq!(parse_time(&format_time(time.0, time.1)), Some(time), "{time:?}");
        }
    }
}
