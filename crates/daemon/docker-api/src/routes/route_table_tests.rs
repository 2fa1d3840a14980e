//! Compares three lists of operations: the routes, the OpenAPI document, and the table of Docker's API.

use std::collections::{BTreeMap, BTreeSet};

use http::Method;

use super::unsupported::{REFUSED, matches_path, no_route_error};
use crate::Status;

const DOCKER_TABLE: &str = include_str!("../../tests/docker-operations.txt");

/// A method and a path, whose parameters are written as `*`.
type Operation = (String, String);

fn operation(method: &str, path: &str) -> Operation {
    let segments = path.trim_end_matches('/').split('/').map(|segment| match segment {
        "{*rest}" => "**",
        parameter if parameter.starts_with('{') => "*",
        literal => literal,
    });
    (method.to_owned(), segments.collect::<Vec<_>>().join("/"))
}

fn routes() -> BTreeSet<Operation> {
    super::all().paths().map(|(method, path)| operation(method.as_str(), path)).collect()
}

/// Returns the operations of the document, and whether they are marked as extensions.
fn documented() -> BTreeMap<Operation, bool> {
    crate::openapi::operations(&mut crate::openapi::document())
        .map(|(method, path, fields)| (operation(&method, path), fields["x-drover-extension"] == true))
        .collect()
}

/// Returns Docker's operations, with the reason of those that are refused.
fn docker() -> BTreeMap<Operation, Option<&'static str>> {
    let rows = DOCKER_TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    rows.map(|row| {
        let (name, reason) =
            row.split_once(" refused: ").map_or((row, None), |(name, reason)| (name, Some(reason)));
        let (method, path) = name.split_once(' ').unwrap();
        (operation(method, path.trim()), reason)
    })
    .collect()
}

/// Returns `true` if a route handles an operation. The handler of a route with `**` dispatches by what follows the
/// name; the end-to-end tests of the SDK send each such operation.
fn handles((route_method, route): &Operation, (method, path): &Operation) -> bool {
    let has_name_after = |prefix| path.strip_prefix(prefix).is_some_and(|rest| rest.starts_with('*'));
    route_method == method && (route == path || route.strip_suffix("**").is_some_and(has_name_after))
}

#[test]
fn every_route_is_documented() {
    let documented = documented();

    let mut missing = routes();
    missing.retain(|route| !documented.keys().any(|operation| handles(route, operation)));

    assert!(missing.is_empty(), "add these to crates/daemon/docker-api/document/: {missing:?}");
}

#[test]
fn every_documented_operation_has_a_route() {
    let routes = routes();

    let mut missing = documented();
    missing.retain(|operation, _| !routes.iter().any(|route| handles(route, operation)));

    assert!(missing.is_empty(), "documented, but without a route: {:?}", missing.keys());
}

#[test]
fn documented_operations_are_the_served_ones_of_docker_and_extensions() {
    let (docker, documented) = (docker(), documented());

    let served: BTreeSet<_> =
        docker.iter().filter(|(_, reason)| reason.is_none()).map(|(key, _)| key).collect();
    let standard: BTreeSet<_> = documented.keys().filter(|key| !documented[*key]).collect();

    let different: Vec<_> = served.symmetric_difference(&standard).collect();
    assert!(
        different.is_empty(),
        "correct tests/docker-operations.txt or `x-drover-extension`: {different:?}"
    );
    for (operation, is_extension) in &documented {
        assert_ne!(*is_extension, docker.contains_key(operation), "{operation:?}");
    }
}

#[test]
fn docker_operations_are_refused_according_to_the_table() {
    for ((method, path), reason) in docker() {
        let error = no_route_error(&method.parse::<Method>().unwrap(), &path);

        match reason {
            Some(reason) => {
                assert_eq!(error.status, Status::NotImplemented, "{method} {path}");
                assert!(error.message.starts_with(reason), "{method} {path}: {}", error.message);
            }
            None => assert_ne!(error.status, Status::NotImplemented, "{method} {path} is served"),
        }
    }
}

#[test]
fn only_operations_of_docker_are_refused() {
    let docker = docker();

    for (method, pattern, _) in REFUSED {
        let is_covered = |(known, path): &Operation| known == method.as_str() && matches_path(pattern, path);

        assert!(docker.keys().any(is_covered), "{method} {pattern} is not in tests/docker-operations.txt");
    }
}
