//! The archives from which project volumes are filled.

use agent::RuntimeError;
use model::{EndCause, Mount, ProjectArchive};

use crate::Runtime;

impl Runtime {
    /// Fetches the archives of the project volumes that this node has yet to create.
    pub(crate) async fn fetch_initial_archives(&self, mounts: &[Mount]) -> Result<(), RuntimeError> {
        for mount in mounts {
            let Some(archive) = mount.initial_archive().and_then(ProjectArchive::parse) else { continue };
            if self.engine.volume_service().inspect(&mount.source).await.is_err() {
                self.images.fetch_archive_for_task(&archive).await.map_err(|error| {
                    let message = format!("fill volume {}: {}", mount.source, error.error_chain());
                    RuntimeError::with_cause(EndCause::ImageUnavailable, message).with_detail(error.detail())
                })?;
            }
        }
        Ok(())
    }
}
