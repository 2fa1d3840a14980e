//! The route for logs of containers.

use engine::LogsOptions;
use engine_json::Time;

use super::route_table::Routes;
use super::service_logs::parse_logs_request;
use crate::backend::LogsRequest;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, Query, RouteResult, Version};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Public), "/containers/{id}/logs", logs)
}

async fn logs(app: App, Name(id): Name, query: Query, version: Version) -> RouteResult {
    let LogsRequest { follow, stdout, stderr, since, until, tail, text } = parse_logs_request(&query)?;
    let options = LogsOptions {
        follow,
        stdout,
        stderr,
        since: since.map(Time::from),
        until: until.map(Time::from),
        text,
        tail: tail.map(|tail| usize::try_from(tail).unwrap_or(usize::MAX)),
        timestamps: query.flag("timestamps"),
        details: query.flag("details"),
    };
    let output = app.engine.container_logs(&id, options).await?;
    Ok(respond::stream(respond::output_type(output.is_raw, version), output.bytes))
}
