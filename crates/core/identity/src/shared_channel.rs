//! The connection of a node's agent to its manager, which other sessions of the node can share.

use tokio::sync::watch;
use tonic::transport::Channel;

/// The address and the channel of the agent's manager; `None` while the agent has no session.
pub type SharedChannel = Option<(String, Channel)>;

/// Withdraws the [`SharedChannel`] when it is dropped.
#[must_use]
pub struct SharedChannelGuard(pub(crate) watch::Sender<SharedChannel>);

impl Drop for SharedChannelGuard {
    fn drop(&mut self) {
        self.0.send_replace(None);
    }
}
