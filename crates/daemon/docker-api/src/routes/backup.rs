//! Routes that back up the cluster state, and restore it.

use axum::body::Body;
use backup::{Backup, EncryptedBackup, OpenError, Passphrase, Restored};
use engine_json::{InitRequest, Time};
use http::HeaderMap;
use tokio_util::io::{StreamReader, SyncIoBridge};

use super::route_table::Routes;
use super::swarm::run_to_completion;
use super::{backup_file, backup_list, backup_run, backup_target};
use crate::ApiError;
use crate::backend::RestoreRequest;
use crate::permission::Permission;
use crate::request::{App, Query, RouteResult, body_stream};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Administer, "/drover/swarm/backup", create)
        .post(Permission::Administer, "/drover/swarm/restore", restore)
        .merge(backup_file::routes())
        .merge(backup_list::routes())
        .merge(backup_run::routes())
        .merge(backup_target::routes())
}

async fn create(app: App, headers: HeaderMap) -> RouteResult {
    let passphrase = passphrase(&headers)?;
    let backup = Backup::new(app.control()?.linearizable_view().await?, Time::now());
    let encrypted = run_blocking(move || EncryptedBackup::new(&backup, &passphrase)).await?;
    Ok(respond::typed(http::StatusCode::OK, "application/octet-stream", encrypted.into_bytes().into()))
}

async fn restore(app: App, query: Query, headers: HeaderMap, body: Body) -> RouteResult {
    let file = SyncIoBridge::new(StreamReader::new(body_stream(body)));
    let passphrase = passphrase(&headers)?;
    let availability = InitRequest { availability: query.text("availability").into(), ..Default::default() };
    let availability = availability.availability()?;
    let backup =
        run_blocking(move || EncryptedBackup::read(file)?.open(&passphrase)).await?.map_err(refusal)?;
    let summary = backup.summary();
    let request = RestoreRequest {
        state: backup.state,
        listen_addr: query.text("listenAddr").into(),
        advertise_addr: query.text("advertiseAddr").into(),
        data_path_addr: query.text("dataPathAddr").into(),
        availability,
    };
    let node = run_to_completion(async move { app.backend.swarm_restore(request).await }).await?;
    Ok(respond::ok(&Restored { node_id: node.to_string(), backup: summary }))
}

fn passphrase(headers: &HeaderMap) -> Result<Passphrase, ApiError> {
    let value = headers.get(Passphrase::HEADER).map(|value| value.as_bytes()).unwrap_or_default();
    Passphrase::from_header(value)
        .map_err(|error| ApiError::bad_request(format!("invalid header {}: {error}", Passphrase::HEADER)))
}

fn refusal(error: OpenError) -> ApiError {
    ApiError::bad_request(format::error_chain(&error))
}

async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ApiError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| ApiError::internal(error.to_string()))
}
