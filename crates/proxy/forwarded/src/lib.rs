//! How proxies tell each other about their clients.
//!
//! * [`proxy_protocol`]: the header before the first byte of a connection.
//!
//! It does no I/O.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod proxy_protocol;
