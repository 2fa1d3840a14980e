//! The limits of uploads.

use std::time::{Duration, SystemTime};

use http::StatusCode;

use crate::content::Registry;
use crate::error::{ApiError, ErrorCode};
use crate::upload::Upload;

/// The time without data after which an upload gives way to a new one, if the limit is reached.
const IDLE_TIME: Duration = Duration::from_secs(10 * 60);

/// The limits of the uploads of clients to one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    pub blob_bytes_max: u64,
    /// The maximum number of uploads in progress.
    pub uploads_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        // The size is that of the largest layer that a node unpacks by default.
        Self { blob_bytes_max: 64 << 30, uploads_max: 1000 }
    }
}

impl Limits {
    /// Refuses a blob of this size if it is too large.
    pub(crate) fn check_blob_size(&self, size_bytes: u64) -> Result<(), ApiError> {
        if size_bytes <= self.blob_bytes_max {
            return Ok(());
        }
        let message = format!(
            "a blob may have {} bytes: split the layer, or raise max-layer-size",
            self.blob_bytes_max
        );
        Err(ApiError::new(ErrorCode::SizeInvalid, message).with_status(StatusCode::PAYLOAD_TOO_LARGE))
    }
}

impl Registry {
    /// Starts the upload of a client, unless too many are in progress.
    pub(crate) async fn admit_upload(&self) -> Result<Upload, ApiError> {
        let _admission = self.upload_admission.lock().await;
        let uploads_max = self.limits.uploads_max;
        if self.blobs.count_uploads().await? >= uploads_max {
            self.blobs.remove_abandoned_uploads(SystemTime::now() - IDLE_TIME).await?;
            if self.blobs.count_uploads().await? >= uploads_max {
                let minutes = IDLE_TIME.as_secs() / 60;
                let message = format!(
                    "{uploads_max} uploads are in progress: push again when one has ended, or was idle for {minutes} minutes"
                );
                return Err(ApiError::new(ErrorCode::TooManyRequests, message));
            }
        }
        Ok(self.blobs.start_upload().await?)
    }
}
