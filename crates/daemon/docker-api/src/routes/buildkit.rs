//! The connections of BuildKit's protocol. Like `POST /build`, they concern the host that receives them.

use std::sync::Arc;

use buildkit_server::SessionHeaders;
use http::HeaderMap;

use super::route_table::Routes;
use crate::ApiError;
use crate::audit::BuildAuditLog;
use crate::build_target::BuildClient;
use crate::hijack::Hijack;
use crate::permission::Permission;
use crate::request::{App, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::ConnectBuilder, "/grpc", control)
        .post(Permission::ConnectBuilder, "/session", session)
        .post(Permission::Build, "/build/cancel", cancel)
}

async fn control(app: App, client: BuildClient, headers: HeaderMap, hijack: Hijack) -> RouteResult {
    let warning = client.unused_builder_warning(&*app.backend, &headers);
    let (server, owner, restriction) = (app.backend.buildkit()?, client.owner(), client.restriction());
    let audit_log = Arc::new(BuildAuditLog { backend: app.backend, client: client.description });
    hijack.into_http2(|connection| server.serve_control(connection, owner, restriction, audit_log, warning))
}

async fn session(app: App, client: BuildClient, headers: HeaderMap, hijack: Hijack) -> RouteResult {
    let (headers, server) = (SessionHeaders::parse(&headers)?, app.backend.buildkit()?);
    hijack.into_http2(move |connection| server.serve_session(connection, client.owner(), headers))
}

async fn cancel(app: App, client: BuildClient, query: Query) -> RouteResult {
    match query.text("id") {
        "" => {
            return Err(ApiError::bad_request("the parameter id is missing: pass the buildid of the build"));
        }
        id => app.backend.buildkit()?.cancel(&client.owner(), id),
    }
    Ok(respond::empty())
}
