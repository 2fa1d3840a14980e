//! Validation and interpretation of container configurations.
//!
//! Clients send a [`Config`](engine_json::container::Config) and a [`HostConfig`](engine_json::container::HostConfig) in Docker's
//! JSON format.
//!
//! * [`check`] validates them, [`DaemonDefaults`] and [`defaults`] fill in missing values, and [`update`] applies later
//!   changes.
//! * [`mounts`], [`ports`], [`endpoints`] and [`links`] parse mounts, published ports, network endpoints and links.
//! * [`spec::build`] converts everything to a runtime [`Spec`](container::Spec).
//! * [`health`] and [`restart`] decide about health status and restarts.
//! * [`detach_keys`] finds the detach sequence in terminal input.
//!
//! Errors have Docker's messages, because clients match on them.
//!
//! All functions are pure: the state of the host, the time and the random number generator are arguments.

pub mod check;
mod daemon_defaults;
pub mod defaults;
pub mod detach_keys;
pub mod endpoint_options;
pub mod endpoints;
mod error;
pub mod health;
pub mod links;
pub mod mac_address;
pub mod mounts;
pub mod names;
mod namespace_mode;
pub mod ports;
pub mod restart;
pub mod spec;
pub mod update;

pub use daemon_defaults::{DaemonDefaults, DockerPaths, SeccompProfile};
pub use error::Error;
pub use namespace_mode::{IpcMode, PidMode};
