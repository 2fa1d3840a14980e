//! The route with which a manager lets this host save or restore; an extension to Docker's API.

use axum::body::Body;

use super::route_table::Routes;
use crate::permission::Permission;
use crate::request::{App, RouteResult, read_json_body};
use crate::{ApiError, respond};

pub(super) fn routes() -> Routes {
    Routes::default().post(Permission::Administer, node_client::backup::PATH, run)
}

async fn run(app: App, body: Body) -> RouteResult {
    // The message of the parser could quote a key.
    let operation = serde_json::from_slice(&read_json_body(body).await?).map_err(|error| {
        ApiError::bad_request(format!(
            "invalid operation at line {}, column {}",
            error.line(),
            error.column()
        ))
    })?;
    Ok(respond::stream("application/x-ndjson", app.backend.run_backup_operation(operation)))
}
