//! Uploads of project archives.

use std::io;
use std::time::Duration;

use ::image::ImageStore;
use blocking_task::spawn_blocking;
use docker_api::ApiError;
use docker_api::backend::ByteStream;
use engine_json::ArchiveBase;
use futures_util::TryStreamExt;
use model::ProjectArchive;
use project_archive::TAR_BYTES_MAX;
use tokio::sync::Semaphore;

use super::image_error;

/// Bounds the memory of uploads, which are validated before anything is written.
static UPLOADS: Semaphore = Semaphore::const_new(2);
/// The time after which a silent client gives way to other uploads.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn add(
    images: &ImageStore,
    archive: &ProjectArchive,
    base: Option<ArchiveBase>,
    body: ByteStream,
) -> Result<(), ApiError> {
    let _permit = UPLOADS.acquire().await;
    let invalid = |error: project_archive::Error| ApiError::bad_request(format::error_chain(&error));
    let tar = receive(body).await.map_err(invalid)?;
    let (layer, files) = base.map(|base| (base.layer, base.files)).unzip();
    let validated = spawn_blocking(move || {
        project_archive::list_over(files.unwrap_or_default(), tar.as_slice()).map(|_| tar)
    })
    .await;
    let tar = validated.map_err(|error| ApiError::internal(error.to_string()))?.map_err(invalid)?;
    images.add_project_archive(archive, layer, tar.into()).await.map_err(|error| image_error(&error))
}

async fn receive(mut body: ByteStream) -> Result<Vec<u8>, project_archive::Error> {
    let mut tar = Vec::new();
    while let Some(chunk) =
        tokio::time::timeout(IDLE_TIMEOUT, body.try_next()).await.map_err(io::Error::from)??
    {
        if tar.len() + chunk.len() > TAR_BYTES_MAX {
            return Err(project_archive::Error::TooLarge);
        }
        tar.extend_from_slice(&chunk);
    }
    Ok(tar)
}
