//! The errors of calls.

use std::error::Error as _;
use std::time::Duration;

use dispatcher::ConnectError;
use http::StatusCode;

/// The failure of a call. Its message does not name the node.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    #[error("this node is no longer a manager")]
    NotManager,
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The request may have had its effect.
    #[error("the connection to the node failed: {reason}")]
    Interrupted { reason: String },
    /// The request may have had its effect.
    #[error("the node did not answer within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("invalid path")]
    InvalidPath,
    /// The body of the request could not be read.
    #[error("the archive breaks off: {reason}")]
    Upload { reason: String },
    /// The node has responded with an error.
    #[error("{message}")]
    Refused { status: StatusCode, message: String },
    #[error("the response of the node: {reason}")]
    InvalidResponse { reason: String },
}

impl From<hyper_util::client::legacy::Error> for Error {
    fn from(error: hyper_util::client::legacy::Error) -> Self {
        let cause = error.source().unwrap_or(&error);
        let of_connector = cause.downcast_ref::<Self>().cloned();
        of_connector.unwrap_or_else(|| Self::Interrupted { reason: format::error_chain(cause) })
    }
}
