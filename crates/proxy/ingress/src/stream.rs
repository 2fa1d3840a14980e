//! TCP ports: a connection is forwarded to one backend.

mod connection;
mod relay;
mod retry_safety;
mod statuses;

pub(crate) use connection::{forward, serve};
pub(crate) use relay::{BufferedData, RelayEnd, RetryBuffer, relay};
pub(crate) use statuses::StatusReader;
