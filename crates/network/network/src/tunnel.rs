//! The tunnel of a node: one WireGuard link to all other nodes, with its keys, peers, nftables rules and XFRM policies.
//!
//! [`Tunnel::apply`] takes the desired [`Settings`], and [`Tunnel::diff`] finds what others have changed. The link is
//! the kernel's where that has WireGuard, and otherwise a TUN link that `userspace-wireguard` serves. Both outlive the
//! daemon. All calls block, and must be made on a thread in the host's network namespace.
//!
//! It never moves traffic into the tunnel, which [`crate::Transport`] does, and never decides the [`Phase`].

mod controller;
mod device;
mod error;
mod link;
mod peers;
mod policies;
mod settings;
mod storage;

pub use controller::{Status, Tunnel};
pub use device::Implementation;
pub use error::Error;
pub use netlink::wireguard::Key;
pub use packet_filter::tunnel::LINK;
pub use settings::{Config, Peer, Phase, SUBNET, Settings};
