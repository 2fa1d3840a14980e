//! Replaces the binary of the daemon, in two steps.
//!
//! * [`Updater::stage`] writes a new binary beside the current one, and checks that it runs on this host.
//! * [`Updater::install`] renames it over the current one, which is kept as `NAME.previous`.
//!
//! It does not restart the daemon, which waits for [`Updater::installed`], and knows nothing of other nodes.

mod elf;
mod error;
mod files;
mod probe;
mod updater;

pub use error::Error;
pub use probe::check_replaced_daemon;
pub use updater::{Config, Updater};
