//! The HTTP/1.1 client with which the proxy forwards the requests of HTTP/2 clients.
//!
//! An [`Exchange`] writes a request to a socket and returns the head of the response, whose body is a [`Download`].
//! Both run in the task of the caller, and `http1` parses the response. hyper's client needs a task and buffers per
//! connection, and channels and a copy of the head per request.
//!
//! The module does not connect, pool, retry or limit time.

mod decoder;
mod download;
mod encoder;
mod exchange;
mod read_buffer;
mod upload;

pub use download::Download;
pub use exchange::Exchange;

/// The reason for which a response is missing or incomplete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the server closed the connection")]
    Closed,
    #[error("the server sent an invalid response: {0}")]
    InvalidResponse(&'static str),
    #[error("the request body failed, or differs from its declared length")]
    RequestBody,
}
