//! Holds back the keep-alive pings of a client until its next write, which is usually a heartbeat.
//!
//! Pings would be most of the work of an idle manager with thousands of sessions. Their interval cannot follow the size of the
//! cluster, since HTTP/2 fixes it before the connection exists.

use std::io::Write;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

use tokio::time::Sleep;
use tokio_rustls::TlsStream;

#[derive(Default)]
pub(crate) struct PingCoalescer {
    /// The time at which the ping in the TLS buffer is sent on its own.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl PingCoalescer {
    /// Adds a ping to the TLS buffer, for at most `delay`. Returns `false` for data that the caller has to write, which also
    /// sends that buffer.
    pub fn hold<S>(&mut self, stream: &mut TlsStream<S>, data: &[u8], delay: Duration) -> bool {
        let TlsStream::Client(stream) = stream else { return false };
        let connection = stream.get_mut().1;
        let is_held = !delay.is_zero()
            && is_ping(data)
            && !connection.wants_write()
            && connection.writer().write_all(data).is_ok();
        self.deadline = is_held.then(|| Box::pin(tokio::time::sleep(delay)));
        is_held
    }

    /// Returns `true` while a flush has to be skipped. HTTP/2 flushes again whenever its task is woken.
    pub fn is_holding(&mut self, context: &mut Context<'_>) -> bool {
        self.deadline.take_if(|deadline| deadline.as_mut().poll(context).is_ready());
        self.deadline.is_some()
    }
}

/// Returns `true` for exactly one PING frame that is no acknowledgement (RFC 9113, section 6.7).
pub(crate) fn is_ping(data: &[u8]) -> bool {
    data.strip_prefix(&[0, 0, 8, 6, 0, 0, 0, 0, 0]).is_some_and(|payload| payload.len() == 8)
}
