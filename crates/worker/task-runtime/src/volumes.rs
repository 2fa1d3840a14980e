//! Export and import of this host's volumes, for other nodes.

use agent::{Archive, ImportMode, VolumeError, VolumeErrorKind};
use engine::{Engine, ErrorKind};

use crate::archive_stream::{ArchiveReader, byte_stream};

/// Exports the content of a volume.
pub async fn export(engine: &Engine, name: &str) -> Result<Archive, VolumeError> {
    Ok(byte_stream(engine.volume_service().export(name).await.map_err(|error| volume_error(&error))?))
}

/// Imports an archive, compressed or not, into a volume.
pub async fn import(
    engine: &Engine,
    name: &str,
    mode: ImportMode,
    archive: Archive,
) -> Result<(), VolumeError> {
    let imported = engine.volume_service().import(name, mode.into(), ArchiveReader::new(archive)).await;
    imported.map(drop).map_err(|error| volume_error(&error))
}

fn volume_error(error: &engine::Error) -> VolumeError {
    let kind = match error.kind() {
        ErrorKind::NotFound => VolumeErrorKind::NotFound,
        ErrorKind::Conflict => VolumeErrorKind::Conflict,
        ErrorKind::Invalid => VolumeErrorKind::Invalid,
        ErrorKind::NotModified
        | ErrorKind::Forbidden
        | ErrorKind::NotImplemented
        | ErrorKind::Unavailable
        | ErrorKind::NoSpace
        | ErrorKind::Internal => VolumeErrorKind::Failed,
    };
    VolumeError { kind, message: error.message().to_owned() }
}
