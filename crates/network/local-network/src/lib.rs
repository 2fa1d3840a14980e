//! Networks that users create on this host: their options, subnets and stored definitions.
//!
//! [`LocalNetworks`] creates, lists and removes them. Each has a [`NetworkDefinition`] in a file of its own,
//! from which the crate `network` gets its configuration. [`choose_subnet`], a pure function, chooses the
//! addresses.
//!
//! Creation and removal survive a crash at any point: the file is written first and removed last, and the
//! daemon creates whatever is missing when it starts.
//!
//! It never manages containers, except that connected ones block a removal, and never overlays.

mod configuration;
mod definition;
mod error;
mod file;
mod ipv6;
mod local_networks;
mod options;
mod subnet;

pub use definition::NetworkDefinition;
pub use error::{Error, ErrorKind};
pub use ipv6::{Ipv6SubnetError, parse_ipv6_subnet};
pub use local_networks::LocalNetworks;
pub use subnet::{SubnetRequest, choose_subnet, is_assignable};
