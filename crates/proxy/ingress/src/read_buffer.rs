//! The read buffer of a worker thread, shared by all its connections: a connection owns memory only while its reader
//! is slower than its writer.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};

/// The size of the buffer: a larger one gained nothing with 1 MiB bodies, a smaller one costs system calls.
pub(crate) const READ_BUFFER_BYTES: usize = 128 * 1024;

thread_local! {
    static READ_BUFFER: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_BUFFER_BYTES].into_boxed_slice());
}

/// The number of reads after which a connection yields to others: a long body must not delay short ones.
const READS_PER_POLL: u32 = 2;

/// The budget of reads of one connection within one poll (cooperative scheduling).
#[derive(Default)]
pub(crate) struct ReadBudget(u32);

impl ReadBudget {
    /// Uses up one read. Returns `Pending` if the budget is exhausted; the task is woken again after the others.
    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.0 += 1;
        if self.0 <= READS_PER_POLL {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

/// Reads available data and passes it to `take`; an empty slice means the end of the stream.
///
/// `take` must not call this function itself, as the buffer is borrowed.
pub(crate) fn poll_read<S: AsyncRead + Unpin, T>(
    stream: &mut S,
    context: &mut Context<'_>,
    take: impl FnOnce(&mut S, &[u8], &mut Context<'_>) -> T,
) -> Poll<io::Result<T>> {
    READ_BUFFER.with_borrow_mut(|chunk| {
        let mut buffer = ReadBuf::new(chunk);
        ready!(Pin::new(&mut *stream).poll_read(context, &mut buffer))?;
        Poll::Ready(Ok(take(stream, buffer.filled(), context)))
    })
}
