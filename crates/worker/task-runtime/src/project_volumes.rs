//! The files of the project volumes that a task mounts.

use agent::RuntimeError;
use model::{EndCause, Mount, ProjectArchive};

use crate::Runtime;

impl Runtime {
    /// Fetches the archives of the project volumes that this node has yet to create, and brings the others up to date.
    pub(crate) async fn prepare_project_volumes(&self, mounts: &[Mount]) -> Result<(), RuntimeError> {
        for mount in mounts {
            let Some(source) = mount.project_source() else { continue };
            if self.engine.volume_service().inspect(&mount.source).await.is_ok() {
                let delivered = self.engine.deliver_for_task(&mount.source, source).await;
                delivered.map_err(|error| crate::runtime_error(&error))?;
            } else if let Some(archive) = ProjectArchive::parse(source) {
                self.images.fetch_archive_for_task(&archive).await.map_err(|error| {
                    let message = format!("fill volume {}: {}", mount.source, error.error_chain());
                    RuntimeError::with_cause(EndCause::ImageUnavailable, message).with_detail(error.detail())
                })?;
            }
        }
        Ok(())
    }
}
