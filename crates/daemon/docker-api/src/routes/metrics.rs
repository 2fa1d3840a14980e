//! The route for the metrics of this node, in the text format of Prometheus.

use axum::body::Body;
use http::StatusCode;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Public), "/metrics", metrics)
}

async fn metrics(app: App) -> RouteResult {
    let text = app.backend.metrics().await;
    Ok(respond::typed(StatusCode::OK, prometheus_text::CONTENT_TYPE, Body::from(text)))
}
