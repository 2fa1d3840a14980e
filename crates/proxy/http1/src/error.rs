//! The errors of messages that cannot be forwarded.

/// The error of a request that is rejected. Its text is sent to the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The request is malformed or ambiguous.
    #[error("{0}")]
    Malformed(&'static str),
    #[error("request header too long")]
    HeaderTooLong,
    /// The request needs a forward proxy, or has an unknown transfer coding.
    #[error("{0}")]
    NotImplemented(&'static str),
    /// The major version is not supported.
    #[error("unsupported HTTP version")]
    UnsupportedVersion,
}

/// The error of a backend's response that cannot be forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ResponseError(pub &'static str);

impl RequestError {
    /// Returns the status code for the client.
    pub fn status(self) -> u16 {
        match self {
            RequestError::Malformed(_) => 400,
            RequestError::HeaderTooLong => 431,
            RequestError::NotImplemented(_) => 501,
            RequestError::UnsupportedVersion => 505,
        }
    }
}
