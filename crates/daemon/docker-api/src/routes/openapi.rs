//! The route for the OpenAPI document.

use std::sync::LazyLock;

use axum::body::Body;
use http::{Method, StatusCode};
use model::UserRole;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::respond;

const PATH: &str = "/drover/openapi.json";

/// The document, with the roles that the routes declare.
static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    let (_, table) = super::all().into_parts();
    let mut document = crate::openapi::document();
    for (method, path, operation) in crate::openapi::operations(&mut document) {
        let method: Method = method.parse().expect("tests compare the methods with those of the routes");
        let role = table.find(&method, path).map_or(UserRole::Admin, |route| route.permission.role());
        operation["x-drover-role"] = role.as_str().into();
    }
    document.to_string()
});

pub(super) fn routes() -> Routes {
    let document = async || respond::typed(StatusCode::OK, "application/json", Body::from(DOCUMENT.as_str()));
    Routes::default().get(Permission::Read(Content::Public), PATH, document)
}
