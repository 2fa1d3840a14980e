//! Routes that copy files to and from containers.

use axum::body::Body;
use axum::response::Response;
use engine::ExtractOptions;
use engine_json::container::PathStat;
use http::{HeaderName, HeaderValue};

use super::route_table::Routes;
use crate::ApiError;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult, body_stream};
use crate::respond;

const STAT: HeaderName = HeaderName::from_static("x-docker-container-path-stat");

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::AccessTask, "/containers/{id}/archive", pack)
        .head(Permission::QueryTask, "/containers/{id}/archive", stat)
        .put(Permission::AccessTask, "/containers/{id}/archive", unpack)
}

async fn stat(app: App, Name(id): Name, query: Query) -> RouteResult {
    let stat = app.engine.path_stat(&id, path_parameter(&query)?).await?;
    with_stat(respond::empty(), &stat)
}

async fn pack(app: App, Name(id): Name, query: Query) -> RouteResult {
    let (stat, archive) = app.engine.pack(&id, path_parameter(&query)?).await?;
    with_stat(respond::archive("application/x-tar", archive), &stat)
}

async fn unpack(app: App, Name(id): Name, query: Query, body: Body) -> RouteResult {
    let options = ExtractOptions {
        no_overwrite_dir_non_dir: query.flag("noOverwriteDirNonDir"),
        copy_uid_gid: query.flag("copyUIDGID"),
    };
    app.engine.unpack(&id, path_parameter(&query)?, options, body_stream(body)).await?;
    Ok(respond::empty())
}

fn with_stat(mut response: Response, stat: &PathStat) -> RouteResult {
    let value = HeaderValue::from_str(&stat.to_header());
    let value = value.map_err(|error| ApiError::internal(format!("describe {:?}: {error}", stat.name)))?;
    response.headers_mut().insert(STAT, value);
    Ok(response)
}

fn path_parameter(query: &Query) -> Result<&str, ApiError> {
    match query.text("path") {
        "" => Err(ApiError::bad_request("bad parameter: path")),
        path => Ok(path),
    }
}
