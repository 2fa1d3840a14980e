//! Uploads of blobs: in one request, in chunks, and mounted from other repositories.

use axum::body::Body;
use http::header::{CONTENT_RANGE, LOCATION, RANGE};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::body::{Body as _, Incoming};
use image_reference::{Digest, RepositoryName};
use serde::Deserialize;

use crate::blob_links::Link;
use crate::blob_store::Lease;
use crate::content::Registry;
use crate::error::{ApiError, ErrorCode};
use crate::limits::Limits;
use crate::respond::{self, header_value};
use crate::routes::{parse_digest, parse_query, unsupported};
use crate::upload::Upload;

const UPLOAD_UUID: HeaderName = HeaderName::from_static("docker-upload-uuid");

#[derive(Debug, Deserialize)]
struct UploadQuery {
    digest: Option<String>,
    /// The digest of a blob to mount. `from` is not needed, since all repositories share their blobs.
    mount: Option<String>,
}

/// Starts an upload, or completes it at once if the blob exists or the request contains it.
pub(super) async fn start(
    registry: &Registry,
    repository: &RepositoryName,
    parts: &Parts,
    body: &mut Incoming,
) -> Result<Response<Body>, ApiError> {
    if parts.method != Method::POST {
        return Err(unsupported(parts));
    }
    let UploadQuery { digest, mount } = parse_query(&parts.uri)?;
    // An invalid digest starts an upload, as the specification demands.
    if let Some(digest) = mount.and_then(|text| parse_digest(&text).ok())
        && registry.find(digest).await?.is_some()
    {
        return Ok(link(registry, repository, digest));
    }
    let Some(digest) = digest else {
        let upload = registry.admit_upload().await?.keep();
        return Ok(status(StatusCode::ACCEPTED, repository, &upload));
    };
    let digest = parse_digest(&digest)?;
    let upload = registry.admit_upload().await?;
    receive(registry.limits, upload, body, None).await?.commit(digest, Lease::Renew).await?;
    Ok(link(registry, repository, digest))
}

/// Handles the requests of an upload that was started.
pub(super) async fn handle(
    registry: &Registry,
    repository: &RepositoryName,
    id: &str,
    parts: &Parts,
    body: &mut Incoming,
) -> Result<Response<Body>, ApiError> {
    let id = id.parse()?;
    match parts.method {
        Method::GET | Method::HEAD => {
            let upload = registry.blobs.resume_upload(&id).await?;
            Ok(status(StatusCode::NO_CONTENT, repository, &upload))
        }
        Method::PATCH => {
            let upload = registry.blobs.resume_upload(&id).await?;
            let upload = receive_chunk(registry.limits, upload, repository, parts, body).await?;
            Ok(status(StatusCode::ACCEPTED, repository, &upload))
        }
        Method::PUT => {
            let UploadQuery { digest, mount: _ } = parse_query(&parts.uri)?;
            let missing = || ApiError::new(ErrorCode::DigestInvalid, "the parameter digest is missing");
            let digest = parse_digest(&digest.ok_or_else(missing)?)?;
            let upload = registry.blobs.resume_upload(&id).await?;
            let upload = receive_chunk(registry.limits, upload, repository, parts, body).await?;
            upload.commit(digest, Lease::Renew).await?;
            Ok(link(registry, repository, digest))
        }
        Method::DELETE => {
            registry.blobs.resume_upload(&id).await?.remove().await;
            Ok(respond::empty(StatusCode::NO_CONTENT))
        }
        _ => Err(unsupported(parts)),
    }
}

/// Records that a repository has a blob, and responds with its location.
fn link(registry: &Registry, repository: &RepositoryName, digest: Digest) -> Response<Body> {
    registry.links.set(repository, digest, Link::Pushed);
    respond::created(repository, "blobs", digest)
}

/// Responds with the progress of an upload.
fn status(status: StatusCode, repository: &RepositoryName, upload: &Upload) -> Response<Body> {
    let mut response = respond::empty(status);
    response.headers_mut().extend(status_headers(repository, upload));
    response
}

fn status_headers(repository: &RepositoryName, upload: &Upload) -> Vec<(HeaderName, HeaderValue)> {
    let id = upload.id();
    // Empty uploads have the same range as those of one byte.
    let last = upload.size_bytes().saturating_sub(1);
    vec![
        (LOCATION, header_value(format!("/v2/{repository}/blobs/uploads/{id}"))),
        (RANGE, header_value(format!("0-{last}"))),
        (UPLOAD_UUID, header_value(id.to_string())),
    ]
}

/// Receives a chunk at the position that its `Content-Range` states, if any.
async fn receive_chunk(
    limits: Limits,
    upload: Upload,
    repository: &RepositoryName,
    parts: &Parts,
    body: &mut Incoming,
) -> Result<Upload, ApiError> {
    let Some(range) = parts.headers.get(CONTENT_RANGE) else {
        return receive(limits, upload, body, None).await;
    };
    let range = range.to_str().ok().and_then(parse_content_range);
    let Some((_, last)) = range.filter(|(first, _)| *first == upload.size_bytes()) else {
        let message = format!("the next chunk starts at {}", upload.size_bytes());
        let error = ApiError::new(ErrorCode::BlobUploadInvalid, message);
        let headers = status_headers(repository, &upload);
        return Err(error.with_status(StatusCode::RANGE_NOT_SATISFIABLE).with_headers(headers));
    };
    receive(limits, upload, body, Some(last)).await
}

/// Parses `FIRST-LAST`, where both bytes belong to the chunk.
fn parse_content_range(text: &str) -> Option<(u64, u64)> {
    let (first, last) = text.split_once('-')?;
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let (first, last) =
        (is_number(first) && is_number(last)).then(|| (first.parse().ok(), last.parse().ok()))?;
    first.zip(last).filter(|(first, last)| first <= last && *last < u64::MAX)
}

/// Appends the body of a request, as far as it arrives. `last` is the position of its last byte, if known.
async fn receive(
    limits: Limits,
    mut upload: Upload,
    body: &mut Incoming,
    last: Option<u64>,
) -> Result<Upload, ApiError> {
    let wrong_size =
        || ApiError::new(ErrorCode::SizeInvalid, "the chunk has another size than its Content-Range");
    let end = last.map(|last| last + 1);
    let length = end.map(|end| end - upload.size_bytes());
    if length.zip(body.size_hint().exact()).is_some_and(|(stated, actual)| stated != actual) {
        return Err(wrong_size());
    }
    let canceled = upload.canceled();
    loop {
        let frame = tokio::select! {
            biased;
            () = canceled.cancelled() => {
                let message = "another request continues the upload";
                return Err(ApiError::new(ErrorCode::BlobUploadInvalid, message));
            }
            frame = body.frame() => frame,
        };
        let interrupted = |error| {
            ApiError::new(ErrorCode::BlobUploadInvalid, format!("the upload was interrupted: {error}"))
        };
        let Some(frame) = frame.transpose().map_err(interrupted)? else { break };
        let Ok(chunk) = frame.into_data() else { continue };
        if end.is_some_and(|end| upload.size_bytes() + chunk.len() as u64 > end) {
            return Err(wrong_size());
        }
        // A stated length is refused before its bytes are written.
        let announced = body.size_hint().lower().saturating_add(chunk.len() as u64);
        if let Err(error) = limits.check_blob_size(upload.size_bytes().saturating_add(announced)) {
            upload.remove().await;
            return Err(error);
        }
        upload = upload.append(chunk).await?;
    }
    if end.is_some_and(|end| upload.size_bytes() != end) { Err(wrong_size()) } else { Ok(upload) }
}
