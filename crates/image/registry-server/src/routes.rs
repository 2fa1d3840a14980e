//! The endpoints of the distribution specification.

mod blob;
mod list;
mod manifest;
mod referrers;
mod upload;

use axum::body::Body;
use axum::extract::Query;
use http::header::ORIGIN;
use http::request::Parts;
use http::{Method, Response, StatusCode, Uri};
use hyper::body::Incoming;
use image_reference::Digest;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::audit::{self, Action};
use crate::content::Registry;
use crate::error::{ApiError, ErrorCode};
use crate::respond;

/// The object that a path names. Its last part is parsed by the handler, since some errors depend on the method.
#[derive(Debug, PartialEq, Eq)]
enum Route<'a> {
    Version,
    Catalog,
    Tags(&'a str),
    Manifest(&'a str, &'a str),
    Blob(&'a str, &'a str),
    Uploads(&'a str),
    Upload(&'a str, &'a str),
    Referrers(&'a str, &'a str),
}

impl<'a> Route<'a> {
    /// Parses a path from its end, since the name of a repository may contain any of the other words.
    fn parse(path: &'a str) -> Option<Self> {
        let path = path.strip_prefix("/v2")?;
        match path {
            "" | "/" => return Some(Self::Version),
            "/_catalog" => return Some(Self::Catalog),
            _ => {}
        }
        let (rest, last) = path.strip_prefix('/')?.rsplit_once('/')?;
        let (name, kind) = rest.rsplit_once('/')?;
        match (kind, last) {
            ("tags", "list") => Some(Self::Tags(name)),
            ("manifests", reference) => Some(Self::Manifest(name, reference)),
            ("blobs", "uploads") => Some(Self::Uploads(name)),
            ("blobs", digest) => Some(Self::Blob(name, digest)),
            ("referrers", digest) => Some(Self::Referrers(name, digest)),
            ("uploads", "") => Some(Self::Uploads(name.strip_suffix("/blobs")?)),
            ("uploads", id) => Some(Self::Upload(name.strip_suffix("/blobs")?, id)),
            (_, _) => None,
        }
    }
}

/// Handles a request.
pub(crate) async fn handle(
    registry: &Registry,
    parts: &Parts,
    body: &mut Incoming,
) -> Result<Response<Body>, ApiError> {
    // Browsers connect to localhost for any web page, and send this header with every request that is not a read.
    if parts.headers.contains_key(ORIGIN) && !matches!(parts.method, Method::GET | Method::HEAD) {
        return Err(ApiError::new(ErrorCode::Denied, "web pages may only read from this registry"));
    }
    let path = decoded_path(parts);
    let no_route = || ApiError::new(ErrorCode::Unknown, "no such page").with_status(StatusCode::NOT_FOUND);
    match Route::parse(&path).ok_or_else(no_route)? {
        Route::Version => {
            read_only(parts)?;
            Ok(respond::json(StatusCode::OK, &json!({})))
        }
        Route::Catalog => list::repositories(registry, parts).await,
        Route::Tags(name) => list::tags(registry, &name.parse()?, parts).await,
        Route::Manifest(name, reference) => {
            manifest::handle(registry, &name.parse()?, reference, parts, body).await
        }
        Route::Blob(name, digest) => {
            blob::handle(registry, &name.parse()?, parse_digest(digest)?, parts).await
        }
        Route::Uploads(name) => upload::start(registry, &name.parse()?, parts, body).await,
        Route::Upload(name, id) => upload::handle(registry, &name.parse()?, id, parts, body).await,
        Route::Referrers(name, digest) => {
            referrers::list(registry, &name.parse()?, parse_digest(digest)?, parts).await
        }
    }
}

/// Returns the action and the object of a request for the audit log, or `None` if it is neither a push nor a deletion.
pub(crate) fn audited(parts: &Parts) -> Option<(Action, String)> {
    let path = decoded_path(parts);
    let (action, name, reference) = match (Route::parse(&path)?, &parts.method) {
        (Route::Manifest(name, reference), &Method::PUT) => (Action::Push, name, reference),
        (Route::Manifest(name, reference) | Route::Blob(name, reference), &Method::DELETE) => {
            (Action::Delete, name, reference)
        }
        (
            Route::Version
            | Route::Catalog
            | Route::Tags(_)
            | Route::Manifest(..)
            | Route::Blob(..)
            | Route::Uploads(_)
            | Route::Upload(..)
            | Route::Referrers(..),
            _,
        ) => return None,
    };
    let separator = if reference.contains(':') { '@' } else { ':' };
    Some((action, audit::truncate(&format!("{name}{separator}{reference}"))))
}

/// Of the characters in valid paths, some clients encode only the colon.
fn decoded_path(parts: &Parts) -> String {
    parts.uri.path().replace("%3A", ":").replace("%3a", ":")
}

fn parse_digest(text: &str) -> Result<Digest, ApiError> {
    let parsed = Digest::parse_sha256(text);
    parsed.map_err(|error| ApiError::new(ErrorCode::DigestInvalid, error.to_string()))
}

fn parse_query<T: DeserializeOwned>(uri: &Uri) -> Result<T, ApiError> {
    let invalid = |error: axum::extract::rejection::QueryRejection| {
        ApiError::new(ErrorCode::Unsupported, error.body_text()).with_status(StatusCode::BAD_REQUEST)
    };
    Query::try_from_uri(uri).map(|Query(query)| query).map_err(invalid)
}

/// Refuses all methods but `GET` and `HEAD`.
fn read_only(parts: &Parts) -> Result<(), ApiError> {
    match parts.method {
        Method::GET | Method::HEAD => Ok(()),
        _ => Err(unsupported(parts)),
    }
}

fn unsupported(parts: &Parts) -> ApiError {
    ApiError::new(ErrorCode::Unsupported, format!("{} is not supported here", parts.method))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_parsed_from_their_end() {
        for (path, expected) in [
            ("/v2", Some(Route::Version)),
            ("/v2/", Some(Route::Version)),
            ("/v2/_catalog", Some(Route::Catalog)),
            ("/v2/a/tags/list", Some(Route::Tags("a"))),
            ("/v2/a/b/manifests/1", Some(Route::Manifest("a/b", "1"))),
            ("/v2/a/blobs/x", Some(Route::Blob("a", "x"))),
            ("/v2/a/blobs/uploads", Some(Route::Uploads("a"))),
            ("/v2/a/blobs/uploads/", Some(Route::Uploads("a"))),
            ("/v2/a/blobs/uploads/7", Some(Route::Upload("a", "7"))),
            ("/v2/blobs/uploads/blobs/uploads/7", Some(Route::Upload("blobs/uploads", "7"))),
            ("/v2/tags/list/tags/list", Some(Route::Tags("tags/list"))),
            ("/v2/a/referrers/x", Some(Route::Referrers("a", "x"))),
            ("/v2/a", None),
            ("/v2/a/uploads/7", None),
            ("/v1/", None),
            ("/", None),
        ] {
            assert_eq!(Route::parse(path), expected, "{path}");
        }
    }
}
