//! Transfer of stored sockets between processes. While no daemon runs, their clients wait instead of being refused.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use crate::frame;
use crate::message::{Reply, StoredFdHeader};

/// Stored sockets by name.
pub(crate) type StoredFds = BTreeMap<String, Vec<OwnedFd>>;

/// Sends duplicates of all stored sockets.
pub(crate) fn send(stream: &UnixStream, stored_sockets: &StoredFds) -> io::Result<()> {
    frame::send(stream, &Reply::StoredFds(stored_sockets.len()))?;
    stored_sockets.iter().try_for_each(|(name, sockets)| {
        frame::send_with(stream, &StoredFdHeader { name: name.clone() }, sockets)
    })
}

/// Receives the stored sockets of another process.
pub(crate) fn receive(stream: &UnixStream) -> io::Result<StoredFds> {
    let cut_off = || io::Error::from(io::ErrorKind::UnexpectedEof);
    let Some(Reply::StoredFds(count)) = frame::receive(stream)? else { return Err(cut_off()) };
    let take = |_| {
        let (StoredFdHeader { name }, sockets) = frame::receive_with(stream)?.ok_or_else(cut_off)?;
        Ok((name, sockets))
    };
    (0..count).map(take).collect()
}
