//! Zero-copy relay from one socket to another: `splice(2)` through a pipe, so that the bytes stay in the kernel.
//!
//! It takes four system calls where copying takes two, so that it pays for long streams only.
//!
//! [`poll_fill`] and [`poll_drain`] move the bytes through a [`Pipe`]. The caller decides when to copy instead.

use std::cell::RefCell;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::task::{Context, Poll, ready};

use nix::fcntl::{FcntlArg, OFlag, SpliceFFlags, fcntl, splice};
use nix::unistd::pipe2;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// The capacity of a pipe: more gained nothing with 1 MiB bodies.
const PIPE_BYTES: usize = 256 * 1024;
/// The number of empty pipes that a worker keeps for reuse.
const POOLED_MAX: usize = 64;

thread_local! {
    static PIPE_POOL: RefCell<Vec<Pipe>> = const { RefCell::new(Vec::new()) };
}

/// Streams with fewer bytes left are copied.
pub const SPLICE_BYTES_MIN: u64 = 64 * 1024;

/// A pipe between two sockets.
#[derive(Debug)]
pub struct Pipe {
    reader: OwnedFd,
    writer: OwnedFd,
    buffered: usize,
}

impl Pipe {
    /// Returns an empty pipe, from the pool if possible.
    fn take() -> io::Result<Pipe> {
        if let Some(pipe) = PIPE_POOL.with_borrow_mut(Vec::pop) {
            return Ok(pipe);
        }
        let (reader, writer) = pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK)?;
        // Above `pipe-user-pages-soft` the kernel refuses to enlarge it, and the default size is used.
        let _ = fcntl(&writer, FcntlArg::F_SETPIPE_SZ(PIPE_BYTES as i32));
        Ok(Pipe { reader, writer, buffered: 0 })
    }

    /// Returns the pipe to the pool, if it is empty.
    fn give_back(self) {
        if self.buffered > 0 {
            return;
        }
        PIPE_POOL.with_borrow_mut(|pool| {
            if pool.len() < POOLED_MAX {
                pool.push(self);
            }
        });
    }

    /// Splices at most `limit` bytes from a socket into the pipe, which must be empty. Returns their number, or 0 at
    /// the end of the stream.
    fn poll_fill(
        &mut self,
        from: &TcpStream,
        limit: u64,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX).min(PIPE_BYTES);
        loop {
            ready!(from.poll_read_ready(context))?;
            let moved = from.try_io(Interest::READABLE, || splice_once(from, &self.writer, limit));
            match moved {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Ok(bytes) => {
                    self.buffered = bytes;
                    return Poll::Ready(Ok(bytes));
                }
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    /// Splices all buffered bytes into a socket.
    fn poll_drain(&mut self, to: &TcpStream, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.buffered > 0 {
            ready!(to.poll_write_ready(context))?;
            match to.try_io(Interest::WRITABLE, || splice_once(&self.reader, to, self.buffered)) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Ok(0) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Ok(bytes) => self.buffered -= bytes,
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// The result of [`poll_fill`].
#[derive(Debug)]
pub enum FillResult {
    /// The number of bytes in the pipe.
    Bytes(usize),
    /// The end of the stream.
    Eof,
    /// No pipe is available, or the socket does not support `splice`: the bytes have to be copied.
    Unsupported,
    /// The stream failed. The kernel reports a socket error once, so that the caller must not drop it.
    Broken,
}

/// Fills an empty pipe. It stays in `slot` only while it holds bytes.
pub fn poll_fill(
    slot: &mut Option<Pipe>,
    from: &TcpStream,
    limit: u64,
    context: &mut Context<'_>,
) -> Poll<FillResult> {
    let Some(mut pipe) = slot.take().or_else(|| Pipe::take().ok()) else {
        return Poll::Ready(FillResult::Unsupported);
    };
    match pipe.poll_fill(from, limit, context) {
        Poll::Pending => {
            pipe.give_back();
            Poll::Pending
        }
        Poll::Ready(Ok(0)) => {
            pipe.give_back();
            Poll::Ready(FillResult::Eof)
        }
        Poll::Ready(Ok(bytes)) => {
            *slot = Some(pipe);
            Poll::Ready(FillResult::Bytes(bytes))
        }
        Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::InvalidInput => {
            Poll::Ready(FillResult::Unsupported)
        }
        Poll::Ready(Err(_)) => Poll::Ready(FillResult::Broken),
    }
}

/// Empties the pipe, if there is one.
pub fn poll_drain(
    slot: &mut Option<Pipe>,
    to: &TcpStream,
    context: &mut Context<'_>,
) -> Poll<io::Result<()>> {
    match slot {
        Some(pipe) => pipe.poll_drain(to, context),
        None => Poll::Ready(Ok(())),
    }
}

fn splice_once(from: impl AsFd, to: impl AsFd, limit: usize) -> io::Result<usize> {
    let flags = SpliceFFlags::SPLICE_F_MOVE | SpliceFFlags::SPLICE_F_NONBLOCK;
    Ok(splice(from, None, to, None, limit, flags)?)
}

/// Returns the number of bytes that [`poll_drain`] has yet to write.
pub fn pending_bytes(pipe: &Option<Pipe>) -> usize {
    pipe.as_ref().map_or(0, |pipe| pipe.buffered)
}
