//! The read buffer of a thread, which all its connections share.

use std::cell::RefCell;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};

use crate::http1_client::Error;

const BUFFER_BYTES: usize = 128 * 1024;

thread_local! {
    static BUFFER: RefCell<Box<[u8]>> = RefCell::new(vec![0; BUFFER_BYTES].into_boxed_slice());
}

/// Reads available data and passes it to `take`; an empty slice means the end of the stream.
pub(crate) fn poll_read<T>(
    socket: &mut (impl AsyncRead + Unpin),
    context: &mut Context<'_>,
    take: impl FnOnce(&[u8]) -> Result<T, Error>,
) -> Poll<Result<T, Error>> {
    BUFFER.with_borrow_mut(|buffer| {
        let mut buffer = ReadBuf::new(buffer);
        ready!(Pin::new(socket).poll_read(context, &mut buffer)).map_err(|_| Error::Closed)?;
        Poll::Ready(take(buffer.filled()))
    })
}

/// Lets other work run before the next read. A server may send interim responses without an end.
pub(crate) fn yield_now<T>(context: &Context<'_>) -> Poll<T> {
    context.waker().wake_by_ref();
    Poll::Pending
}
