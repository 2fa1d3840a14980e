//! Pins the images of mounts to their digests, so that all replicas have the same files and a new image updates them.

use client::{Context, Error};
use engine_json::ServiceSpec;
use image_reference::Reference;

use super::image::query_registry;

/// Returns the names of the mounted images that have a tag and no digest.
pub(crate) fn unpinned(spec: &mut ServiceSpec) -> impl Iterator<Item = &mut String> {
    let mounts = spec.task_template.container_spec.iter_mut().flat_map(|container| &mut container.mounts);
    let names = mounts.filter(|mount| mount.kind == "image").map(|mount| &mut mount.source);
    names.filter(|name| name.parse::<Reference>().is_ok_and(|reference| reference.digest().is_none()))
}

/// Returns the name with a digest under which a spec mounts a tag.
pub(crate) fn pinned_in<'s>(spec: &'s ServiceSpec, tag: &str) -> Option<&'s str> {
    let prefix = format!("{}@", tag.parse::<Reference>().ok()?.familiar());
    let mut mounts = spec.task_template.container_spec.iter().flat_map(|container| &container.mounts);
    Some(&mounts.find(|mount| mount.kind == "image" && mount.source.starts_with(&prefix))?.source)
}

/// Returns a tag with its digest. If the registry fails, warns and keeps the digest of the `current` spec.
async fn resolve(context: &mut Context, tag: &str, current: Option<&ServiceSpec>) -> Result<String, Error> {
    let unresolved = match query_registry(context, tag).await? {
        Ok(pinned) => return Ok(pinned.image),
        Err(unresolved) => unresolved,
    };
    let kept = current.and_then(|spec| pinned_in(spec, tag));
    match kept {
        Some(kept) => unresolved.warn_of_kept_image(context, kept),
        None => unresolved.warn(context),
    }
    Ok(kept.unwrap_or(tag).to_owned())
}

/// Pins all mounted images of a spec.
pub(super) async fn pin(
    context: &mut Context,
    spec: &mut ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Error> {
    for name in unpinned(spec) {
        *name = resolve(context, name, current).await?;
    }
    Ok(())
}
