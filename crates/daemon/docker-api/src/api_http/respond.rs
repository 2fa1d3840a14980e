//! Responses.

use crate::backend::ByteStream;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use engine_json::{ApiVersion, Progress};
use futures_util::{Stream, StreamExt, TryStreamExt};
use http::{StatusCode, header};
use serde::Serialize;

use crate::api_http::request::Version;

/// Responds with JSON. The content type has no charset, since the Go client reads error messages only with exactly
/// this one.
pub fn json(status: StatusCode, body: &impl Serialize) -> Response {
    match serde_json::to_vec(body) {
        Ok(mut bytes) => {
            bytes.push(b'\n');
            typed(status, "application/json", Body::from(bytes))
        }
        Err(error) => typed(StatusCode::INTERNAL_SERVER_ERROR, "text/plain", Body::from(error.to_string())),
    }
}

/// Responds with 200 and JSON.
pub fn ok(body: &impl Serialize) -> Response {
    json(StatusCode::OK, body)
}

/// Responds with 200, without a body.
pub fn empty() -> Response {
    let mut response = bare(StatusCode::OK);
    response.headers_mut().insert(header::CONTENT_LENGTH, header::HeaderValue::from_static("0"));
    response
}

/// Responds with 204, which has no body.
pub fn no_content() -> Response {
    bare(StatusCode::NO_CONTENT)
}

/// Responds with a status that has no body.
pub fn bare(status: StatusCode) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

/// Responds with 200, and streams the body.
pub fn stream(content_type: &'static str, bytes: impl Stream<Item = Bytes> + Send + 'static) -> Response {
    typed(StatusCode::OK, content_type, Body::from_stream(bytes.map(Ok::<_, std::convert::Infallible>)))
}

/// Responds with 200, and streams an archive. An error aborts the response, and is logged since the client does not get it.
pub fn archive(content_type: &'static str, bytes: ByteStream) -> Response {
    let bytes = bytes
        .inspect_err(|error| tracing::warn!(error = format::error_chain(error), "failed to send an archive"));
    typed(StatusCode::OK, content_type, Body::from_stream(bytes))
}

/// Returns the content type of a process's output.
pub fn output_type(is_raw: bool, version: Version) -> &'static str {
    if !is_raw && version.0 >= ApiVersion::new(1, 42) {
        "application/vnd.docker.multiplexed-stream"
    } else {
        "application/vnd.docker.raw-stream"
    }
}

/// Responds with progress records, one JSON object per line.
pub fn progress(records: impl Stream<Item = Progress> + Send + 'static) -> Response {
    stream("application/json", records.map(|record| record.to_line().into()))
}

/// Adds a `Warning` header (RFC 7234).
pub fn add_warning(response: &mut Response, warning: &str) {
    if let Ok(value) = header::HeaderValue::try_from(format!("299 drover {warning:?}")) {
        response.headers_mut().append(header::WARNING, value);
    }
}

pub fn typed(status: StatusCode, content_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, header::HeaderValue::from_static(content_type));
    response
}
