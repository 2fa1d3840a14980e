//! The log drivers `syslog`, `journald`, `fluentd` and `gelf`, with Docker's options and messages.
//!
//! The daemon validates options with [`Driver::parse`], and gives the shim a [`ForwarderConfig`]. The shim starts
//! [`forwarder_main`] as a process of its own, which buffers the lines of one container and delivers them. Each protocol
//! has a module with its options and a pure encoder; `connection` has the sockets for all of them.
//!
//! Log files are the subject of `container-log`.

mod address;
mod buffer;
mod connection;
mod driver;
mod fluentd;
mod forwarder;
mod gelf;
mod journald;
mod message;
mod options;
mod sender;
mod source;
mod syslog;

pub use container_log::forwarder::SUBCOMMAND;
pub use driver::{DRIVERS, Driver, Mode};
pub use forwarder::{ForwarderConfig, forwarder_main};
pub use options::{InvalidOption, Options};
pub use source::Source;
