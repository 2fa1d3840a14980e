//! WireGuard in user space, for kernels that lack it. A separate process serves a persistent TUN link, so that traffic
//! continues without the daemon, and the routes of the link drop it without the process.
//!
//! * [`WireGuard`] is the daemon's handle: it adopts or starts the process, sets its [`Peer`]s, and restarts it.
//! * [`main`] is the entry point of the process.
//!
//! Handshakes, sessions and timers are those of `gotatun`. Its device is not used, because it sends without UDP
//! segmentation offload (GSO). This crate neither configures nor deletes the link, and stores no key.

mod device;
mod handle;
mod message;
mod peer;
mod process;
mod tun;
mod udp;

use gotatun::x25519::{PublicKey, StaticSecret};

pub use handle::{Config, Error, WireGuard};
pub use message::{Key, Peer, PeerStatus, Status};
pub use process::{SUBCOMMAND, main};

/// Returns the public key of a private key, which is any 32 random bytes.
pub fn public_key(private_key: &Key) -> Key {
    PublicKey::from(&StaticSecret::from(*private_key)).to_bytes()
}
