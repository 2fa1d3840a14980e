//! Traffic that the host's own firewall drops.

use netlink::Difference;

use crate::Protocol;

/// Packets that a chain of another program drops.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FirewallDrop {
    /// The port of the host; `None` for forwarded packets.
    pub port: Option<(Protocol, u16)>,
    /// The packets and the chain, as text for users.
    pub description: String,
    /// The command that accepts them.
    pub command: String,
}

impl From<FirewallDrop> for Difference {
    fn from(FirewallDrop { port: _, description, command }: FirewallDrop) -> Self {
        let desired = Some(format!("accepted, as by `{command}`"));
        Self { item: description, desired, found: Some("dropped".to_owned()) }
    }
}
