//! The sending end.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::{self, Read, Take};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use archive::Root;
use archive::platform::{self, Confinement};
use bytes::Bytes;
use nix::errno::Errno;
use nix::fcntl::OFlag;
use zstd::bulk::Compressor;

use crate::connection::{CloseMode, Message, Peer};
use crate::entry::{Entry, Kind};
use crate::{CHUNK_BYTES, Connection, Error, source};

/// The fastest level that has entropy coding. One core keeps up with a link of 1 Gbit/s.
const ZSTD_LEVEL: i32 = 1;
/// The longest interval at which the kernel advances the clock for file times.
const CLOCK_TICK: Duration = Duration::from_millis(10);

/// What a sender offers.
#[derive(Debug, Clone, Default)]
pub struct SendOptions {
    /// Patterns as in `.dockerignore`.
    pub exclude_patterns: Vec<String>,
    /// Paths or patterns to which the transfer is restricted, with the targets of their links; empty for all.
    pub follow_paths: Vec<String>,
    /// The modification time of all entries, instead of their own.
    pub fixed_time_seconds: Option<i64>,
    /// Whether inode numbers and change times are sent, by which [`mirror`](crate::mirror) notices every change. Only
    /// for receivers of this crate.
    pub has_versions: bool,
    /// Whether contents are compressed. Only for receivers that have asked for it.
    pub compresses: bool,
}

/// Offers a directory, until the receiver has what it needs.
pub async fn send(root: &Root, options: SendOptions, connection: Connection) -> Result<(), Error> {
    let root = root.as_fd().try_clone_to_owned().map_err(Error::file("open", Path::new(".")))?;
    connection
        .run(CloseMode::Awaited, move |peer| {
            let compressor = options.compresses.then(|| Compressor::new(ZSTD_LEVEL).ok()).flatten();
            serve(peer, source::list(&root, &options)?, compressor, |path| open(&root, path, &options))
        })
        .await
}

/// Offers a directory that has only these files, by name.
pub async fn send_files(files: BTreeMap<PathBuf, Vec<u8>>, connection: Connection) -> Result<(), Error> {
    let entry = |(path, content): (&PathBuf, &Vec<u8>)| Entry {
        path: path.clone(),
        kind: Kind::File { size_bytes: content.len() as u64 },
        permissions: 0o644,
        modified_ns: 0,
        xattrs: Vec::new(),
    };
    let entries = files.iter().map(entry).collect();
    connection
        .run(CloseMode::Awaited, move |peer| {
            serve(peer, entries, None, |path| Ok(files[path].as_slice().take(files[path].len() as u64)))
        })
        .await
}

fn serve<R: Read>(
    peer: &mut Peer,
    entries: Vec<Entry>,
    mut compressor: Option<Compressor<'static>>,
    open: impl Fn(&Path) -> io::Result<Take<R>>,
) -> Result<(), Error> {
    let file_path = |entry: &Entry| matches!(entry.kind, Kind::File { .. }).then(|| entry.path.clone());
    let mut unsent: Vec<Option<PathBuf>> = entries.iter().map(file_path).collect();
    peer.send(entries.into_iter().map(|entry| Some(entry.into())).chain([None]).map(Message::Stat))?;
    loop {
        let id = match peer.receive()? {
            Message::Request(id) => id,
            Message::End => return peer.send([Message::End]),
            Message::Stat(_) | Message::Content(..) | Message::CompressedContent(..) => {
                return Err(Error::UnexpectedPacket);
            }
        };
        let path = unsent.get_mut(id as usize).and_then(Option::take).ok_or(Error::UnexpectedPacket)?;
        let mut content = open(&path).map_err(Error::file("read", &path))?;
        while content.limit() > 0 {
            let mut chunk = vec![0; content.limit().min(CHUNK_BYTES as u64) as usize];
            content.read_exact(&mut chunk).map_err(Error::file("read", &path))?;
            let compressed = compressor.as_mut().and_then(|compressor| compressor.compress(&chunk).ok());
            peer.send([match compressed.filter(|compressed| compressed.len() < chunk.len()) {
                Some(compressed) => Message::CompressedContent(id, compressed.into()),
                None => Message::Content(id, chunk.into()),
            }])?;
        }
        peer.send([Message::Content(id, Bytes::new())])?;
    }
}

fn open(root: &OwnedFd, path: &Path, options: &SendOptions) -> io::Result<Take<File>> {
    let file =
        platform::open_regular(root, path, OFlag::O_RDONLY, Confinement::Beneath)?.ok_or(Errno::ESTALE)?;
    let metadata = file.metadata()?;
    if options.has_versions {
        std::thread::sleep(time_until_next_tick(&metadata));
    }
    Ok(file.take(metadata.len()))
}

/// Returns for how long a write could still leave the change time of a file as it is. Content that is read earlier
/// might be kept under the version of a later one.
fn time_until_next_tick(metadata: &Metadata) -> Duration {
    let changed = Duration::new(metadata.ctime().unsigned_abs(), metadata.ctime_nsec() as u32);
    // Some file systems store whole seconds.
    let tick = CLOCK_TICK + Duration::from_secs((changed.subsec_nanos() == 0).into());
    let age = SystemTime::UNIX_EPOCH.elapsed().ok().and_then(|now| now.checked_sub(changed));
    age.map_or(Duration::ZERO, |age| tick.saturating_sub(age))
}
