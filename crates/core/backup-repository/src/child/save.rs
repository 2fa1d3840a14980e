//! Writes snapshots.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustic_core::jiff::Timestamp;
use rustic_core::jiff::tz::TimeZone;
use rustic_core::repofile::{Metadata, Node, NodeType, SnapshotFile};
use rustic_core::{BackupOptions, ParentOptions, ReadSource, RusticResult};

use super::inspection::{Trees, is_repaired};
use super::lock::{self, Mode};
use super::repository::{OpenRepository, describe};
use super::walk::{Content, Entry, HAS_READ_TREE_START, ROOT, Walk};
use crate::snapshot::HOLES_TAG;
use crate::{Error, ErrorKind, SaveOptions, Snapshot};

/// The host of all snapshots, so that they remain one series when a volume moves.
const HOST: &str = "drover";

struct Source {
    /// The path in the snapshot.
    path: PathBuf,
    /// Without a directory, the source is the standard input.
    directory: Option<PathBuf>,
    extra_file: Option<(String, PathBuf)>,
    /// Unknown for the standard input.
    size_bytes: Option<u64>,
    listed_files: Arc<AtomicU64>,
}

impl ReadSource for Source {
    type Open = Content;
    type Iter = Box<dyn Iterator<Item = RusticResult<Entry>> + Send>;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(self.size_bytes)
    }

    fn entries(&self) -> Self::Iter {
        let listed_files = self.listed_files.clone();
        let count = move |entry: Entry| -> RusticResult<Entry> {
            listed_files.fetch_add(u64::from(!entry.node.is_dir()), Ordering::Relaxed);
            Ok(entry)
        };
        match &self.directory {
            Some(directory) => Box::new(Walk::new(directory.clone(), self.extra_file.clone()).map(count)),
            None => Box::new(std::iter::once(count(input_entry(&self.path)))),
        }
    }
}

fn input_entry(path: &Path) -> Entry {
    let now = Some(Timestamp::now());
    let metadata = Metadata { mode: Some(0o600), mtime: now, atime: now, ctime: now, ..Metadata::default() };
    Entry {
        path: path.to_owned(),
        node: Node::new_node(path.file_name().unwrap_or_default(), NodeType::File, metadata),
        open: Some(Content::new(path, Frames { remaining_bytes: 0, is_complete: false })),
    }
}

/// The content on the standard input. An end without the empty frame is an error.
struct Frames {
    remaining_bytes: usize,
    is_complete: bool,
}

impl Read for Frames {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.remaining_bytes == 0 && !self.is_complete {
            let mut length = [0; 8];
            io::stdin().read_exact(&mut length)?;
            self.remaining_bytes = u64::from_be_bytes(length) as usize;
            self.is_complete = self.remaining_bytes == 0;
        }
        let size = buffer.len().min(self.remaining_bytes);
        io::stdin().read_exact(&mut buffer[..size])?;
        self.remaining_bytes -= size;
        Ok(size)
    }
}

pub fn directory(
    repository: &OpenRepository,
    directory: PathBuf,
    mut options: SaveOptions,
) -> Result<Snapshot, Error> {
    let extra_file = options.extra_file.take();
    let mut walk = Walk::new(directory.clone(), extra_file.clone());
    let size_bytes = Some(walk.by_ref().map(|entry| entry.node.meta.size).sum());
    if walk.hole_bytes > 0 {
        options.tags.insert(format!("{HOLES_TAG}{}", walk.hole_bytes));
    }
    let source = Source {
        path: ROOT.into(),
        directory: Some(directory),
        extra_file,
        size_bytes,
        listed_files: Arc::default(),
    };
    save(repository, &source, options)
}

pub fn stream(repository: &OpenRepository, file_name: &str, options: SaveOptions) -> Result<Snapshot, Error> {
    if file_name.split('/').any(|part| matches!(part, "" | "." | "..")) {
        return Err(Error::other(format!("invalid file name {file_name:?}")));
    }
    save(
        repository,
        &Source {
            path: Path::new("/").join(file_name),
            directory: None,
            extra_file: None,
            size_bytes: None,
            listed_files: Arc::default(),
        },
        options,
    )
}

fn save(repository: &OpenRepository, source: &Source, options: SaveOptions) -> Result<Snapshot, Error> {
    lock::acquire(repository, Mode::Shared)?;
    let mut file = SnapshotFile { hostname: HOST.to_owned(), ..SnapshotFile::default() };
    if let Some(time) = options.time {
        file.time = Timestamp::try_from(time).map_err(Error::other)?.to_zoned(TimeZone::UTC);
    }
    for tag in options.tags {
        file.tags.add(tag);
    }
    // `rustic_core` assumes that the trees of the parent exist, which a repair may have removed.
    let parent = if options.parent.is_none() || is_repaired(repository)? { None } else { options.parent };
    let mut saved = archive(repository, source, file.clone(), parent)?;
    // Of a new tree and a new chunk with equal content, `rustic_core` may store only one. A second pass adds the other.
    // Each tree of a stream depends on the hashes of all its chunks, and so equals none.
    if source.directory.is_some() && lacks_blobs(repository, &saved) {
        saved = archive(repository, source, file, None)?;
        if lacks_blobs(repository, &saved) {
            return Err(Error::other("the new snapshot is incomplete"));
        }
    }
    repository.backend.commit_snapshot()?;
    repository.snapshot(saved.id.into_inner()).map(|file| describe(&file))
}

/// Reads all trees of a new snapshot, if a chunk of its files may equal one of them.
fn lacks_blobs(repository: &OpenRepository, saved: &SnapshotFile) -> bool {
    HAS_READ_TREE_START.load(Ordering::Relaxed)
        && Trees::load(repository, BTreeSet::new()).is_none_or(|mut trees| !trees.is_complete(saved.tree))
}

fn archive(
    repository: &OpenRepository,
    source: &Source,
    file: SnapshotFile,
    parent: Option<String>,
) -> Result<SnapshotFile, Error> {
    let parent = ParentOptions::default().force(parent.is_none()).parents(Vec::from_iter(parent));
    // In version 0.13, `ignore_inode` is inverted: inodes are compared only if it is set.
    let options = BackupOptions::default().parent_opts(parent.ignore_inode(true));
    let rustic = repository.reopen()?.to_indexed_ids()?;
    let file = rustic.archive(&options, source, file, std::slice::from_ref(&source.path))?;
    let saved = file.summary.as_ref().map_or(0, |summary| summary.total_files_processed);
    let listed = source.listed_files.swap(0, Ordering::Relaxed);
    if saved != listed {
        return Err(Error::new(ErrorKind::Source, format!("only {saved} of {listed} files were saved")));
    }
    Ok(file)
}
