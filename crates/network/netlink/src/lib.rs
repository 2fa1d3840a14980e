//! A netlink client for one network namespace: links, addresses, routes, neighbours, conntrack entries,
//! sockets, WireGuard, XFRM policies and nftables.
//!
//! A [`Socket`] belongs to the namespace it was opened in. A [`Batch`] sends many rtnetlink requests in one
//! system call; an [`nft::Transaction`] changes nftables atomically, and [`nft::diff`] returns the
//! [`Difference`]s between a table and the transaction that creates it. A [`ChangeMonitor`] reports whether
//! anything changed.
//!
//! It never decides what should exist or why, never enters a namespace, and keeps no state about what it
//! created.

mod address;
pub mod conntrack;
mod difference;
mod error;
pub mod link;
mod monitor;
pub mod neighbour;
pub mod nft;
pub mod policy_routing;
mod reader;
pub mod route;
mod socket;
mod table_monitor;
pub mod tcp;
pub mod wireguard;
mod writer;
pub mod xfrm;

pub use address::{Ipv4Net, Mac, ParseNetError};
pub use difference::{Difference, Differences};
pub use error::Error;
pub use ipnet::Ipv6Net;
pub use monitor::{ChangeMonitor, MonitorScope};
pub use route::Batch;
pub use socket::{Protocol, Socket};
pub use table_monitor::TableMonitor;
