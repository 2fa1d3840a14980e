//! Lists a directory for a snapshot.
//!
//! Each file is opened relative to the descriptor of its directory, so that a container that replaces a directory with a
//! symbolic link cannot add files of the host.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use nix::errno::Errno;
use nix::fcntl::{OFlag, openat, readlinkat};
use nix::sys::stat::Mode;
use rustic_core::ReadSourceEntry;
use rustic_core::jiff::Timestamp;
use rustic_core::repofile::{Metadata, Node, NodeType};

use super::mode;
use super::process::fail;
use crate::{Error, ErrorKind};

/// The path of the directory in each snapshot.
pub const ROOT: &str = "/data";
/// Leaves room below `PATH_MAX` for the destination of a restore.
const MAX_PATH_BYTES: usize = 3700;
/// A file that changed so recently can change again without a new ctime.
const CTIME_RESOLUTION_SECONDS: i64 = 2;

/// The first bytes of the blob of each directory.
const TREE_START: &[u8] = br#"{"nodes":["#;
/// Set once a file has contained them. A chunk can start at any offset.
pub static HAS_READ_TREE_START: AtomicBool = AtomicBool::new(false);

pub type Entry = ReadSourceEntry<Content>;

/// The content of a file. An error ends the process.
pub struct Content {
    path: PathBuf,
    reader: Box<dyn Read + Send>,
    /// The length of the part of [`TREE_START`] that the previous reads have matched.
    matched_bytes: usize,
}

impl Content {
    pub fn new(path: &Path, reader: impl Read + Send + 'static) -> Self {
        Self { path: path.to_owned(), reader: Box::new(reader), matched_bytes: 0 }
    }

    fn find_tree_start(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while let Some(expected) = TREE_START.get(self.matched_bytes) {
            let Some((first, rest)) = bytes.split_first() else { return Ok(()) };
            if first == expected {
                self.matched_bytes += 1;
                bytes = rest;
            } else {
                // The pattern has its first byte only once, so no match starts within a partial one.
                let searched = bytes;
                let size = bytes.skip_until(TREE_START[0])?;
                self.matched_bytes = usize::from(searched[size - 1] == TREE_START[0]);
            }
        }
        HAS_READ_TREE_START.store(true, Ordering::Relaxed);
        Ok(())
    }
}

impl Read for Content {
    /// Fills the buffer: the chunker permanently shrinks it to the size of a short read.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.reader.read(&mut buffer[filled..]) {
                Ok(0) => break,
                Ok(size) => filled += size,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => fail_to_read(&self.path, &error),
            }
        }
        self.find_tree_start(&buffer[..filled])?;
        Ok(filled)
    }
}

fn fail_to_read(path: &Path, error: &io::Error) -> ! {
    fail(Error::new(
        ErrorKind::Source,
        format!("read {:?}: {error}", path.strip_prefix(ROOT).unwrap_or(path)),
    ))
}

struct OpenDirectory {
    handle: File,
    path: PathBuf,
    remaining: std::vec::IntoIter<OsString>,
}

/// The entries of a directory, depth first and sorted. An error ends the process.
pub struct Walk {
    root: Option<PathBuf>,
    /// A further name in the root, and the absolute path of its file.
    extra_file: Option<(String, PathBuf)>,
    stack: Vec<OpenDirectory>,
    /// The size of the holes in the files up to now.
    pub hole_bytes: u64,
}

impl Walk {
    pub fn new(root: PathBuf, extra_file: Option<(String, PathBuf)>) -> Self {
        Self { root: Some(root), extra_file, stack: Vec::new(), hole_bytes: 0 }
    }

    fn visit(&mut self, handle: File, path: &Path) -> io::Result<Entry> {
        if path.as_os_str().len() > MAX_PATH_BYTES {
            return Err(Errno::ENAMETOOLONG.into());
        }
        let link = PathBuf::from(format!("/proc/self/fd/{}", handle.as_raw_fd()));
        let status = handle.metadata()?;
        let kind = node_type(&handle, &status)?;
        let mut metadata = metadata(&kind, &status);
        add_attributes(&mut metadata, &link)?;
        let mut open = None;
        if status.is_file() {
            self.hole_bytes += status.len().saturating_sub(status.blocks() * 512);
            open = Some(Content::new(path, File::open(&link)?.take(status.len())));
        } else if status.is_dir() {
            let names = fs::read_dir(&link)?.map(|entry| entry.map(|entry| entry.file_name()));
            let mut names = names.collect::<io::Result<Vec<OsString>>>()?;
            if self.stack.is_empty() {
                names.extend(self.extra_file.iter().map(|(name, _)| OsString::from(name)));
            }
            names.sort();
            names.dedup();
            self.stack.push(OpenDirectory { handle, path: path.to_owned(), remaining: names.into_iter() });
        }
        Ok(Entry {
            path: path.to_owned(),
            node: Node::new_node(path.file_name().unwrap_or_default(), kind, metadata),
            open,
        })
    }
}

impl Iterator for Walk {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        if let Some(root) = self.root.take() {
            // With the dot, only a directory opens.
            let entry = File::open(root.join(".")).and_then(|handle| self.visit(handle, Path::new(ROOT)));
            return Some(entry.unwrap_or_else(|error| fail_to_read(&root, &error)));
        }
        loop {
            let extra_file = self.extra_file.as_ref().filter(|_| self.stack.len() == 1);
            let directory = self.stack.last_mut()?;
            let Some(name) = directory.remaining.next() else {
                self.stack.pop();
                continue;
            };
            let path = directory.path.join(&name);
            let extra_file = extra_file.filter(|(extra, _)| name == extra.as_str());
            let entry = match openat(
                &directory.handle,
                extra_file.map_or(name.as_os_str(), |(_, file)| file.as_os_str()),
                OFlag::O_PATH | OFlag::O_NOFOLLOW,
                Mode::empty(),
            ) {
                Ok(handle) => self.visit(File::from(handle), &path),
                // It was removed from a directory that is in use.
                Err(Errno::ENOENT) => continue,
                Err(error) => Err(error.into()),
            };
            let entry = entry.unwrap_or_else(|error| fail_to_read(&path, &error));
            if entry.node.node_type != NodeType::Socket {
                return Some(entry);
            }
        }
    }
}

fn node_type(handle: &File, status: &fs::Metadata) -> io::Result<NodeType> {
    Ok(match status.file_type() {
        kind if kind.is_file() => NodeType::File,
        kind if kind.is_dir() => NodeType::Dir,
        kind if kind.is_symlink() => NodeType::from_link(Path::new(&readlinkat(handle, "")?)),
        kind if kind.is_block_device() => NodeType::Dev { device: status.rdev() },
        kind if kind.is_char_device() => NodeType::Chardev { device: status.rdev() },
        kind if kind.is_fifo() => NodeType::Fifo,
        _ => NodeType::Socket,
    })
}

fn metadata(kind: &NodeType, status: &fs::Metadata) -> Metadata {
    let now = Timestamp::now();
    let mtime = Timestamp::new(status.mtime(), status.mtime_nsec() as i32).ok();
    let ctime = Timestamp::new(status.ctime(), status.ctime_nsec() as i32).ok();
    let ctime = ctime.filter(|ctime| now.as_second() - ctime.as_second() > CTIME_RESOLUTION_SECONDS);
    let links = if status.is_dir() { 0 } else { status.nlink() };
    Metadata {
        mode: Some(mode::encode(kind, status.mode())),
        mtime,
        atime: mtime,
        // The current time matches no other snapshot, so that the next one reads the file again.
        ctime: Some(ctime.unwrap_or(now)),
        uid: Some(status.uid()),
        gid: Some(status.gid()),
        user: None,
        group: None,
        inode: status.ino(),
        device_id: if links > 1 { status.dev() } else { 0 },
        size: if status.is_file() { status.len() } else { 0 },
        links,
        extended_attributes: Vec::new(),
    }
}

fn add_attributes(metadata: &mut Metadata, link: &Path) -> io::Result<()> {
    let mut names: Vec<OsString> = match xattr::list_deref(link) {
        Err(error) if error.raw_os_error() == Some(Errno::EOPNOTSUPP as i32) => return Ok(()),
        names => names?.collect(),
    };
    // The label belongs to the policy of the host.
    names.retain(|name| name != "security.selinux");
    names.sort();
    for (index, name) in names.iter().enumerate() {
        // `rustic_core` does not export the type.
        let attribute = serde_json::json!({ "name": name.to_string_lossy(), "value": null });
        metadata.extended_attributes.push(serde_json::from_value(attribute)?);
        metadata.extended_attributes[index].value = xattr::get_deref(link, name)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rustic_core::repofile::Tree;

    use super::*;

    #[test]
    fn blob_of_a_directory_is_noticed_anywhere_in_a_file() {
        let (tree, _) = Tree { nodes: vec![Node::default()] }.serialize().unwrap();
        let tree = String::from_utf8(tree).unwrap();

        for (text, expected) in [
            (tree.clone(), true),
            (format!("before{tree}after"), true),
            (format!("{}{tree}after", &tree[..4]), true),
            (tree.replace("nodes", "no des"), false),
        ] {
            for size in 1..=text.len() {
                let mut content = Content::new(Path::new("file"), io::Cursor::new(text.clone()));
                let mut buffer = vec![0; size];
                while content.read(&mut buffer).unwrap() > 0 {}

                assert_eq!(HAS_READ_TREE_START.swap(false, Ordering::Relaxed), expected, "{size} {text}");
            }
        }
    }
}
