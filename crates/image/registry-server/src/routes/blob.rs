//! Blobs: reading, also in parts, and deletion.

use std::io::{Seek, SeekFrom};

use axum::body::Body;
use http::header::{ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, RANGE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use image_reference::{Digest, RepositoryName};

use crate::blob_links::Link;
use crate::blob_store::{BlobError, Lease};
use crate::content::{Content, Registry, stream_file};
use crate::error::{ApiError, ErrorCode};
use crate::respond::{self, CONTENT_DIGEST, header_value};
use crate::routes::unsupported;

pub(super) async fn handle(
    registry: &Registry,
    repository: &RepositoryName,
    digest: Digest,
    parts: &Parts,
) -> Result<Response<Body>, ApiError> {
    if registry.links.is_deleted(repository, digest) {
        return Err(unknown(digest));
    }
    match parts.method {
        Method::HEAD => {
            let size_bytes = registry.find(digest).await?.ok_or_else(|| unknown(digest))?;
            registry.links.set(repository, digest, Link::Pushed);
            Ok(with_headers(Body::empty(), digest, size_bytes))
        }
        Method::GET => match registry.open(digest, Lease::None).await? {
            None => Err(ApiError::new(
                ErrorCode::BlobUnknown,
                registry.describe_missing(repository, digest).await,
            )),
            Some(Content::Local { file, size_bytes }) => {
                let range = ByteRange::requested(&parts.headers, size_bytes);
                read_range(file, digest, size_bytes, range)
            }
            // The range is ignored, which HTTP allows: the blob is stored from its start.
            Some(Content::Peer(content)) => {
                let stream = registry.store_while_reading(digest, content.stream, Lease::None).await?;
                Ok(with_headers(Body::from_stream(stream), digest, content.size_bytes))
            }
        },
        Method::DELETE => delete(registry, repository, digest).await,
        _ => Err(unsupported(parts)),
    }
}

fn unknown(digest: Digest) -> ApiError {
    ApiError::new(ErrorCode::BlobUnknown, format!("there is no blob {digest}"))
}

fn with_headers(body: Body, digest: Digest, size_bytes: u64) -> Response<Body> {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_LENGTH, size_bytes.into());
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    headers.insert(CONTENT_DIGEST, header_value(digest.to_string()));
    response
}

fn read_range(
    mut file: std::fs::File,
    digest: Digest,
    size_bytes: u64,
    range: ByteRange,
) -> Result<Response<Body>, ApiError> {
    let (start, end) = match range {
        ByteRange::Full => {
            return Ok(with_headers(Body::from_stream(stream_file(file, size_bytes)), digest, size_bytes));
        }
        ByteRange::Part { start, end } => (start, end),
        ByteRange::Unsatisfiable => {
            let total = vec![(CONTENT_RANGE, header_value(format!("bytes */{size_bytes}")))];
            let error = ApiError::new(ErrorCode::SizeInvalid, format!("the blob has {size_bytes} bytes"));
            return Err(error.with_status(StatusCode::RANGE_NOT_SATISFIABLE).with_headers(total));
        }
    };
    file.seek(SeekFrom::Start(start)).map_err(|source| BlobError::File {
        action: "read",
        path: digest.hex().into(),
        source,
    })?;
    let length = end - start;
    let mut response = with_headers(Body::from_stream(stream_file(file, length)), digest, length);
    *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    let range = header_value(format!("bytes {start}-{}/{size_bytes}", end - 1));
    response.headers_mut().insert(CONTENT_RANGE, range);
    Ok(response)
}

/// Deletes a blob unless a manifest needs it. Its file remains for pushes to other repositories.
async fn delete(
    registry: &Registry,
    repository: &RepositoryName,
    digest: Digest,
) -> Result<Response<Body>, ApiError> {
    let _no_new_manifests = registry.blob_deletion.write().await;
    if registry.reachable_blobs().await?.contains(&digest) {
        let message = format!("a manifest needs the blob {digest}; delete that manifest first");
        return Err(ApiError::new(ErrorCode::Unsupported, message));
    }
    if !registry.links.remove(repository, digest) {
        registry.links.set(repository, digest, Link::Deleted);
        return Ok(respond::empty(StatusCode::ACCEPTED));
    }
    if registry.blobs.remove(digest).await? {
        Ok(respond::empty(StatusCode::ACCEPTED))
    } else {
        Err(unknown(digest))
    }
}

/// The part of a blob that a client requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ByteRange {
    Full,
    /// From `start` up to, but not including `end`.
    Part {
        start: u64,
        end: u64,
    },
    Unsatisfiable,
}

impl ByteRange {
    /// Parses the `Range` header. A malformed one, or one with several ranges, is ignored, as HTTP demands or allows.
    fn requested(headers: &HeaderMap, size_bytes: u64) -> Self {
        let text = headers.get(RANGE).and_then(|value| value.to_str().ok());
        text.and_then(|text| Self::parse(text, size_bytes)).unwrap_or(Self::Full)
    }

    fn parse(text: &str, size_bytes: u64) -> Option<Self> {
        let (first, last) = text.strip_prefix("bytes=")?.trim().split_once('-')?;
        let (start, end) = match (first, last) {
            ("", suffix) => (size_bytes.saturating_sub(parse_number(suffix)?), size_bytes),
            (first, "") => (parse_number(first)?, size_bytes),
            (first, last) => {
                let (first, last) = (parse_number(first)?, parse_number(last)?);
                (first, last.saturating_add(1).min(size_bytes))
            }
        };
        Some(if start < end { Self::Part { start, end } } else { Self::Unsatisfiable })
    }
}

/// Parses digits only; `parse` alone would accept a sign.
fn parse_number(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_limited_to_the_blob() {
        let part = |start, end| Some(ByteRange::Part { start, end });
        for (text, expected) in [
            ("bytes=0-0", part(0, 1)),
            ("bytes=2-5", part(2, 6)),
            ("bytes=2-", part(2, 10)),
            ("bytes=2-99", part(2, 10)),
            ("bytes=2-18446744073709551615", part(2, 10)),
            ("bytes=-3", part(7, 10)),
            ("bytes=-99", part(0, 10)),
            ("bytes=10-", Some(ByteRange::Unsatisfiable)),
            ("bytes=-0", Some(ByteRange::Unsatisfiable)),
            ("bytes=5-2", Some(ByteRange::Unsatisfiable)),
            ("bytes=0-1,3-4", None),
            ("bytes=+1-2", None),
            ("bytes=-", None),
            ("bytes=99999999999999999999-", None),
            ("lines=0-1", None),
        ] {
            assert_eq!(ByteRange::parse(text, 10), expected, "{text}");
        }
        assert_eq!(ByteRange::parse("bytes=0-", 0), Some(ByteRange::Unsatisfiable));
    }
}
