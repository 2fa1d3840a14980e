//! The record of what a mirror contains, and its difference to a listing. Pure.

use std::ffi::OsStr;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::entry::{Entry, Kind};
use crate::listing::Listing;

/// An entry of the previous transfer.
pub(crate) struct Record<'a> {
    pub path: &'a Path,
    pub is_directory: bool,
    fingerprint: u64,
}

/// Returns a hash of all metadata. If another compiler changes the function, files are transferred once more.
fn fingerprint(entry: &Entry) -> u64 {
    let mut hasher = DefaultHasher::new();
    entry.hash(&mut hasher);
    hasher.finish()
}

/// Encodes each entry as its fingerprint, a byte that marks directories, its path and a zero.
pub(crate) fn encode(header: &[u8], listing: &Listing) -> Vec<u8> {
    let mut bytes = header.to_vec();
    for entry in &listing.entries {
        bytes.extend_from_slice(&fingerprint(entry).to_le_bytes());
        bytes.push(u8::from(entry.kind == Kind::Directory));
        bytes.extend_from_slice(entry.path.as_os_str().as_bytes());
        bytes.push(0);
    }
    bytes
}

/// Returns `None` if the index is malformed, or has another header.
pub(crate) fn decode<'a>(header: &[u8], bytes: &'a [u8]) -> Option<Vec<Record<'a>>> {
    let (mut records, mut rest) = (Vec::new(), bytes.strip_prefix(header)?);
    while !rest.is_empty() {
        let ([fingerprint @ .., kind], tail) = rest.split_first_chunk::<9>()?;
        let end = tail.iter().position(|byte| *byte == 0)?;
        let path = Path::new(OsStr::from_bytes(&tail[..end]));
        records.push(Record {
            path,
            is_directory: *kind != 0,
            fingerprint: u64::from_le_bytes(*fingerprint),
        });
        rest = &tail[end + 1..];
    }
    Some(records)
}

/// The changes that make a mirror equal to a listing, apart from the metadata of directories.
pub(crate) struct Difference<'a> {
    /// Entries before their directories.
    pub removed: Vec<Record<'a>>,
    /// Positions in the listing, ascending.
    pub created: Vec<usize>,
}

/// Files are replaced and never rewritten, which would change their other names too.
pub(crate) fn difference<'a>(records: Vec<Record<'a>>, listing: &Listing) -> Difference<'a> {
    let mut is_kept = vec![false; listing.entries.len()];
    let mut removed = Vec::new();
    for record in records {
        let is_current = |position: &usize| {
            let entry = &listing.entries[*position];
            if entry.kind == Kind::Directory {
                return record.is_directory;
            }
            let has_new_file = matches!(&entry.kind, Kind::HardLink(first)
                if listing.position(first).is_none_or(|first| !is_kept[first]));
            !has_new_file && entry.identifies_content() && fingerprint(entry) == record.fingerprint
        };
        match listing.position(record.path).filter(is_current) {
            Some(position) => is_kept[position] = true,
            None => removed.push(record),
        }
    }
    removed.reverse();
    Difference { removed, created: (0..is_kept.len()).filter(|position| !is_kept[*position]).collect() }
}
