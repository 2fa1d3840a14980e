//! Manifests, by tag or digest.

use std::collections::BTreeSet;

use axum::body::Body;
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use image_reference::{Digest, RepositoryName, Tag};
use serde_json::json;

use crate::blob_store::Lease;
use crate::content::Registry;
use crate::error::{ApiError, ErrorCode};
use crate::manifest::{self, MANIFEST_BYTES_MAX, References, Requirements};
use crate::respond::{self, CONTENT_DIGEST, header_value};
use crate::routes::{parse_digest, parse_query, unsupported};
use crate::tags::NewManifest;

/// Limit for the parameters `tag` of a push. Each is a change of the cluster state.
const QUERY_TAGS_MAX: usize = 100;

/// The last part of a path. Tags contain no colon.
enum Reference {
    Tag(Tag),
    Digest(Digest),
}

impl Reference {
    fn parse(text: &str) -> Result<Self, ApiError> {
        if text.contains(':') {
            return parse_digest(text).map(Self::Digest);
        }
        let parsed = text.parse::<Tag>();
        parsed.map(Self::Tag).map_err(|error| ApiError::new(ErrorCode::ManifestInvalid, error.to_string()))
    }
}

pub(super) async fn handle(
    registry: &Registry,
    repository: &RepositoryName,
    reference: &str,
    parts: &Parts,
    body: &mut Incoming,
) -> Result<Response<Body>, ApiError> {
    let parsed = Reference::parse(reference);
    let unknown = || {
        let message = format!("there is no manifest {reference} in {repository}");
        ApiError::new(ErrorCode::ManifestUnknown, message)
    };
    match parts.method {
        Method::PUT => put(registry, repository, parsed?, parts, body).await,
        Method::GET | Method::HEAD => {
            let Ok(parsed) = parsed else { return Err(unknown()) };
            get(registry, repository, parsed, parts).await?.ok_or_else(unknown)
        }
        Method::DELETE => {
            let is_deleted = match parsed {
                Ok(Reference::Tag(tag)) => registry.tags.delete_tag(repository, &tag).await?,
                Ok(Reference::Digest(digest)) => registry.tags.delete_manifest(repository, digest).await?,
                Err(_invalid) => false,
            };
            if is_deleted { Ok(respond::empty(StatusCode::ACCEPTED)) } else { Err(unknown()) }
        }
        _ => Err(unsupported(parts)),
    }
}

async fn get(
    registry: &Registry,
    repository: &RepositoryName,
    reference: Reference,
    parts: &Parts,
) -> Result<Option<Response<Body>>, ApiError> {
    // A client that finds a manifest in this way does not push it before its index.
    if let (Reference::Digest(digest), &Method::HEAD) = (&reference, &parts.method) {
        registry.blobs.read(*digest, Lease::Renew).await?;
    }
    let digest = match reference {
        Reference::Digest(digest) => Some(digest),
        Reference::Tag(tag) => registry.tags.resolve(repository, &tag).await?,
    };
    let Some(digest) = digest else { return Ok(None) };
    let Some(record) = registry.tags.manifest(repository, digest).await? else { return Ok(None) };
    let Some(manifest) = registry.read_manifest(digest).await? else {
        return Err(ApiError::new(
            ErrorCode::ManifestUnknown,
            registry.describe_missing(repository, digest).await,
        ));
    };
    let media_type = HeaderValue::try_from(record.media_type)
        .unwrap_or(HeaderValue::from_static("application/octet-stream"));
    let mut response = Response::new(Body::empty());
    let headers = response.headers_mut();
    headers.insert(CONTENT_LENGTH, manifest.len().into());
    headers.insert(CONTENT_TYPE, media_type);
    headers.insert(CONTENT_DIGEST, header_value(digest.to_string()));
    if parts.method == Method::GET {
        *response.body_mut() = Body::from(manifest);
    }
    Ok(Some(response))
}

async fn put(
    registry: &Registry,
    repository: &RepositoryName,
    reference: Reference,
    parts: &Parts,
    body: &mut Incoming,
) -> Result<Response<Body>, ApiError> {
    let manifest = read_body(body).await?;
    let digest = Digest::of(&manifest);
    let tag = match reference {
        Reference::Tag(tag) => Some(tag),
        Reference::Digest(expected) if expected == digest => None,
        Reference::Digest(expected) => {
            let message = format!("the manifest has the digest {digest}, but {expected} was expected");
            return Err(ApiError::new(ErrorCode::DigestInvalid, message));
        }
    };
    let query_tags = query_tags(parts)?;
    let content_type = parts.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let record = manifest::check(content_type, &manifest)
        .map_err(|reason| ApiError::new(ErrorCode::ManifestInvalid, reason.to_string()))?;
    let subject = record.subject;
    let Requirements { config, blobs, manifests } = Requirements::of(&record.media_type, &manifest);
    let new = NewManifest { digest, record, image: config, children: manifests };
    let _no_deletion = registry.blob_deletion.read().await;
    let mentioned = References::find(&manifest).blobs;
    check_references(registry, repository, &blobs, &new).await?;
    // The garbage collection relies on this node having the blobs, also those of unknown fields and types.
    for digest in mentioned.difference(&blobs) {
        registry.copy_from_peers(*digest).await?;
    }
    registry.blobs.write(manifest, Lease::Renew).await?;
    // Whoever sees the tag must find its content.
    registry.peers.announce().await;
    let tags: Vec<Tag> = query_tags.iter().cloned().chain(tag).collect();
    registry.tags.put_manifest(repository, &new, tags.first()).await?;
    for tag in tags.iter().skip(1) {
        registry.tags.put_manifest(repository, &new, Some(tag)).await?;
    }
    let mut stored: Vec<Digest> = mentioned.into_iter().chain(new.children).chain([digest]).collect();
    stored.retain(|digest| registry.links.remove(repository, *digest));
    registry.blobs.release(stored).await;
    let mut response = respond::created(repository, "manifests", digest);
    for tag in query_tags {
        response.headers_mut().append("oci-tag", header_value(tag.to_string()));
    }
    if let Some(subject) = subject {
        response.headers_mut().insert("oci-subject", header_value(subject.to_string()));
    }
    Ok(response)
}

fn query_tags(parts: &Parts) -> Result<BTreeSet<Tag>, ApiError> {
    let parameters: Vec<(String, String)> = parse_query(&parts.uri)?;
    let tags = parameters.iter().filter(|(name, _)| name == "tag").map(|(_, tag)| tag.parse::<Tag>());
    let tags: Result<BTreeSet<Tag>, _> = tags.collect();
    let tags = tags.map_err(|error| ApiError::new(ErrorCode::ManifestInvalid, error.to_string()))?;
    if tags.len() > QUERY_TAGS_MAX {
        let message = format!("a push may have {QUERY_TAGS_MAX} tags: send the others in another request");
        return Err(ApiError::new(ErrorCode::ManifestInvalid, message).with_status(StatusCode::URI_TOO_LONG));
    }
    Ok(tags)
}

async fn read_body(body: &mut Incoming) -> Result<Bytes, ApiError> {
    match Limited::new(body, MANIFEST_BYTES_MAX).collect().await {
        Ok(collected) => Ok(collected.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => {
            let error = ApiError::new(ErrorCode::SizeInvalid, "the manifest is longer than 4 MiB");
            Err(error.with_status(StatusCode::PAYLOAD_TOO_LARGE))
        }
        Err(error) => Err(ApiError::new(ErrorCode::ManifestInvalid, format!("read the manifest: {error}"))),
    }
}

/// Checks that the blobs of a manifest exist, and that the manifests of an index are in the same repository.
///
/// Blobs of other nodes are copied. These may belong to images that are removed there.
async fn check_references(
    registry: &Registry,
    repository: &RepositoryName,
    blobs: &BTreeSet<Digest>,
    manifest: &NewManifest,
) -> Result<(), ApiError> {
    let mut missing = Vec::new();
    for &digest in blobs {
        if !registry.copy_from_peers(digest).await? {
            missing.push(digest);
        }
    }
    for &digest in &manifest.children {
        if registry.tags.manifest(repository, digest).await?.is_none() {
            missing.push(digest);
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    let to_entry = |digest: Digest| {
        (format!("the manifest refers to {digest}, which was not pushed"), json!({ "digest": digest }))
    };
    let entries = missing.into_iter().map(to_entry).collect();
    Err(ApiError::with_entries(ErrorCode::ManifestBlobUnknown, entries))
}
