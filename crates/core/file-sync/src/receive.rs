//! The receiving end.

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::connection::{CloseMode, Message, Peer};
use crate::destination::{Destination, set_metadata};
use crate::entry::{Entry, Kind};
use crate::listing::Listing;
use crate::{Connection, Error, Limits, index};

/// Limit for files whose contents are interleaved. BuildKit's clients send four at a time.
const OPEN_FILES_MAX: usize = 128;
/// The header of an index. Files are not synced, so that a mirror is not trusted after a restart of the host.
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// A copy of the sender's directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mirrored {
    /// The files, which the caller must not change.
    pub path: PathBuf,
    pub size_bytes: u64,
    pub is_changed: bool,
    pub transferred_files: u64,
    pub transferred_bytes: u64,
}

/// Makes `files` in a directory equal to the sender's, and records its entries in `index`. After a failed or canceled
/// transfer, the next one starts anew. Needs root if the sender has read-only directories.
pub async fn mirror(directory: &Path, limits: Limits, connection: Connection) -> Result<Mirrored, Error> {
    let directory = directory.to_owned();
    receive(connection, limits, CloseMode::InBackground, move |peer, listing| {
        update_mirror(&directory, peer, listing)
    })
    .await
}

/// Writes all entries into a directory. They replace files of the same name; other files stay.
pub async fn merge(directory: &Path, limits: Limits, connection: Connection) -> Result<(), Error> {
    let directory = directory.to_owned();
    receive(connection, limits, CloseMode::Awaited, move |peer, listing| {
        let all: Vec<usize> = (0..listing.entries.len()).collect();
        create_entries(&Destination::open(&directory)?, peer, listing, &all)
    })
    .await
}

/// Returns the contents of files, following symbolic links; `None` for those that are missing.
pub async fn read_files(
    paths: &[&str],
    file_bytes_max: u64,
    connection: Connection,
) -> Result<Vec<Option<Vec<u8>>>, Error> {
    let paths: Vec<PathBuf> = paths.iter().map(PathBuf::from).collect();
    receive(connection, Limits::default(), CloseMode::InBackground, move |peer, listing| {
        let found = paths.iter().map(|path| listing.find_file(path)).collect::<Result<Vec<_>, _>>()?;
        let mut contents: BTreeMap<usize, Vec<u8>> =
            found.iter().flatten().map(|at| (*at, Vec::new())).collect();
        fetch(peer, listing, contents.keys().copied().collect(), |position, bytes| {
            let content = contents.entry(position).or_default();
            if (content.len() + bytes.len()) as u64 > file_bytes_max {
                let path = listing.entries[position].path.clone();
                return Err(Error::TooLarge { path, bytes_max: file_bytes_max });
            }
            content.extend_from_slice(bytes);
            Ok(())
        })?;
        Ok(found.into_iter().map(|position| contents.get(&position?).cloned()).collect())
    })
    .await
}

/// Reads the listing, lets `work` request contents, and ends the transfer.
async fn receive<T: Send + 'static>(
    connection: Connection,
    limits: Limits,
    close: CloseMode,
    work: impl FnOnce(&mut Peer, &Listing) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let transfer = move |peer: &mut Peer| {
        let listing = Listing::receive(peer, limits)?;
        let value = work(peer, &listing)?;
        peer.send([Message::End])?;
        if close == CloseMode::InBackground || matches!(peer.receive()?, Message::End) {
            Ok(value)
        } else {
            Err(Error::UnexpectedPacket)
        }
    };
    connection.run(close, transfer).await
}

fn update_mirror(directory: &Path, peer: &mut Peer, listing: &Listing) -> Result<Mirrored, Error> {
    let failed = Error::file::<io::Error>("update the copy in", directory);
    let [files, index_path, staged] = ["files", "index", "index.new"].map(|name| directory.join(name));
    DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(&failed)?;
    // The thread of a canceled transfer may still be writing.
    let lock = File::open(directory).map_err(&failed)?;
    lock.lock().map_err(&failed)?;

    let header = fs::read(BOOT_ID).map_err(Error::file("read", Path::new(BOOT_ID)))?;
    let old_index = fs::read(&index_path).unwrap_or_default();
    let new_index = index::encode(&header, listing);
    let records = index::decode(&header, &old_index).filter(|_| files.is_dir());
    let is_trusted = records.is_some();
    let difference = index::difference(records.unwrap_or_default(), listing);
    let is_changed = !is_trusted || old_index != new_index || !difference.created.is_empty();
    if is_changed {
        ignore_missing(fs::remove_file(&index_path)).map_err(&failed)?;
        if !is_trusted {
            ignore_missing(fs::remove_dir_all(&files)).map_err(&failed)?;
        }
        let destination = Destination::open(&files)?;
        fs::set_permissions(&files, Permissions::from_mode(0o755)).map_err(&failed)?;
        difference.removed.iter().try_for_each(|record| destination.remove(record))?;
        create_entries(&destination, peer, listing, &difference.created)?;
        fs::write(&staged, new_index).and_then(|()| fs::rename(&staged, &index_path)).map_err(&failed)?;
    }
    let sizes = || difference.created.iter().map(|position| listing.entries[*position].size_bytes());
    Ok(Mirrored {
        path: files,
        is_changed,
        size_bytes: listing.entries.iter().map(Entry::size_bytes).sum(),
        transferred_files: sizes().filter(|size| *size > 0).count() as u64,
        transferred_bytes: sizes().sum(),
    })
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// Creates the entries at some positions, and sets the metadata of all directories.
fn create_entries(
    destination: &Destination,
    peer: &mut Peer,
    listing: &Listing,
    positions: &[usize],
) -> Result<(), Error> {
    let (mut requested, mut hard_links) = (Vec::new(), Vec::new());
    for position in positions {
        match &listing.entries[*position] {
            entry if entry.size_bytes() > 0 => requested.push(*position),
            entry if matches!(entry.kind, Kind::HardLink(_)) => hard_links.push(entry),
            entry => destination.create(entry)?,
        }
    }
    let mut open_files = HashMap::new();
    fetch(peer, listing, requested, |position, bytes| {
        let entry = &listing.entries[position];
        let mut file = match open_files.remove(&position) {
            Some(file) => file,
            None if open_files.len() == OPEN_FILES_MAX => return Err(Error::UnexpectedPacket),
            None => destination.create_file(&entry.path)?,
        };
        if bytes.is_empty() {
            return set_metadata(&file, entry);
        }
        file.write_all(bytes).map_err(Error::file("write", &entry.path))?;
        open_files.insert(position, file);
        Ok(())
    })?;
    hard_links.into_iter().try_for_each(|entry| destination.create(entry))?;
    let mut directories = listing.entries.iter().rev().filter(|entry| entry.kind == Kind::Directory);
    directories.try_for_each(|entry| destination.finish_directory(entry))
}

/// Requests contents, and passes their parts to `write`. The last part of each is empty.
fn fetch(
    peer: &mut Peer,
    listing: &Listing,
    positions: Vec<usize>,
    mut write: impl FnMut(usize, &[u8]) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut missing_bytes: HashMap<usize, u64> =
        positions.iter().map(|position| (*position, listing.entries[*position].size_bytes())).collect();
    peer.send(positions.into_iter().map(|position| Message::Request(position as u32)))?;
    while !missing_bytes.is_empty() {
        let Message::Content(id, bytes) = peer.receive()? else { return Err(Error::UnexpectedPacket) };
        let position = id as usize;
        let missing = missing_bytes.get_mut(&position).ok_or(Error::UnexpectedPacket)?;
        // A log may have grown since it was listed.
        *missing = missing.saturating_sub(bytes.len() as u64);
        // BuildKit's clients send a file that they cannot open as an empty one.
        if bytes.is_empty() && missing_bytes.remove(&position) != Some(0) {
            return Err(Error::Incomplete { path: listing.entries[position].path.clone() });
        }
        write(position, &bytes)?;
    }
    Ok(())
}
