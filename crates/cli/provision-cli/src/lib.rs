//! `cluster create` and `node add`: [`create`] and [`add`] log in to each host once, upload the binary, and apply the
//! plan of the crate `provision`. [`host::serve`] is the other end of that login.
//!
//! The crate keeps no state on the client but the context, and never replaces an installed binary.

pub mod host;
pub mod retirement;

mod binaries;
mod cluster;
mod command;
mod control_master;
mod dns_records;
mod execution;
mod login;
mod network_check;
mod prompt;
mod protocol;
mod readiness;
mod restore;
mod session;

pub use command::{AddArguments, Options, Origin, Outcome, add, create};
pub use prompt::confirm;
pub use provision::is_private;
