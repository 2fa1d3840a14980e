//! HTTP/1 messages in a proxy: strict parsing, rewriting of heads, and message framing. Protects against request
//! smuggling.
//!
//! [`read_request`] and [`read_response`] parse a head, reject whatever two parsers might interpret differently (RFC
//! 9112 §11.2), and write the head to forward: without hop-by-hop fields (RFC 9110 §7.6.1), and for a backend with
//! `Forwarded` and `X-Forwarded-*`. A [`Body`] knows from the head where the message ends, and forwards exactly its
//! bytes.
//!
//! Input is never forwarded as it is: each line of a head is written anew from its parsed parts. `httparse` tokenizes
//! the heads. The rest is not left to an HTTP library such as hyper, as the proxy moves bodies between sockets
//! itself, without copying long ones.
//!
//! The crate does no I/O, keeps no buffers, and knows nothing of connections.

mod body;
mod chunked;
mod error;
mod fields;
mod first_line;
mod forwarded;
mod head;
mod request;
mod response;

pub use body::{Body, Chunking, Consumed};
pub use chunked::ChunkError;
pub use error::{RequestError, ResponseError};
pub use fields::{authenticates_connection, write_field};
pub use first_line::{peek_request, peek_status};
pub use forwarded::{ClientInfo, ProxyRole, is_proxy_field};
pub use head::Head;
pub use request::{Request, Version, is_health_check, is_idempotent, is_valid_host, read_request};
pub use response::{ForwardedFields, Response, ResponseContext, parse_response, read_response};

/// The limit of header fields; browsers send some thirty.
pub const FIELDS_MAX: usize = 256;
/// The limit of a response head.
pub const RESPONSE_HEAD_BYTES_MAX: usize = 64 * 1024;
