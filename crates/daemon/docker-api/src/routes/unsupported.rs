//! Operations of Docker's API that Drover does not support: an empty list where clients only read, else an error that
//! names the operation.

use http::{Method, Uri};

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::Name;
use crate::respond;
use crate::{ApiError, Status};

const CHECKPOINTS: &str = "checkpoints are not supported";
const CLUSTER_VOLUMES: &str = "cluster volumes are not supported: a volume belongs to its host";
const PLUGINS: &str = "plugins are not supported";
const SEARCH: &str = "searching registries is not supported";

/// Rejected requests: method, path with `*` for one segment, reason.
pub(super) const REFUSED: &[(Method, &str, &str)] = &[
    (Method::GET, "/containers/*/checkpoints", CHECKPOINTS),
    (Method::POST, "/containers/*/checkpoints", CHECKPOINTS),
    (Method::DELETE, "/containers/*/checkpoints/*", CHECKPOINTS),
    (Method::GET, "/images/search", SEARCH),
    (Method::PUT, "/volumes/*", CLUSTER_VOLUMES),
    (Method::GET, "/plugins/*", PLUGINS),
    (Method::POST, "/plugins/*", PLUGINS),
    (Method::POST, "/plugins/*/*", PLUGINS),
    (Method::DELETE, "/plugins/*", PLUGINS),
];

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Shared), "/plugins", async || respond::ok(&EMPTY))
        // `docker inspect NAME` queries plugins as well, and continues only after a 404.
        .get(Permission::Read(Content::Shared), "/plugins/{name}/json", no_plugin)
}

/// Responds to requests without a route.
pub(super) async fn unknown(method: Method, uri: Uri) -> ApiError {
    // The name of a link is `CONTAINER/ALIAS`.
    let has_link = uri.query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with("link=")));
    if method == Method::DELETE && has_link && matches_path("/containers/*/*", uri.path()) {
        return ApiError::bad_request(engine::RemoveOptions::LINK_REFUSAL);
    }
    no_route_error(&method, uri.path())
}

/// Returns the error for a request without a route: either Docker has the route and Drover does not, or it is
/// unknown.
pub(super) fn no_route_error(method: &Method, path: &str) -> ApiError {
    match REFUSED
        .iter()
        .find(|(refused_method, pattern, _)| refused_method == method && matches_path(pattern, path))
    {
        Some((_, _, message)) => ApiError::new(Status::NotImplemented, *message),
        None => ApiError::not_found("page not found"),
    }
}

pub(super) fn matches_path(pattern: &str, path: &str) -> bool {
    let (mut pattern_segments, mut path_segments) = (pattern.split('/'), path.split('/'));
    loop {
        match (pattern_segments.next(), path_segments.next()) {
            (None, None) => return true,
            (Some("*"), Some(segment)) if !segment.is_empty() => {}
            (Some(expected), Some(segment)) if expected == segment => {}
            (_, _) => return false,
        }
    }
}

const EMPTY: [(); 0] = [];

async fn no_plugin(Name(name): Name) -> ApiError {
    ApiError::not_found(format!("plugin {name:?} not found"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_docker_operations_are_named_in_the_error() {
        let status = |method: Method, path: &str| no_route_error(&method, path).status;

        assert_eq!(status(Method::GET, "/containers/abc/checkpoints"), Status::NotImplemented);
        assert_eq!(status(Method::GET, "/images/search"), Status::NotImplemented);
        assert_eq!(status(Method::PUT, "/volumes/abc"), Status::NotImplemented);
        assert_eq!(status(Method::PUT, "/session"), Status::NotFound);
        assert_eq!(status(Method::PUT, "/volumes/"), Status::NotFound);
        assert_eq!(status(Method::GET, "/nope"), Status::NotFound);
        assert_eq!(status(Method::GET, "/"), Status::NotFound);
    }
}
