//! Restores a directory. `rustic_core` would only log a failure to set an owner, a mode or an attribute.
//!
//! It creates a batch of files, writes their blobs in the order of the packs, and then sets their metadata.
//! Each path is new, so that none leads through a symbolic link.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{Mode, SFlag, UtimensatFlags, mknod, utimensat};
use nix::sys::time::TimeSpec;
use rustic_core::RusticProgress;
use rustic_core::repofile::{Node, NodeType};

use super::process::fail;
use super::progress::ByteCounter;
use super::reader::{PackedBlob, Reader, ranges};
use super::repository::{OpenRepository, describe, parse_id};
use super::walk::ROOT;
use super::{map_concurrently, mode};
use crate::error::is_full;
use crate::{Error, ErrorKind};

/// Blocks of zeros of this size become holes.
static HOLE: [u8; 32 * 1024] = [0; 32 * 1024];
/// The number of blobs and files in a batch, which limits its memory.
const BATCH_SIZE: usize = 50_000;

struct TreeWriter<'a> {
    reader: &'a Reader<'a>,
    /// The files and offsets to which each blob of the batch belongs.
    pending_blobs: BTreeMap<PackedBlob, Vec<(Arc<Path>, u64)>>,
    /// A directory follows its content.
    pending_metadata: Vec<(PathBuf, Node)>,
    /// The first path of each file with several links, by its former device and inode.
    hard_links: BTreeMap<(u64, u64), PathBuf>,
}

pub fn run(repository: &OpenRepository, snapshot: &str, destination: &Path) -> Result<(), Error> {
    ByteCounter.set_length(describe(&repository.snapshot(parse_id(snapshot)?)?).size_bytes);
    let reader = Reader::new(repository)?;
    let root = reader.node(snapshot, ROOT)?;
    let directory = prepare(destination).map_err(failure(destination))?;
    let mut writer = TreeWriter {
        reader: &reader,
        pending_blobs: BTreeMap::new(),
        pending_metadata: Vec::new(),
        hard_links: BTreeMap::new(),
    };
    writer.fill(destination, &root)?;
    writer.finish_batch()?;
    set_metadata(&destination.join("."), &root).map_err(failure(destination))?;
    nix::unistd::syncfs(directory).map_err(io::Error::from).map_err(failure(destination))
}

fn failure(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| {
        let kind = if is_full(&error) { ErrorKind::Full } else { ErrorKind::Other };
        Error::new(kind, format!("restore {path:?}: {error}"))
    }
}

fn prepare(destination: &Path) -> io::Result<File> {
    fs::create_dir_all(destination)?;
    if fs::read_dir(destination)?.next().is_some() {
        return Err(io::ErrorKind::DirectoryNotEmpty.into());
    }
    // Other users have no access until the end.
    fs::set_permissions(destination, Permissions::from_mode(0o700))?;
    File::open(destination)
}

impl TreeWriter<'_> {
    fn fill(&mut self, path: &Path, directory: &Node) -> Result<(), Error> {
        for node in self.reader.children(directory)? {
            let name = node.name().into_owned();
            if Path::new(&name).file_name() != Some(name.as_os_str()) {
                return Err(Error::damaged(format!("invalid file name {name:?}")));
            }
            self.create(&path.join(name), node)?;
            self.finish_batch_if_full()?;
        }
        Ok(())
    }

    fn create(&mut self, path: &Path, node: Node) -> Result<(), Error> {
        if node.meta.links > 1 && !node.is_dir() && node.node_type != NodeType::Socket {
            let first = self
                .hard_links
                .entry((node.meta.device_id, node.meta.inode))
                .or_insert_with(|| path.to_owned());
            if first.as_path() != path {
                ByteCounter.inc(node.meta.size);
                return fs::hard_link(first, path).map_err(failure(path));
            }
        }
        let special =
            |kind: SFlag, device: u64| mknod(path, kind, Mode::empty(), device).map_err(io::Error::from);
        let created = match node.node_type {
            NodeType::File => return self.create_file(path, node),
            NodeType::Socket => return Ok(()),
            NodeType::Dir => fs::create_dir(path),
            NodeType::Symlink { .. } => symlink(node.node_type.to_link(), path),
            NodeType::Dev { device } => special(SFlag::S_IFBLK, device),
            NodeType::Chardev { device } => special(SFlag::S_IFCHR, device),
            NodeType::Fifo => special(SFlag::S_IFIFO, 0),
        };
        created.map_err(failure(path))?;
        if node.is_dir() {
            self.fill(path, &node)?;
        }
        self.pending_metadata.push((path.to_owned(), node));
        Ok(())
    }

    fn create_file(&mut self, path: &Path, node: Node) -> Result<(), Error> {
        let file = File::create_new(path).map_err(failure(path))?;
        let (shared_path, mut offset) = (Arc::<Path>::from(path), 0);
        for id in node.content.iter().flatten() {
            let blob = self.reader.locate(id)?;
            self.pending_blobs.entry(blob).or_default().push((shared_path.clone(), offset));
            offset += u64::from(blob.size_bytes);
            self.finish_batch_if_full()?;
        }
        self.pending_metadata.push((path.to_owned(), node));
        file.set_len(offset).map_err(failure(path))
    }

    fn finish_batch_if_full(&mut self) -> Result<(), Error> {
        if self.pending_blobs.len() + self.pending_metadata.len() < BATCH_SIZE {
            return Ok(());
        }
        self.finish_batch()
    }

    fn finish_batch(&mut self) -> Result<(), Error> {
        let blobs: Vec<PackedBlob> = self.pending_blobs.keys().copied().collect();
        map_concurrently(&ranges(&blobs), |range| {
            self.write_range(range).unwrap_or_else(|error| fail(error))
        });
        self.pending_blobs.clear();
        for (path, node) in self.pending_metadata.drain(..) {
            set_metadata(&path, &node).map_err(failure(&path))?;
        }
        Ok(())
    }

    fn write_range(&self, range: &[PackedBlob]) -> Result<(), Error> {
        for (blob, content) in range.iter().zip(self.reader.blobs(range)) {
            let content = content?;
            for (path, offset) in &self.pending_blobs[blob] {
                write_sparse(path, *offset, &content).map_err(failure(path))?;
            }
        }
        Ok(())
    }
}

fn write_sparse(path: &Path, mut offset: u64, content: &[u8]) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    for block in content.chunks(HOLE.len()) {
        if !HOLE.starts_with(block) {
            file.write_all_at(block, offset)?;
        }
        offset += block.len() as u64;
        ByteCounter.inc(block.len() as u64);
    }
    Ok(())
}

fn set_metadata(path: &Path, node: &Node) -> io::Result<()> {
    const NANOS: i128 = 1_000_000_000;
    // First, since it clears capabilities and the setuid bit.
    lchown(path, node.meta.uid, node.meta.gid)?;
    for attribute in &node.meta.extended_attributes {
        xattr::set(path, &attribute.name, attribute.value.as_deref().unwrap_or_default())?;
    }
    if !node.is_symlink() {
        fs::set_permissions(path, Permissions::from_mode(mode::permissions(node.meta.mode.unwrap_or(0))))?;
    }
    let Some(nanos) = node.meta.mtime.map(|time| time.as_nanosecond()) else { return Ok(()) };
    let time = TimeSpec::new(nanos.div_euclid(NANOS) as i64, nanos.rem_euclid(NANOS) as i64);
    Ok(utimensat(AT_FDCWD, path, &time, &time, UtimensatFlags::NoFollowSymlink)?)
}
