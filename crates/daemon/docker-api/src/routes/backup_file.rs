//! Reading one file of a backup.

use std::io;

use backup_schedule::{SavedMode, SavedVolume};
use futures_util::{StreamExt, future, stream};
use tokio_util::io::ReaderStream;

use super::backup_target::{configured, current_view};
use super::route_table::Routes;
use super::volume_move::api_error;
use super::volume_restore::parse_request;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};
use crate::{ApiError, respond};

const BUFFER_BYTES: usize = 1 << 20;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Administer, "/drover/volumes/{name}/backup-file", read)
}

async fn read(app: App, Name(name): Name, query: Query) -> RouteResult {
    let view = current_view(&app).await?;
    let request = parse_request(name, &query, &view)?;
    let (backups, target) = (app.backend.backups()?, configured(&view)?.clone());
    let (manifests, unreadable) = backups.list_all(&target).await?;
    let (manifest, saved) = request.find(&manifests, &unreadable).map_err(api_error)?;
    let saved = saved.clone();
    let path = path_in_snapshot(&saved, query.text("path"))?;
    let absent = format!(
        "backup {} of {} has no regular file {:?}: give a path within the volume, without that of its mount",
        manifest.id,
        saved.name,
        query.text("path")
    );
    let (mut writer, reader) = tokio::io::duplex(BUFFER_BYTES);
    // It fails when the client has gone, and the reader with it.
    let copy = tokio::spawn(async move { backups.read_file(&target, &saved, &path, &mut writer).await });
    let mut chunks = ReaderStream::with_capacity(reader, BUFFER_BYTES);
    // Only an error before the first byte can have a status.
    let Some(first) = chunks.next().await else {
        return match copy.await.map_err(|error| ApiError::internal(error.to_string()))? {
            Ok(()) => Ok(respond::stream("application/octet-stream", stream::empty())),
            Err(error) if error.is_not_found() => Err(ApiError::not_found(absent)),
            Err(error) => Err(error.into()),
        };
    };
    let failure = stream::once(copy).filter_map(|result| {
        let result = result.map_err(io::Error::other).and_then(|copied| copied.map_err(io::Error::other));
        future::ready(result.err().map(Err))
    });
    Ok(respond::archive(
        "application/octet-stream",
        stream::iter([first]).chain(chunks).chain(failure).boxed(),
    ))
}

fn path_in_snapshot(saved: &SavedVolume, path: &str) -> Result<String, ApiError> {
    let parts = Vec::from_iter(path.split('/').filter(|part| !["", "."].contains(part)));
    match (&saved.mode, parts.is_empty()) {
        (SavedMode::Command { .. }, true) => Ok("/dump".to_owned()),
        (SavedMode::Command { .. }, false) => {
            Err(ApiError::bad_request(format!("the backup of {} is a dump: omit the path", saved.name)))
        }
        // A bound path of the host may be a single file.
        (SavedMode::Freeze | SavedMode::Live, true) if model::is_host_directory(&saved.name) => {
            Ok(format!("/data/{}", model::SINGLE_FILE))
        }
        (SavedMode::Freeze | SavedMode::Live, _) => Ok(format!("/data/{}", parts.join("/"))),
    }
}
