//! Serves a TCP port that another program still holds, so that no client is refused between its end and the next attempt
//! to listen.

use std::any::Any;
use std::io;
use std::net::TcpListener;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

use crate::port::Port;
use crate::worker::Command;

/// The retry intervals for which the redirect stays once the port is open: dockerd may close its socket before it removes
/// its own translation.
const REDIRECT_INTERVALS: u8 = 5;
/// The same for the listener, which has to complete the handshakes that it has begun.
const LISTENER_INTERVALS: u8 = REDIRECT_INTERVALS + 5;

/// A function that sends the new connections of a port to a non-blocking listener, until the returned guard is dropped.
pub type StartRedirect = fn(u16) -> io::Result<(Box<dyn Any + Send>, TcpListener)>;

/// The error type for [`Ingress::take_over`](crate::Ingress::take_over).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum TakeoverError {
    #[error("no service publishes it on all addresses in ingress mode")]
    NotPublished,
    #[error("its service has no ready task")]
    NoBackend,
    #[error("cannot redirect it, which needs the kernel module nft_tproxy: {0}")]
    Redirect(String),
}

/// The redirect of a port with its listener. Both end when it is dropped.
#[derive(Debug)]
pub(crate) struct Takeover {
    redirect: Option<Box<dyn Any + Send>>,
    _stop_listener: oneshot::Sender<()>,
    open_intervals: u8,
}

impl Takeover {
    pub(crate) fn start(
        port: &Arc<Port>,
        worker: &UnboundedSender<Command>,
        redirect: StartRedirect,
    ) -> io::Result<Self> {
        let (redirect, listener) = redirect(port.number())?;
        let (stop_listener, stop) = oneshot::channel();
        worker
            .send(Command::ListenUntil(port.clone(), listener, stop))
            .map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(Self { redirect: Some(redirect), _stop_listener: stop_listener, open_intervals: 0 })
    }

    /// Counts a retry interval in which the port itself was open. Returns `None` once nothing is needed any more.
    pub(crate) fn advance(mut self) -> Option<Self> {
        self.open_intervals += 1;
        if self.open_intervals >= REDIRECT_INTERVALS {
            self.redirect = None;
        }
        (self.open_intervals < LISTENER_INTERVALS).then_some(self)
    }
}
