//! Error responses.

use axum::response::{IntoResponse, Response};
use builder::Platform;
use control::ErrorKind;
use engine_json::ErrorBody;

/// The HTTP status of an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// 304, without a body
    NotModified,
    /// 400
    BadRequest,
    /// 401
    Unauthorized,
    /// 403
    Forbidden,
    /// 404
    NotFound,
    /// 409
    Conflict,
    /// 500
    Internal,
    /// 501
    NotImplemented,
    /// 503
    Unavailable,
}

/// An error response, with a message for users.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub status: Status,
    pub message: String,
}

impl ApiError {
    pub fn new(status: Status, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    /// Creates the error for an invalid request.
    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::new(Status::BadRequest, message)
    }

    /// Creates the error for a missing object.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(Status::NotFound, message)
    }

    /// Creates the error for an unsupported operation. The message says what to do instead.
    pub fn not_supported(message: impl Into<String>) -> Self {
        Self::new(Status::NotImplemented, message)
    }

    /// Creates the error for an image of another platform. It has the status 404, after which clients pull the image.
    pub fn other_platform(name: &str, actual: &Platform, requested: &Platform) -> Self {
        Self::not_found(format!(
            "image with reference {name} was found but its platform ({actual}) does not match the specified platform ({requested})"
        ))
    }

    /// Converts an error without the prefix of gRPC that Docker's own routes have.
    pub(crate) fn without_prefix(error: control::Error) -> Self {
        Self { message: error.message.clone(), ..error.into() }
    }

    /// Creates the error for an internal failure.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(Status::Internal, message)
    }
}

impl From<control::Error> for ApiError {
    /// Adds the prefix of gRPC errors that Docker puts before errors of managers, since clients match on it.
    fn from(error: control::Error) -> Self {
        let (status, code) = match error.kind {
            ErrorKind::NotFound => return Self::not_found(error.message),
            ErrorKind::Invalid => (Status::BadRequest, "InvalidArgument"),
            ErrorKind::FailedPrecondition => (Status::BadRequest, "FailedPrecondition"),
            ErrorKind::PermissionDenied => (Status::Forbidden, "PermissionDenied"),
            ErrorKind::AlreadyExists => (Status::Conflict, "AlreadyExists"),
            ErrorKind::Unimplemented => (Status::NotImplemented, "Unimplemented"),
            ErrorKind::OutOfSequence | ErrorKind::Unavailable => (Status::Internal, "Unknown"),
        };
        Self::new(status, format!("rpc error: code = {code} desc = {}", error.message))
    }
}

impl From<authorization::Denied> for ApiError {
    fn from(denied: authorization::Denied) -> Self {
        let is_unknown =
            matches!(denied, authorization::Denied::UnknownUser | authorization::Denied::ReplacedCertificate);
        Self::new(if is_unknown { Status::Unauthorized } else { Status::Forbidden }, denied.to_string())
    }
}

impl From<engine::Error> for ApiError {
    fn from(error: engine::Error) -> Self {
        let status = match error.kind() {
            engine::ErrorKind::NotFound => Status::NotFound,
            engine::ErrorKind::Conflict => Status::Conflict,
            engine::ErrorKind::Invalid => Status::BadRequest,
            engine::ErrorKind::NotModified => Status::NotModified,
            engine::ErrorKind::Forbidden => Status::Forbidden,
            engine::ErrorKind::NotImplemented => Status::NotImplemented,
            engine::ErrorKind::Unavailable => Status::Unavailable,
            engine::ErrorKind::NoSpace | engine::ErrorKind::Internal => Status::Internal,
        };
        Self::new(status, error.message())
    }
}

impl From<membership::Error> for ApiError {
    fn from(error: membership::Error) -> Self {
        let status = match error.kind() {
            membership::ErrorKind::Invalid => Status::BadRequest,
            membership::ErrorKind::Unauthorized => Status::Unauthorized,
            membership::ErrorKind::Conflict => Status::Conflict,
            membership::ErrorKind::Unavailable => Status::Unavailable,
            membership::ErrorKind::Internal => Status::Internal,
        };
        Self::new(status, format::error_chain(&error))
    }
}

impl From<node_client::Error> for ApiError {
    fn from(error: node_client::Error) -> Self {
        use node_client::Error;
        let status = match &error {
            Error::NotManager | Error::Connect(_) | Error::Interrupted { .. } | Error::Timeout(_) => {
                Status::Unavailable
            }
            Error::InvalidPath | Error::Upload { .. } => Status::BadRequest,
            Error::InvalidResponse { .. } => Status::Internal,
            Error::Refused { status, .. } => match status.as_u16() {
                400 => Status::BadRequest,
                403 => Status::Forbidden,
                404 => Status::NotFound,
                409 => Status::Conflict,
                501 => Status::NotImplemented,
                503 => Status::Unavailable,
                _ => Status::Internal,
            },
        };
        Self::new(status, error.to_string())
    }
}

impl From<buildkit_server::Error> for ApiError {
    fn from(error: buildkit_server::Error) -> Self {
        use buildkit_server::Error;
        let message = error.message();
        match error {
            Error::Invalid { .. } | Error::HostNetwork | Error::NoSession(_) => Self::bad_request(message),
            Error::Refused(_) => Self::new(Status::Forbidden, message),
            Error::Unsupported { .. } => Self::not_supported(message),
            Error::NotFound { .. } => Self::not_found(message),
            Error::Duplicate { .. } => Self::new(Status::Conflict, message),
            Error::Client { .. }
            | Error::Connection(_)
            | Error::Transfer(_)
            | Error::Archive(_)
            | Error::Build(_)
            | Error::Image(_)
            | Error::Task(_)
            | Error::Canceled => Self::internal(message),
        }
    }
}

impl From<model::Invalid> for ApiError {
    fn from(invalid: model::Invalid) -> Self {
        Self::bad_request(invalid.to_string())
    }
}

impl From<engine_json::InvalidFilter> for ApiError {
    fn from(invalid: engine_json::InvalidFilter) -> Self {
        Self::bad_request(invalid.to_string())
    }
}

impl From<engine_json::DecodeError> for ApiError {
    fn from(malformed: engine_json::DecodeError) -> Self {
        Self::bad_request(malformed.to_string())
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = match self.status {
            Status::NotModified => return http::StatusCode::NOT_MODIFIED.into_response(),
            Status::BadRequest => http::StatusCode::BAD_REQUEST,
            Status::Unauthorized => http::StatusCode::UNAUTHORIZED,
            Status::Forbidden => http::StatusCode::FORBIDDEN,
            Status::NotFound => http::StatusCode::NOT_FOUND,
            Status::Conflict => http::StatusCode::CONFLICT,
            Status::Internal => http::StatusCode::INTERNAL_SERVER_ERROR,
            Status::NotImplemented => http::StatusCode::NOT_IMPLEMENTED,
            Status::Unavailable => http::StatusCode::SERVICE_UNAVAILABLE,
        };
        let body = serde_json::to_string(&ErrorBody::new(self.message)).expect("a string is valid JSON");
        // The Go client reads the message only with exactly this content type.
        (status, [(http::header::CONTENT_TYPE, "application/json")], body + "\n").into_response()
    }
}
