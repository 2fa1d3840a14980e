//! The routes for the web interface, and for the role that its user has.

use axum::Extension;
use axum::body::Body;
use axum::extract::Path;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use model::UserRole;
use serde_json::json;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, RouteResult};
use crate::respond;

/// Scripts and styles come from this server only, and no other page may embed the interface.
const SECURITY_POLICY: &str = "default-src 'self'; img-src 'self' data:; style-src 'self' 'unsafe-inline'; \
                               frame-ancestors 'none'; base-uri 'none'; form-action 'none'";

/// The role of the client, for responses that depend on it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClientRole(pub UserRole);

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Public), "/ui", async || file("index.html", &HeaderMap::new()))
        .get(Permission::Read(Content::Public), "/ui/", async || file("index.html", &HeaderMap::new()))
        .get(
            Permission::Read(Content::Public),
            "/ui/{*rest}",
            async |Path(name): Path<String>, headers: HeaderMap| file(&name, &headers),
        )
        .get(Permission::Read(Content::Shared), "/drover/access", access)
}

fn file(name: &str, headers: &HeaderMap) -> RouteResult {
    let Some(file) = web_ui::file(name) else {
        return Err(crate::ApiError::new(
            crate::Status::NotFound,
            format!("the interface has no file {name}"),
        ));
    };
    let tag = format!("\"{}\"", web_ui::version());
    let is_known = headers.get(header::IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == tag.as_bytes());
    let mut response = if is_known {
        respond::bare(StatusCode::NOT_MODIFIED)
    } else {
        respond::typed(StatusCode::OK, file.content_type, Body::from(file.content))
    };
    let headers = response.headers_mut();
    // Another version of the daemon may answer the next request.
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(SECURITY_POLICY));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    if let Ok(tag) = HeaderValue::from_str(&tag) {
        headers.insert(header::ETAG, tag);
    }
    Ok(response)
}

/// Responds with the access of the client, so that interfaces offer only what it allows.
async fn access(app: App, Extension(ClientRole(role)): Extension<ClientRole>) -> RouteResult {
    let mut access = json!({ "Role": role.as_str() });
    if let Some(principal) = &app.principal {
        access["User"] = json!(principal.name);
        access["Stacks"] = json!(principal.find(&app.control()?.view())?.stacks);
    }
    Ok(respond::ok(&access))
}
