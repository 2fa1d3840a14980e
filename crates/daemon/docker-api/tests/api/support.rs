//! Hosts, clients and a fake engine for the tests.

mod cli;
mod client;
mod cluster;
mod engine;
mod host;

pub use cli::Docker;
pub use cluster::{Cluster, now};
pub use engine::{FakeEngine, container, line};
pub use host::Host;

use std::time::Duration;

/// Timeout of any condition.
pub const TIMEOUT: Duration = Duration::from_secs(30);
