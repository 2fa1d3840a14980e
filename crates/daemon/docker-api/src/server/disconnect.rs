//! Detection of clients that have disconnected, as opposed to those that have only finished sending (half-close).

use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// The time for which a client is served after its half-close. There is a limit because TCP and proxies signal a
/// disconnect in the same way, and a silent stream of events would stay open forever.
const HALF_CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// A second descriptor of a client's socket, whose state is observed without reading from it.
pub(crate) struct DisconnectWatch(AsyncFd<OwnedFd>);

impl DisconnectWatch {
    /// Returns `None` if no descriptor is left.
    #[expect(
        deprecated,
        reason = "its successor is unsafe for types that change their descriptor; this one never does"
    )]
    pub fn new(socket: &impl AsFd) -> Option<Self> {
        let descriptor = socket.as_fd().try_clone_to_owned().ok()?;
        AsyncFd::with_interest(descriptor, Interest::READABLE).ok().map(Self)
    }

    /// Waits until the client has disconnected.
    pub async fn wait(self) {
        while let Ok(mut readable) = self.0.readable().await {
            if readable.ready().is_read_closed() {
                break;
            }
            readable.clear_ready();
        }
        // The descriptor is not registered for writing, so that only the closing of both directions ends this wait.
        let _closed = tokio::time::timeout(HALF_CLOSE_TIMEOUT, self.0.writable()).await;
    }
}
