//! Pins the images of mounts to their digests, so that all replicas have the same files and a new image updates them.

use client::{Context, Error};
use engine_json::{Mount, ServiceSpec, TaskSpec};
use image_reference::Reference;

use super::image::{has_name, query_registry};

/// Returns the mounts of images that have a tag and no digest.
pub(crate) fn unpinned(task: &mut TaskSpec) -> impl Iterator<Item = &mut Mount> {
    let mounts = task.container_spec.iter_mut().flat_map(|container| &mut container.mounts);
    mounts.filter(|mount| mount.kind == "image" && is_tag(&mount.source))
}

fn is_tag(name: &str) -> bool {
    let id = name.strip_prefix("sha256:").unwrap_or(name);
    let is_id = id.len() >= 12 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    !is_id && name.parse::<Reference>().is_ok_and(|reference| reference.digest().is_none())
}

/// Returns the image that a spec has at the target of a mount, if it has the same tag.
pub(crate) fn kept_in<'s>(spec: &'s ServiceSpec, mount: &Mount) -> Option<&'s str> {
    let mut mounts = spec.task_template.container_spec.iter().flat_map(|container| &container.mounts);
    let current = mounts.find(|current| current.kind == mount.kind && current.target == mount.target)?;
    has_name(&current.source, &mount.source).then_some(&current.source)
}

/// Pins all mounted images of a spec. If a registry fails, warns and keeps the digest of the `current` spec.
pub(super) async fn pin(
    context: &mut Context,
    spec: &mut ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Error> {
    for mount in unpinned(&mut spec.task_template) {
        let kept = current.and_then(|spec| kept_in(spec, mount)).filter(|kept| kept.contains('@'));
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
