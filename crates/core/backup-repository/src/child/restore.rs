//! Restores a directory. `rustic_core` would only log a failure to set an owner, a mode or an attribute.
//!
//! One thread creates all files, and others write their blobs. Each path is new, so that none leads through a symbolic link.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{FileExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::{io, thread};

use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{Mode, SFlag, UtimensatFlags, mknod, utimensat};
use nix::sys::time::TimeSpec;
use rustic_core::repofile::{Node, NodeType};
use rustic_core::{DataId, RusticProgress};

use super::process::fail;
use super::progress::ByteCounter;
use super::reader::Reader;
use super::repository::{OpenRepository, describe, parse_id};
use super::walk::ROOT;
use super::{READERS, mode};
use crate::error::is_full;
use crate::{Error, ErrorKind};

/// Blocks of zeros of this size become holes.
static HOLE: [u8; 32 * 1024] = [0; 32 * 1024];

struct PendingFile {
    file: File,
    path: PathBuf,
    node: Node,
}

struct BlobWrite {
    file: Arc<PendingFile>,
    offset: u64,
    id: DataId,
}

struct TreeWriter<'a> {
    reader: &'a Reader<'a>,
    queue: SyncSender<BlobWrite>,
    /// The first path of each file with several links, by its former device and inode.
    hard_links: BTreeMap<(u64, u64), PathBuf>,
}

pub fn run(repository: &OpenRepository, snapshot: &str, destination: &Path) -> Result<(), Error> {
    ByteCounter.set_length(describe(&repository.snapshot(parse_id(snapshot)?)?).size_bytes);
    let reader = Reader::new(repository)?;
    let root = reader.node(snapshot, ROOT)?;
    let directory = prepare(destination).map_err(failure(destination))?;
    let (queue, writes) = sync_channel(READERS);
    let writes = Mutex::new(writes);
    thread::scope(|scope| {
        for _ in 0..READERS {
            scope.spawn(|| write_blobs(&reader, &writes).unwrap_or_else(|error| fail(error)));
        }
        let mut writer = TreeWriter { reader: &reader, queue, hard_links: BTreeMap::new() };
        writer.fill(destination, &root)
    })?;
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
        set_metadata(path, &node).map_err(failure(path))
    }

    fn create_file(&self, path: &Path, node: Node) -> Result<(), Error> {
        let file = File::create_new(path).map_err(failure(path))?;
        let pending = Arc::new(PendingFile { file, path: path.to_owned(), node });
        let mut offset = 0;
        for id in pending.node.content.iter().flatten() {
            self.queue.send(BlobWrite { file: pending.clone(), offset, id: *id }).map_err(Error::other)?;
            offset += self.reader.blob_size(id)?;
        }
        pending.file.set_len(offset).map_err(failure(path))?;
        release(pending)
    }
}

fn write_blobs(reader: &Reader<'_>, writes: &Mutex<Receiver<BlobWrite>>) -> Result<(), Error> {
    let next = || writes.lock().ok()?.recv().ok();
    while let Some(BlobWrite { file: pending, mut offset, id }) = next() {
        for block in reader.blob(&id)?.chunks(HOLE.len()) {
            if !HOLE.starts_with(block) {
                pending.file.write_all_at(block, offset).map_err(failure(&pending.path))?;
            }
            offset += block.len() as u64;
            ByteCounter.inc(block.len() as u64);
        }
        release(pending)?;
    }
    Ok(())
}

/// Sets the metadata after the last write.
fn release(pending: Arc<PendingFile>) -> Result<(), Error> {
    let Some(pending) = Arc::into_inner(pending) else { return Ok(()) };
    set_metadata(&pending.path, &pending.node).map_err(failure(&pending.path))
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
