//! Error responses of the distribution specification.

use axum::body::Body;
use format::error_chain;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use image_reference::InvalidName;
use serde_json::{Value, json};

use crate::audit::{self, Outcome};
use crate::blob_store::BlobError;
use crate::garbage_collection::GarbageCollectionError;
use crate::respond;
use crate::tags::TagsError;

/// An error code of the specification, or one that Docker's registry adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ErrorCode {
    BlobUnknown,
    BlobUploadInvalid,
    BlobUploadUnknown,
    Denied,
    DigestInvalid,
    ManifestBlobUnknown,
    ManifestInvalid,
    ManifestUnknown,
    NameInvalid,
    NameUnknown,
    PaginationNumberInvalid,
    SizeInvalid,
    TooManyRequests,
    Unavailable,
    Unknown,
    Unsupported,
}

impl ErrorCode {
    /// Returns the code in responses, and its usual status.
    fn parts(self) -> (&'static str, StatusCode) {
        match self {
            Self::BlobUnknown => ("BLOB_UNKNOWN", StatusCode::NOT_FOUND),
            Self::BlobUploadInvalid => ("BLOB_UPLOAD_INVALID", StatusCode::BAD_REQUEST),
            Self::BlobUploadUnknown => ("BLOB_UPLOAD_UNKNOWN", StatusCode::NOT_FOUND),
            Self::Denied => ("DENIED", StatusCode::FORBIDDEN),
            Self::DigestInvalid => ("DIGEST_INVALID", StatusCode::BAD_REQUEST),
            Self::ManifestBlobUnknown => ("MANIFEST_BLOB_UNKNOWN", StatusCode::BAD_REQUEST),
            Self::ManifestInvalid => ("MANIFEST_INVALID", StatusCode::BAD_REQUEST),
            Self::ManifestUnknown => ("MANIFEST_UNKNOWN", StatusCode::NOT_FOUND),
            Self::NameInvalid => ("NAME_INVALID", StatusCode::BAD_REQUEST),
            Self::NameUnknown => ("NAME_UNKNOWN", StatusCode::NOT_FOUND),
            Self::PaginationNumberInvalid => ("PAGINATION_NUMBER_INVALID", StatusCode::BAD_REQUEST),
            Self::SizeInvalid => ("SIZE_INVALID", StatusCode::BAD_REQUEST),
            Self::TooManyRequests => ("TOOMANYREQUESTS", StatusCode::TOO_MANY_REQUESTS),
            Self::Unavailable => ("UNAVAILABLE", StatusCode::SERVICE_UNAVAILABLE),
            Self::Unknown => ("UNKNOWN", StatusCode::INTERNAL_SERVER_ERROR),
            Self::Unsupported => ("UNSUPPORTED", StatusCode::METHOD_NOT_ALLOWED),
        }
    }
}

/// An error response.
#[derive(Debug)]
pub(crate) struct ApiError {
    code: ErrorCode,
    status: StatusCode,
    /// A message, and details for programs.
    entries: Vec<(String, Value)>,
    /// Headers in addition to those of every response.
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl ApiError {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self::with_entries(code, vec![(message.into(), Value::Null)])
    }

    /// Creates a response with several errors of the same code.
    pub(crate) fn with_entries(code: ErrorCode, entries: Vec<(String, Value)>) -> Self {
        Self { code, status: code.parts().1, entries, headers: Vec::new() }
    }

    pub(crate) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    pub(crate) fn with_headers(self, headers: Vec<(HeaderName, HeaderValue)>) -> Self {
        Self { headers, ..self }
    }

    /// Returns the result for the audit log.
    pub(crate) fn outcome(&self) -> Outcome {
        let error = self.entries.first().map(|(message, _)| audit::truncate(message));
        Outcome { status: self.status.as_u16(), error: error.unwrap_or_default() }
    }

    pub(crate) fn into_response(self) -> Response<Body> {
        let (code, _) = self.code.parts();
        if self.status.is_server_error() {
            tracing::warn!(status = %self.status, entries = ?self.entries, "a request to the registry failed");
        }
        let to_json = |(message, detail)| match detail {
            Value::Null => json!({ "code": code, "message": message }),
            detail => json!({ "code": code, "message": message, "detail": detail }),
        };
        let errors: Vec<Value> = self.entries.into_iter().map(to_json).collect();
        let mut response = respond::json(self.status, &json!({ "errors": errors }));
        response.headers_mut().extend(self.headers);
        response
    }
}

impl From<BlobError> for ApiError {
    fn from(error: BlobError) -> Self {
        let message = error_chain(&error);
        match error {
            BlobError::UnknownUpload(_) => Self::new(ErrorCode::BlobUploadUnknown, message),
            BlobError::DigestMismatch { .. } => Self::new(ErrorCode::DigestInvalid, message),
            BlobError::File { source, .. } if disk_space::is_full(&source) => {
                Self::new(ErrorCode::Unknown, message).with_status(StatusCode::INSUFFICIENT_STORAGE)
            }
            BlobError::File { .. } | BlobError::Copy { .. } | BlobError::ReadManifest { .. } => {
                Self::new(ErrorCode::Unknown, message)
            }
        }
    }
}

impl From<TagsError> for ApiError {
    fn from(error: TagsError) -> Self {
        let code = if error.is_refusal() { ErrorCode::Denied } else { ErrorCode::Unavailable };
        Self::new(code, error_chain(&error))
    }
}

impl From<GarbageCollectionError> for ApiError {
    fn from(error: GarbageCollectionError) -> Self {
        match error {
            GarbageCollectionError::Blob(error) => error.into(),
            GarbageCollectionError::Tags(error) => error.into(),
        }
    }
}

impl From<InvalidName> for ApiError {
    fn from(error: InvalidName) -> Self {
        Self::new(ErrorCode::NameInvalid, error_chain(&error))
    }
}
