//! How proxies tell each other about their clients.
//!
//! * [`proxy_protocol`]: the header before the first byte of a connection.
//! * [`Trust`]: the client of an HTTP request, according to the fields of trusted proxies.
//!
//! It does no I/O.

mod origin;
pub mod proxy_protocol;
mod trust;

pub use trust::Trust;
