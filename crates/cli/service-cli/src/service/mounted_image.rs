//! Pins the images of mounts to their digests, so that all replicas have the same files and a new image updates them.

use client::{Context, Error};
use engine_json::ServiceSpec;

use super::image::query_registry;

/// Pins all mounted images of a spec. If a registry fails, warns and keeps the digest of the `current` spec.
pub(super) async fn pin(
    context: &mut Context,
    spec: &mut ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Error> {
    for mount in spec.task_template.unpinned_mounts() {
        let kept = current
            .and_then(|spec| spec.task_template.mounted_image(mount))
            .filter(|kept| kept.contains('@'));
        match (query_registry(context, &mount.source).await?, kept) {
            (Ok(pinned), _) => mount.source = pinned.image,
            (Err(unresolved), Some(kept)) => {
                unresolved.warn_of_kept_image(context, kept);
                kept.clone_into(&mut mount.source);
            }
            (Err(unresolved), None) => unresolved.warn(context),
        }
    }
    Ok(())
}
