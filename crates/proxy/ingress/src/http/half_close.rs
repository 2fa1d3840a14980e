//! Watches an HTTP/1 client that waits for its response.
//!
//! A client that has left and one that has only closed its sending side both send a FIN. The proxy cannot tell them
//! apart, so it passes the FIN on and lets the backend decide, as it would without a proxy.

use std::net::Shutdown;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use crate::coarse_timer::Timer;
use http1::Request;
use socket2::SockRef;
use tokio::net::TcpStream;

use super::client::ClientConnection;
use crate::connect::shorten_keepalive;
use crate::port::Port;

/// The delay of a FIN, so that backends that abort requests on it can still send quick responses. Also the interval at
/// which the client's connection is checked for an error afterwards.
const DELAY: Duration = Duration::from_secs(1);

/// The watch over a client whose request was forwarded completely.
#[derive(Default)]
pub(super) struct HalfCloseWatch {
    /// Runs once the connection is readable. It stays so, and reports no further events.
    timer: Option<Timer>,
    is_forwarded: bool,
    has_left: bool,
}

impl HalfCloseWatch {
    /// Returns `true` if the sending side of the backend's connection was closed.
    pub(super) fn is_forwarded(&self) -> bool {
        self.is_forwarded
    }

    /// Returns `true` if the client has sent its FIN at least a [`DELAY`] ago. It has then probably given up.
    pub(super) fn has_left(&self) -> bool {
        self.has_left
    }

    /// Ready if the client's connection is broken: it was reset, or TCP keepalive has failed.
    pub(super) fn poll(
        &mut self,
        client: &mut ClientConnection,
        request: &Request,
        port: &Port,
        server: &TcpStream,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        if self.timer.is_none() {
            let Ok(has_ended) = ready!(client.stream.poll_peek_end(context)) else { return Poll::Ready(()) };
            if has_ended {
                // Only a probe shows that the client has left, if the backend neither answers nor closes.
                shorten_keepalive(client.stream.socket());
            }
            // A container that has exited is about to lose the interface through which the FIN has to go.
            if port.redirect().is_some() {
                self.forward_end(client, request, server, context);
            }
        }
        loop {
            let timer = self.timer.get_or_insert_with(|| Timer::work(DELAY));
            ready!(timer.poll(context));
            timer.set_work(DELAY);
            if !matches!(client.stream.socket().take_error(), Ok(None)) {
                return Poll::Ready(());
            }
            self.has_left |= client.parser.buffered.is_empty()
                && matches!(client.stream.poll_peek_end(context), Poll::Ready(Ok(true)));
            self.forward_end(client, request, server, context);
        }
    }

    fn forward_end(
        &mut self,
        client: &mut ClientConnection,
        request: &Request,
        server: &TcpStream,
        context: &mut Context<'_>,
    ) {
        // A FIN after `Connection: close`, or after further requests, is no sign that the client has left.
        let may_have_left = request.keeps_alive && client.parser.buffered.is_empty();
        if may_have_left
            && !self.is_forwarded
            && matches!(client.stream.poll_peek_end(context), Poll::Ready(Ok(true)))
        {
            // An error shows up in the next read.
            let _ = SockRef::from(server).shutdown(Shutdown::Write);
            self.is_forwarded = true;
        }
    }
}
