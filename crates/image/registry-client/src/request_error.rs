//! Errors of single HTTP requests, before [`RequestContext`](crate::error::RequestContext) turns them into messages.

use std::time::{Duration, SystemTime};

use reqwest::{Response, StatusCode};
use serde::Deserialize;

use crate::stall_detector::StallDetector;

/// Limit for the body of an error response.
const ERROR_BODY_BYTES_MAX: usize = 64 << 10;

/// The reason why a request failed.
#[derive(Debug)]
pub(crate) enum RequestError {
    /// The request could not be sent, or the connection failed.
    Transport(reqwest::Error),
    /// The timeout expired without progress.
    Stalled(Duration),
    /// The response has an error status.
    ErrorStatus(ErrorResponse),
    /// A response refers to an `http` URL, which must not receive credentials.
    UnencryptedUrl(String),
    /// The response is malformed.
    InvalidResponse(String),
}

/// An error response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ErrorResponse {
    pub(crate) status: StatusCode,
    /// The error code of the distribution specification, such as `MANIFEST_UNKNOWN`; empty if there is none.
    pub(crate) code: String,
    pub(crate) message: String,
    /// The time after which the server expects to accept the request.
    pub(crate) retry_after: Option<Duration>,
}

#[derive(Deserialize)]
struct ErrorBody {
    #[serde(default)]
    errors: Vec<ErrorBodyEntry>,
    /// The message of token servers.
    #[serde(default)]
    details: String,
}

#[derive(Deserialize)]
struct ErrorBodyEntry {
    #[serde(default)]
    code: String,
    #[serde(default)]
    message: String,
}

/// Returns a successful response, and converts any other to an error with the registry's message.
pub(crate) async fn check_status(
    response: Response,
    stall_timeout: Duration,
) -> Result<Response, RequestError> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let retry_after = http_client::retry_after(response.headers(), SystemTime::now());
    // The status is sufficient if the body cannot be read.
    let body = read_body(response, ERROR_BODY_BYTES_MAX, stall_timeout).await.unwrap_or_default();
    Err(RequestError::ErrorStatus(ErrorResponse { retry_after, ..parse_error_response(status, &body) }))
}

/// Reads a response body of limited size.
pub(crate) async fn read_body(
    mut response: Response,
    bytes_max: usize,
    stall_timeout: Duration,
) -> Result<Vec<u8>, RequestError> {
    let mut stall_detector = StallDetector::new(stall_timeout);
    let mut bytes = Vec::new();
    loop {
        let chunk = stall_detector
            .wait(response.chunk())
            .await
            .map_err(|_stalled| RequestError::Stalled(stall_timeout))?;
        let Some(chunk) = chunk.map_err(RequestError::Transport)? else { return Ok(bytes) };
        stall_detector.record(chunk.len());
        bytes.extend_from_slice(&chunk);
        if bytes.len() > bytes_max {
            return Err(RequestError::InvalidResponse(format!(
                "its response is longer than {bytes_max} bytes"
            )));
        }
    }
}

fn parse_error_response(status: StatusCode, body: &[u8]) -> ErrorResponse {
    let error_body = serde_json::from_slice::<ErrorBody>(body).ok();
    let first = error_body.as_ref().and_then(|envelope| envelope.errors.first());
    let details =
        error_body.as_ref().map(|envelope| envelope.details.as_str()).filter(|text| !text.is_empty());
    let code = first.map(|entry| entry.code.clone()).unwrap_or_default();
    let message = match (first, details) {
        (Some(entry), _) if !entry.message.is_empty() => to_single_line(&entry.message),
        (_, Some(details)) => to_single_line(details),
        (_, None) => default_message(status).to_owned(),
    };
    ErrorResponse { status, code, message, retry_after: None }
}

/// Returns the message that registries usually send with a status.
fn default_message(status: StatusCode) -> &'static str {
    match status {
        StatusCode::UNAUTHORIZED => "authentication required",
        StatusCode::FORBIDDEN => "requested access to the resource is denied",
        StatusCode::NOT_FOUND => "manifest unknown",
        other => other.canonical_reason().unwrap_or("unknown"),
    }
}

/// Replaces line breaks and control characters, as the text comes from an untrusted server.
fn to_single_line(text: &str) -> String {
    text.split(|letter: char| letter.is_whitespace() || letter.is_control())
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(status: u16, body: &str, code: &str, message: &str) {
        let status = StatusCode::from_u16(status).unwrap();
        let expected =
            ErrorResponse { status, code: code.to_owned(), message: message.to_owned(), retry_after: None };

        assert_eq!(parse_error_response(status, body.as_bytes()), expected, "{status} {body}");
    }

    #[test]
    fn error_bodies_of_real_registries_are_parsed() {
        check(
            404,
            r#"{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown","detail":{"Tag":"x"}}]}"#,
            "MANIFEST_UNKNOWN",
            "manifest unknown",
        );
        check(401, r#"{"details":"incorrect username or password"}"#, "", "incorrect username or password");
        check(401, "", "", "authentication required");
        check(403, "<html>", "", "requested access to the resource is denied");
        check(500, r#"{"errors":[]}"#, "", "Internal Server Error");
        check(500, r#"{"errors":[{"message":"two\nlines\u001b[0m"}]}"#, "", "two lines [0m");
    }
}
