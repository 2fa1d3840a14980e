//! Records of pushes and deletions.

use std::net::SocketAddr;

/// The maximum length of the object and the error of a record, which contain text of the client.
const TEXT_BYTES_MAX: usize = 512;

/// The receiver of the records.
pub trait Audit: Send + Sync {
    /// Records an operation that starts. Returns the function that records its end, unless the client disconnects first.
    fn record(&self, operation: Operation) -> Box<dyn FnOnce(Outcome) + Send>;
}

/// A request to change the registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// The address of the client; `None` for the Unix socket.
    pub client: Option<SocketAddr>,
    pub action: Action,
    /// `REPOSITORY:TAG` or `REPOSITORY@DIGEST`, as the client wrote it.
    pub object: String,
}

/// The kind of an [`Operation`]. A push is recorded once, with its manifest: blobs have no effect without one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Push,
    Delete,
}

/// The result of an [`Operation`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The HTTP status.
    pub status: u16,
    /// The error, or an empty text.
    pub error: String,
}

/// Shortens a text for a record.
pub(crate) fn truncate(text: &str) -> String {
    let end = (0..=text.len().min(TEXT_BYTES_MAX)).rfind(|end| text.is_char_boundary(*end));
    text[..end.unwrap_or(0)].to_owned()
}
