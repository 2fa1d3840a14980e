//! The health of a node, as load balancers outside of the cluster see it.

use serde::{Deserialize, Serialize};

/// What the proxy of a node tells load balancers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeHealth {
    /// The TCP port that only answers health checks.
    pub port: Option<u16>,
    /// Health checks fail.
    pub is_drained: bool,
    /// HTTP connections end after their requests, since a load balancer that forwards TCP moves only new ones.
    pub ends_keep_alive: bool,
}
