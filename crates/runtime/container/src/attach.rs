//! Attaching clients to the standard streams of containers.

use std::io::{self, IoSlice};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream as Pair;
use std::sync::PoisonError;

use nix::sys::socket::{ControlMessage, MsgFlags, sendmsg};
use shim::paths::ContainerPaths;
use shim::protocol::{Message, Request};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Interest};
use tokio::net::UnixStream;

use crate::entry::{ContainerEntry, PendingAttach};
use crate::lifecycle::has_shim;
use crate::{Containers, Error, Streams, TerminalSize};

impl Containers {
    /// Attaches to the standard streams of a container. Before its start, no output is missed.
    ///
    /// The returned stream yields the output until the container exits: multiplexed as in Docker's attach API, or raw
    /// with a terminal. Written data is standard input; shutting down the write side closes that if the spec says so.
    /// The container blocks when a client is a mebibyte behind.
    pub async fn attach(&self, id: &str, streams: Streams) -> Result<UnixStream, Error> {
        let entry = self.entry(id)?;
        let (stream, peer) = stream_pair(id)?;
        entry.pending_attach().clients.push((peer, streams));
        // Without a shim, the client is attached when the next one starts.
        if has_shim(&entry) {
            entry.send_pending_attach().await?;
        }
        Ok(stream)
    }

    /// Sets the size of a container's terminal; without a running shim, the initial size for the next start.
    pub async fn resize(&self, id: &str, size: TerminalSize) -> Result<(), Error> {
        let entry = self.entry(id)?;
        entry.pending_attach().size = Some(size);
        if has_shim(&entry) { entry.send_pending_attach().await } else { Ok(()) }
    }
}

impl ContainerEntry {
    /// Sends the requests to the shim that were made before it was started.
    pub(crate) async fn send_pending_attach(&self) -> Result<(), Error> {
        let PendingAttach { clients, size } = std::mem::take(&mut *self.pending_attach());
        if let Some(size) = size {
            self.expect_done(self.call(Request::Resize(size)).await?)?;
        }
        for (stream, streams) in clients {
            self.expect_done(self.request_with_fd(Request::Attach(streams), stream).await?)?;
        }
        Ok(())
    }

    pub(crate) fn pending_attach(&self) -> std::sync::MutexGuard<'_, PendingAttach> {
        self.pending_attach.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn expect_done(&self, response: Message) -> Result<(), Error> {
        match response {
            Message::Done => Ok(()),
            other => Err(self.unexpected(other)),
        }
    }

    /// Sends a request over a new connection, and passes a descriptor with it.
    pub(crate) async fn request_with_fd(&self, request: Request, stream: OwnedFd) -> Result<Message, Error> {
        let id = || self.id.clone();
        let result = send_request(&self.paths, request, stream).await.map_err(|error| match error.kind() {
            // The shim has exited, or is about to.
            io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => Error::NotRunning { id: id() },
            _ => Error::io("connect to the shim at", &self.paths.socket)(error),
        });
        result?.ok_or_else(|| Error::ShimGone { id: id() })
    }
}

/// Creates a connected pair of streams, one of which can be passed to another process.
pub(crate) fn stream_pair(id: &str) -> Result<(UnixStream, OwnedFd), Error> {
    let result = Pair::pair().and_then(|(stream, peer)| {
        stream.set_nonblocking(true)?;
        Ok((UnixStream::from_std(stream)?, OwnedFd::from(peer)))
    });
    result.map_err(Error::io("create a socket pair for container", id))
}

async fn send_request(
    paths: &ContainerPaths,
    request: Request,
    stream: OwnedFd,
) -> io::Result<Option<Message>> {
    let mut line = serde_json::to_vec(&request)?;
    line.push(b'\n');
    let mut shim = UnixStream::connect(&paths.socket).await?;
    let sent = shim
        .async_io(Interest::WRITABLE, || {
            let (buffers, fds) = ([IoSlice::new(&line)], [stream.as_raw_fd()]);
            let control_messages = [ControlMessage::ScmRights(&fds)];
            Ok(sendmsg::<()>(shim.as_raw_fd(), &buffers, &control_messages, MsgFlags::MSG_DONTWAIT, None)?)
        })
        .await?;
    drop(stream);
    shim.write_all(&line[sent..]).await?;
    let mut responses = BufReader::new(shim);
    loop {
        let mut line = Vec::new();
        if responses.read_until(b'\n', &mut line).await? == 0 {
            return Ok(None);
        }
        match serde_json::from_slice(&line)? {
            // Events are handled by the `ShimMonitor`, which has its own connection.
            Message::Exited(_) | Message::LogGrew | Message::ExecsChanged => {}
            response => return Ok(Some(response)),
        }
    }
}
