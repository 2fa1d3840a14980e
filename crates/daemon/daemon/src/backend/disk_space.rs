//! The space that images take in the store and in the registry.

use std::time::SystemTime;

use docker_api::ApiError;
use engine_json::container::RegistryUsage;
use image::{PruneFilter, PruneResult, PruneScope};
use registry_server::{Retention, Usage};
use task_runtime::image_gc::ProtectedImages;

use super::Daemon;
use super::image::image_error;

impl Daemon {
    /// Removes the images that neither containers nor services use. Returns a warning if a part had to be skipped.
    pub(super) async fn prune_store_and_registry(
        &self,
        filter: PruneFilter,
    ) -> Result<(PruneResult, Option<String>), ApiError> {
        let ProtectedImages { ids, error, .. } = self.image_gc.protected_images().await;
        let filter = PruneFilter { except: ids, ..filter };
        let pruned = self.images.prune(&filter, self.engine.images_in_use()).await;
        let mut pruned = pruned.map_err(|error| image_error(&error))?;
        let mut warning = error.map(|error| format!("kept the registry and all images that a service may need, which `drover rmi` can remove: {error}"));
        let now = SystemTime::now();
        if let (None, Some(registry), Some(retention)) = (&warning, &self.registry, retention(&filter, now)) {
            match registry.prune(retention, now).await {
                Ok(removed) => pruned.reclaimed_bytes += removed.size_bytes,
                Err(error) => warning = Some(format!("prune the registry: {}", format::error_chain(&error))),
            }
        }
        // The docker client does not show it.
        Ok((pruned, warning.inspect(|warning| tracing::warn!("{warning}"))))
    }

    pub(super) async fn registry_usage(&self) -> Result<Option<RegistryUsage>, ApiError> {
        let Some(registry) = &self.registry else { return Ok(None) };
        let usage = registry.usage(SystemTime::now()).await;
        let Usage { blobs, size_bytes, reclaimable } =
            usage.map_err(|error| ApiError::internal(format::error_chain(&error)))?;
        Ok((size_bytes > 0).then_some(RegistryUsage {
            total_count: blobs,
            active_count: blobs - reclaimable.count,
            total_size: size_bytes,
            reclaimable: reclaimable.size_bytes,
        }))
    }

    pub(super) fn disk_warning(&self) -> Option<String> {
        let root = &self.data_root;
        self.disk.has_pressure().then(|| format!("The disk of {root} has almost no space or inodes left: see `drover system df` and `drover system prune`"))
    }
}

/// Returns `None` if the filter has labels, which the registry does not know.
fn retention(filter: &PruneFilter, now: SystemTime) -> Option<Retention> {
    let retention = match filter.scope {
        PruneScope::Dangling => Retention::PRUNE,
        PruneScope::Unused => Retention::PRUNE_ALL,
    };
    let age = filter.created_before.and_then(|time| now.duration_since(time.try_into().ok()?).ok());
    filter.labels.is_empty().then_some(retention.at_least(age.unwrap_or_default()))
}
