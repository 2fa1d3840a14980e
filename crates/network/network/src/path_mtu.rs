//! Measurement of the path MTU to other hosts, with ICMP echo requests that must not be fragmented.
//!
//! [`measure`] does not rely on "fragmentation needed" messages, which switches never send and firewalls often drop.
//! It blocks, and uses the network namespace of the calling thread. [`PathLimit`] combines the results for one path.
//!
//! It never changes an MTU.

mod limit;
mod pinger;
mod search;

use std::io;
use std::net::IpAddr;

pub use limit::{PATH_MTU_MIN, PathLimit};
use pinger::Pinger;

/// The packet size that every IPv4 link carries (RFC 791).
const SMALL_BYTES: u32 = 68;

/// Returns the path MTU up to `max`, or `None` if the address does not answer. `local` is the underlay address of
/// this host, or `None` inside an overlay. Confirming the `expected` result takes a single round trip.
pub fn measure(
    local: Option<IpAddr>,
    address: IpAddr,
    max: u32,
    expected: Option<u32>,
) -> io::Result<Option<u32>> {
    let mut pinger = Pinger::open(local, address)?;
    Ok(search::confirmed(max, expected, &mut |sizes| pinger.largest_passing(sizes)))
}
