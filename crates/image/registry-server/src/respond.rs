//! Responses, and their headers.

use axum::body::Body;
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderName, HeaderValue, Response, StatusCode};
use image_reference::{Digest, RepositoryName};
use serde::Serialize;

pub(crate) const CONTENT_DIGEST: HeaderName = HeaderName::from_static("docker-content-digest");

/// Responds with a status and no body.
pub(crate) fn empty(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

pub(crate) fn json(status: StatusCode, body: &impl Serialize) -> Response<Body> {
    let bytes = serde_json::to_vec(body).expect("response types have only texts as keys");
    let mut response = Response::new(Body::from(bytes));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// Responds with 201 and the location of a blob (`kind` is `blobs`) or manifest (`manifests`).
pub(crate) fn created(repository: &RepositoryName, kind: &str, digest: Digest) -> Response<Body> {
    let mut response = empty(StatusCode::CREATED);
    let headers = response.headers_mut();
    headers.insert(LOCATION, header_value(format!("/v2/{repository}/{kind}/{digest}")));
    headers.insert(CONTENT_DIGEST, header_value(digest.to_string()));
    response
}

/// Converts a text whose parts were validated.
pub(crate) fn header_value(text: String) -> HeaderValue {
    HeaderValue::try_from(text).expect("names, tags, digests and numbers are valid in headers")
}
