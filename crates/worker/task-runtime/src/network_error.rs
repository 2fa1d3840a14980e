//! Errors of the networks of this node.

use std::net::Ipv4Addr;

/// An error of applying networks and published ports, or of attaching a container to them.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    #[error("the network was not applied on this node within {seconds} s: see the daemon's log for why")]
    AttachmentTimeout { seconds: u64 },
    #[error(
        "network {network} was not applied on this node within {seconds} s: see the daemon's log for why"
    )]
    NetworkTimeout { network: String, seconds: u64 },
    #[error("{address}/{prefix} is no network")]
    InvalidSubnet { address: Ipv4Addr, prefix: u8 },
    #[error("container {0} has no networks on this host")]
    NotAttached(String),
    #[error("the stored networks are older than the encryption of this node: waiting for a manager")]
    OutdatedJournal,
    #[error(transparent)]
    Network(#[from] network::Error),
    #[error(transparent)]
    Dns(#[from] dns::Error),
    #[error(transparent)]
    Dataplane(#[from] dataplane::Error),
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
}
