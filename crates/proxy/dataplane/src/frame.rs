//! Framing of messages on a Unix socket: a length of four bytes, JSON, and optionally file descriptors
//! (`SCM_RIGHTS`).

use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Enough for one socket per worker thread.
const DESCRIPTORS_MAX: usize = 64;
/// Enough for a table with a million backends.
const BYTES_MAX: u32 = 256 << 20;

pub(crate) fn send(stream: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    send_with(stream, message, &[])
}

/// Sends a message with duplicates of file descriptors.
pub(crate) fn send_with(
    stream: &UnixStream,
    message: &impl Serialize,
    sockets: &[OwnedFd],
) -> io::Result<()> {
    let text = serde_json::to_vec(message)?;
    let length = u32::try_from(text.len()).map_err(io::Error::other)?.to_be_bytes();
    let descriptors: Vec<BorrowedFd<'_>> = sockets.iter().map(AsFd::as_fd).collect();
    let mut buffer = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS_MAX))];
    let mut ancillary = SendAncillaryBuffer::new(&mut buffer);
    if !descriptors.is_empty() && !ancillary.push(SendAncillaryMessage::ScmRights(&descriptors)) {
        return Err(io::Error::other(format!("{} sockets exceed the limit of a message", descriptors.len())));
    }
    // Four bytes are never written partially.
    sendmsg(stream, &[IoSlice::new(&length)], &mut ancillary, SendFlags::NOSIGNAL)?;
    (&mut &*stream).write_all(&text)
}

/// Receives a message; `None` at the end of the stream.
pub(crate) fn receive<T: DeserializeOwned>(stream: &UnixStream) -> io::Result<Option<T>> {
    Ok(receive_with(stream)?.map(|(message, _)| message))
}

/// Receives a message and its file descriptors.
pub(crate) fn receive_with<T: DeserializeOwned>(
    stream: &UnixStream,
) -> io::Result<Option<(T, Vec<OwnedFd>)>> {
    let mut length = [0; 4];
    let mut sockets = Vec::new();
    let received = {
        let mut buffer = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS_MAX))];
        let mut ancillary = RecvAncillaryBuffer::new(&mut buffer);
        let mut buffers = [IoSliceMut::new(&mut length)];
        let flags = RecvFlags::CMSG_CLOEXEC | RecvFlags::WAITALL;
        let message = recvmsg(stream, &mut buffers, &mut ancillary, flags)?;
        for part in ancillary.drain() {
            if let RecvAncillaryMessage::ScmRights(descriptors) = part {
                sockets.extend(descriptors);
            }
        }
        message.bytes
    };
    match received {
        0 => return Ok(None),
        4 => {}
        _ => return Err(io::ErrorKind::UnexpectedEof.into()),
    }
    let length = u32::from_be_bytes(length);
    if length > BYTES_MAX {
        return Err(io::Error::other(format!("a message of {length} bytes exceeds the limit")));
    }
    let mut text = vec![0; length as usize];
    (&mut &*stream).read_exact(&mut text)?;
    Ok(Some((serde_json::from_slice(&text)?, sockets)))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn messages_and_sockets_arrive_in_order() {
        let (one, other) = UnixStream::pair().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();

        send(&one, &"first").unwrap();
        send_with(&one, &"second", &[listener.into()]).unwrap();
        drop(one);

        assert_eq!(receive::<String>(&other).unwrap().unwrap(), "first");
        let (text, mut sockets) = receive_with::<String>(&other).unwrap().unwrap();
        let received: TcpListener = sockets.pop().unwrap().into();
        assert_eq!((text.as_str(), received.local_addr().unwrap()), ("second", address));
        assert!(receive::<String>(&other).unwrap().is_none());
    }

    #[test]
    fn invalid_messages_are_refused() {
        for bytes in [&b"\xff\xff\xff\xff"[..], b"\0\0", b"\0\0\0\x05abc", b"\0\0\0\x01x"] {
            let (mut one, other) = UnixStream::pair().unwrap();
            one.write_all(bytes).unwrap();
            drop(one);

            assert!(receive::<String>(&other).is_err(), "{bytes:?}");
        }
    }
}
