//! The membership of this host, as other components read it.

use std::net::IpAddr;

use control::Control;
use model::NodeId;

/// The cluster membership of a host.
#[derive(Clone)]
pub struct Membership {
    pub state: LocalState,
    /// The node id, once the host is part of a cluster.
    pub node: Option<NodeId>,
    /// The address for other nodes; empty outside a cluster.
    pub address: String,
    /// The address of this host to which NAT translates the data path address.
    pub translated_address: Option<IpAddr>,
    /// The managers that it knows: node id and address.
    pub managers: Vec<(String, String)>,
    /// The reason of the state `Error`, or why an active node does not take its part in the cluster.
    pub error: String,
    /// The operations on the cluster, if the host is a manager.
    pub control: Option<Control>,
}

/// The state of a host's cluster membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum LocalState {
    /// The host is not part of a cluster.
    Inactive,
    /// The host is joining a cluster.
    Pending,
    /// The host is part of a cluster.
    Active,
    /// The host is a manager that needs the unlock key after a restart.
    Locked,
    /// The host is part of a cluster, but its node cannot run.
    Error,
}

impl LocalState {
    /// Returns the name of the state in the Engine API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}
