//! The headers of archives. They are written by hand: if a library changed one byte, every service would be updated.

use image_reference::ProjectArchive;

use crate::Entry;

pub(crate) const BLOCK_BYTES: usize = 512;
/// The start of the name of an entry that removes a path of a lower layer.
pub(crate) const WHITEOUT_PREFIX: &str = ".wh.";
/// The largest number that seven octal digits can express.
const OCTAL_ID_MAX: u32 = 0o7_777_777;
const OWNER_NAME_BYTES: usize = 31;
const NAME_BYTES: usize = 100;

#[derive(Default)]
struct Record<'a> {
    name: &'a str,
    link: &'a str,
    owner_name: &'a str,
    type_flag: u8,
    mode: u32,
    uid: u32,
}

/// Appends the headers that precede the content of an entry.
pub(crate) fn write_entry(salt: &str, path: &str, entry: &Entry, size_bytes: u64, tar: &mut Vec<u8>) {
    let mut name = format!("{}/{path}", ProjectArchive::CONTENT);
    if *entry == Entry::Whiteout {
        name.insert_str(name.rfind('/').map_or(0, |slash| slash + 1), WHITEOUT_PREFIX);
    }
    let plain = Record {
        name: name.trim_end_matches('/'),
        link: "",
        owner_name: salt.get(..OWNER_NAME_BYTES).unwrap_or(salt),
        type_flag: b'0',
        mode: 0o755,
        uid: 0,
    };
    let record = match entry {
        Entry::Directory => Record { type_flag: b'5', ..plain },
        Entry::PrivateDirectory(private) => {
            Record { type_flag: b'5', mode: private.mode, uid: private.uid, ..plain }
        }
        Entry::File { private: Some(private), .. } => {
            Record { mode: private.mode, uid: private.uid, ..plain }
        }
        Entry::File { is_executable: false, .. } | Entry::Whiteout => Record { mode: 0o644, ..plain },
        Entry::File { is_executable: true, .. } => plain,
        Entry::Symlink(link) => Record { type_flag: b'2', link, ..plain },
    };
    for (type_flag, text) in [(b'L', record.name), (b'K', record.link)] {
        if text.len() > NAME_BYTES {
            Record { name: "././@LongLink", type_flag, ..Record::default() }.write(text.as_bytes(), tar);
        }
    }
    record.write_header(size_bytes, tar);
}

/// Appends a file that describes the entries, and is not among them.
pub(crate) fn write_metadata(name: &str, content: &[u8], tar: &mut Vec<u8>) {
    Record { name, type_flag: b'0', mode: 0o644, ..Record::default() }.write(content, tar);
}

/// Returns the bytes that complete the last block of some content.
pub(crate) fn padding(size_bytes: u64) -> Vec<u8> {
    vec![0; (size_bytes.next_multiple_of(BLOCK_BYTES as u64) - size_bytes) as usize]
}

impl Record<'_> {
    /// Appends a header in the format of GNU tar. The time is 0, since nodes set their own.
    fn write_header(&self, size: u64, tar: &mut Vec<u8>) {
        let (mode, uid) = (self.mode, self.uid.min(OCTAL_ID_MAX));
        let numbers = format!("{mode:07o}\0{uid:07o}\0{0:07o}\0{size:011o}\0{0:011o}\0{1:8}", 0, "");
        let mut header = [0; BLOCK_BYTES];
        for (offset, text) in [
            (0, self.name),
            (100, numbers.as_str()),
            (157, self.link),
            (257, "ustar  "),
            (265, self.owner_name),
        ] {
            let length = text.len().min(NAME_BYTES);
            header[offset..offset + length].copy_from_slice(&text.as_bytes()[..length]);
        }
        if self.uid > OCTAL_ID_MAX {
            // The highest bit marks a binary number.
            header[108..116].copy_from_slice(&(u64::from(self.uid) | (1 << 63)).to_be_bytes());
        }
        header[156] = self.type_flag;
        let checksum: u32 = header.iter().copied().map(u32::from).sum();
        header[148..155].copy_from_slice(format!("{checksum:06o}\0").as_bytes());
        tar.extend_from_slice(&header);
    }

    fn write(&self, content: &[u8], tar: &mut Vec<u8>) {
        self.write_header(content.len() as u64, tar);
        tar.extend_from_slice(content);
        tar.extend(padding(content.len() as u64));
    }
}
