//! Snapshot files. A snapshot is written to a temporary file and renamed, so that a named one is complete.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use super::Error;
use super::encryption::{DataKey, FileKey, KeyVersion, OVERHEAD_BYTES, SALT_BYTES, fill};
use super::file::{Directory, File};
use super::numbered_files;
use crate::codec::{Reader, Writer};
use crate::snapshot::SnapshotMeta;

const MAGIC: &[u8; 8] = b"DRVRSNP1";
pub(crate) const PREFIX: &str = "snapshot-";
/// The size of the plaintext in one encrypted chunk.
const CHUNK_BYTES: usize = 1 << 20;

static WRITE_COUNT: AtomicU64 = AtomicU64::new(0);

/// Writes a snapshot durably.
pub(crate) fn write(dir: &Directory, key: &DataKey, meta: &SnapshotMeta, state: &[u8]) -> Result<(), Error> {
    let path = numbered_files::path(dir, PREFIX, meta.position.index);
    // The name is unique, because a snapshot from the leader and a local one of the same index may be written
    // at the same time.
    let temporary_path =
        path.with_extension(format!("tmp{:020}", WRITE_COUNT.fetch_add(1, Ordering::Relaxed)));
    let named = write_file(dir, &temporary_path, key, meta, state).and_then(|mut file| file.rename(&path));
    if named.is_err() {
        let _ = dir.remove(&temporary_path);
        return named;
    }
    dir.sync()
}

fn write_file(
    dir: &Directory,
    path: &Path,
    key: &DataKey,
    meta: &SnapshotMeta,
    state: &[u8],
) -> Result<File, Error> {
    let mut salt = [0; SALT_BYTES];
    fill(&mut salt);
    let key = key.for_file(&salt);
    let file = dir.create(path)?;
    let mut next = [MAGIC.as_slice(), &salt].concat();
    let mut offset = 0;
    let mut head = Writer::default();
    head.number(state.len() as u64);
    head.bytes(&meta.encode());
    for (sequence, plain) in std::iter::once(head.0.as_slice()).chain(state.chunks(CHUNK_BYTES)).enumerate() {
        next.extend_from_slice(&((plain.len() + OVERHEAD_BYTES) as u32).to_le_bytes());
        key.seal(sequence as u64, plain, &mut next);
        file.write(&next, offset)?;
        offset += next.len() as u64;
        next.clear();
    }
    file.sync()?;
    Ok(file)
}

/// Reads the metadata and the state of a snapshot.
pub(crate) fn read(dir: &Directory, path: &Path, key: &DataKey) -> Result<(SnapshotMeta, Vec<u8>), Error> {
    decrypt(&dir.read(path)?, path, key).map(|(meta, state, _)| (meta, state))
}

/// Writes a snapshot again if it uses the former data key.
pub(super) fn reencrypt(dir: &Directory, path: &Path, key: &DataKey) -> Result<(), Error> {
    let decrypted = decrypt(&dir.read(path)?, path, key)?;
    match decrypted {
        (meta, state, KeyVersion::Former) => write(dir, key, &meta, &state),
        (_, _, KeyVersion::Current) => Ok(()),
    }
}

/// Decrypts the chunk at the start of `rest`, and advances to the next one.
fn next_chunk(rest: &mut &[u8], key: &FileKey, sequence: u64) -> Option<Vec<u8>> {
    let (length, remaining) = rest.split_first_chunk::<4>()?;
    let (ciphertext, remaining) = remaining.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *rest = remaining;
    key.open(sequence, ciphertext)
}

fn decrypt(bytes: &[u8], path: &Path, key: &DataKey) -> Result<(SnapshotMeta, Vec<u8>, KeyVersion), Error> {
    let damaged = |what: &str| Error::damaged(path, what);
    let mut rest = bytes.strip_prefix(MAGIC.as_slice()).ok_or_else(|| damaged("not a snapshot"))?;
    let mut salt = [0; SALT_BYTES];
    rest.read_exact(&mut salt).map_err(|_| damaged("it ends in its header"))?;
    let (key, key_age) = key.for_existing_file(&salt, |key| next_chunk(&mut &*rest, key, 0).is_some());
    let mut chunk = |sequence: u64| next_chunk(&mut rest, &key, sequence);
    let head = chunk(0).ok_or_else(|| damaged("its metadata cannot be decrypted"))?;
    let mut head = Reader(&head);
    let length = head.number().ok_or_else(|| damaged("its description is malformed"))? as usize;
    let meta =
        head.bytes().and_then(SnapshotMeta::decode).ok_or_else(|| damaged("its description is malformed"))?;
    let mut state = Vec::with_capacity(length.min(bytes.len()));
    for sequence in 1..=length.div_ceil(CHUNK_BYTES) {
        let part = chunk(sequence as u64)
            .ok_or_else(|| damaged(&format!("chunk {sequence} cannot be decrypted")))?;
        state.extend_from_slice(&part);
    }
    if state.len() != length {
        return Err(damaged("its length does not match its metadata"));
    }
    Ok((meta, state, key_age))
}

/// Returns the snapshots of a directory, oldest first.
pub(crate) fn list(dir: &Directory) -> Result<Vec<(u64, PathBuf)>, Error> {
    numbered_files::numbered(dir, PREFIX)
}

/// Removes temporary files of an interrupted process.
pub(crate) fn remove_temporary_files(dir: &Directory) -> Result<(), Error> {
    for name in dir.list()? {
        if name.starts_with(PREFIX) && name.contains(".tmp") {
            dir.remove(&dir.path.join(name))?;
        }
    }
    Ok(())
}

const _: () = assert!(CHUNK_BYTES + OVERHEAD_BYTES < u32::MAX as usize);
