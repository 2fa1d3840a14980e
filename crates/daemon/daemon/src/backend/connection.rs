//! Connections to the Engine APIs of other nodes.

use dispatcher::Dispatcher;
use docker_api::backend::NodeConnections;

use super::Daemon;

impl NodeConnections for Daemon {
    fn node_dispatcher(&self) -> Option<Dispatcher> {
        self.member.dispatcher()
    }
}
