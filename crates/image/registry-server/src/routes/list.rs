//! Lists of repositories and tags, in pages.

use axum::body::Body;
use http::header::LINK;
use http::request::Parts;
use http::{Response, StatusCode};
use image_reference::RepositoryName;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::content::Registry;
use crate::error::{ApiError, ErrorCode};
use crate::respond::{self, header_value};
use crate::routes::{parse_query, read_only};

#[derive(Debug, Deserialize)]
struct PageQuery {
    /// The maximum number of entries. It is a text because an invalid number has an error code of its own.
    n: Option<String>,
    /// The last entry of the previous page.
    last: Option<String>,
}

pub(super) async fn repositories(registry: &Registry, parts: &Parts) -> Result<Response<Body>, ApiError> {
    read_only(parts)?;
    let names = registry.tags.repositories().await?;
    respond_with_page(names, parts, |names| json!({ "repositories": names }))
}

pub(super) async fn tags(
    registry: &Registry,
    repository: &RepositoryName,
    parts: &Parts,
) -> Result<Response<Body>, ApiError> {
    read_only(parts)?;
    let unknown = || ApiError::new(ErrorCode::NameUnknown, format!("there is no repository {repository}"));
    let tags = registry.tags.tags(repository).await?.ok_or_else(unknown)?;
    respond_with_page(tags, parts, |tags| json!({ "name": repository, "tags": tags }))
}

fn respond_with_page<T: ToString + Serialize>(
    sorted: Vec<T>,
    parts: &Parts,
    to_json: impl FnOnce(&[T]) -> Value,
) -> Result<Response<Body>, ApiError> {
    let PageQuery { n, last } = parse_query(&parts.uri)?;
    let invalid = |_error| {
        ApiError::new(ErrorCode::PaginationNumberInvalid, "the parameter n is not a number of entries")
    };
    let count = n.map(|n| n.parse::<usize>()).transpose().map_err(invalid)?;
    let start = last.map_or(0, |last| sorted.partition_point(|entry| entry.to_string() <= last));
    let rest = &sorted[start..];
    let page = &rest[..count.unwrap_or(rest.len()).min(rest.len())];
    let mut response = respond::json(StatusCode::OK, &to_json(page));
    if let Some(last) = page.last().filter(|_| page.len() < rest.len()) {
        let (path, count) = (parts.uri.path(), page.len());
        let link = format!("<{path}?n={count}&last={}>; rel=\"next\"", last.to_string());
        response.headers_mut().insert(LINK, header_value(link));
    }
    Ok(response)
}
