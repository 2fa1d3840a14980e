//! Writing of archives. Headers are written by hand: if a library changed one byte, every service would be updated.

use std::collections::BTreeMap;

use engine_json::{GitStatus, ProjectFile};
use image_reference::{Digest, ProjectArchive};

use crate::{Error, git_status, list};

const BLOCK_BYTES: usize = 512;
const OWNER_NAME_BYTES: usize = 31;
const NAME_BYTES: usize = 100;

/// Entries by their paths relative to the source, which has the empty path. Every directory has an entry.
pub type Tree = BTreeMap<String, Entry>;

/// An entry of a [`Tree`], with its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    Directory,
    File(Vec<u8>),
    Executable(Vec<u8>),
    Symlink(String),
}

/// An archive that is ready for its upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packed {
    pub archive: ProjectArchive,
    pub tar: Vec<u8>,
    pub files: Vec<ProjectFile>,
}

#[derive(Default)]
struct Record<'a> {
    name: &'a str,
    link: &'a str,
    owner_name: &'a str,
    type_flag: u8,
    mode: u32,
    content: &'a [u8],
}

/// Creates the archive of a stack. Its entries belong to root, and everybody can read them.
///
/// The secret `salt` keeps those who see the digest from testing guesses of the content. Nodes ignore its field.
pub fn pack(stack: &str, salt: &str, tree: &Tree) -> Result<Packed, Error> {
    finish(stack, write_tree(salt, tree))
}

/// Like [`pack`], with the status of each path, which a delivery needs. Managers below format 6 refuse such an archive.
pub fn pack_with_git_status(
    stack: &str,
    salt: &str,
    tree: &Tree,
    status_of: impl Fn(&str) -> GitStatus,
) -> Result<Packed, Error> {
    let mut tar = write_tree(salt, tree);
    let letters: Vec<u8> = tree.keys().map(|path| git_status::encode(status_of(path))).collect();
    Record { name: git_status::NAME, type_flag: b'0', mode: 0o644, content: &letters, ..Record::default() }
        .write(&mut tar);
    finish(stack, tar)
}

fn write_tree(salt: &str, tree: &Tree) -> Vec<u8> {
    let owner_name = salt.get(..OWNER_NAME_BYTES).unwrap_or(salt);
    let mut tar = Vec::new();
    for (path, entry) in tree {
        let name = format!("{}/{path}", ProjectArchive::CONTENT);
        let plain = Record {
            name: name.trim_end_matches('/'),
            type_flag: b'0',
            mode: 0o755,
            owner_name,
            ..Record::default()
        };
        let record = match entry {
            Entry::Directory => Record { type_flag: b'5', ..plain },
            Entry::File(content) => Record { mode: 0o644, content, ..plain },
            Entry::Executable(content) => Record { content, ..plain },
            Entry::Symlink(link) => Record { type_flag: b'2', link, ..plain },
        };
        for (type_flag, text) in [(b'L', record.name), (b'K', record.link)] {
            if text.len() > NAME_BYTES {
                let content = text.as_bytes();
                Record { name: "././@LongLink", type_flag, content, ..Record::default() }.write(&mut tar);
            }
        }
        record.write(&mut tar);
    }
    tar
}

fn finish(stack: &str, mut tar: Vec<u8>) -> Result<Packed, Error> {
    tar.resize(tar.len() + 2 * BLOCK_BYTES, 0);
    let files = list(tar.as_slice())?;
    Ok(Packed { archive: ProjectArchive::of_layer(stack, Digest::of(&tar)), tar, files })
}

impl Record<'_> {
    /// Appends a header in the format of GNU tar, and the content. The time is 0, since nodes set their own.
    fn write(&self, tar: &mut Vec<u8>) {
        let (mode, size) = (self.mode, self.content.len());
        let numbers = format!("{mode:07o}\0{0:07o}\0{0:07o}\0{size:011o}\0{0:011o}\0{1:8}", 0, "");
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
        header[156] = self.type_flag;
        let checksum: u32 = header.iter().copied().map(u32::from).sum();
        header[148..155].copy_from_slice(format!("{checksum:06o}\0").as_bytes());
        tar.extend_from_slice(&header);
        tar.extend_from_slice(self.content);
        tar.resize(tar.len().next_multiple_of(BLOCK_BYTES), 0);
    }
}
