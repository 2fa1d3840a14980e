//! Connections to the Engine APIs of other nodes.

use dispatcher::Dispatcher;

/// Access to the Engine APIs of the cluster's nodes.
pub trait NodeConnections: Send + Sync + 'static {
    /// Returns the dispatcher through which nodes are called, while this host is a manager.
    fn node_dispatcher(&self) -> Option<Dispatcher>;
}
