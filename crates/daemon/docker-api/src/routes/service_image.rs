//! The digests of an update: a tag is pinned on request, and a forced update resolves it again.

use std::sync::Arc;
use std::time::Duration;

use authorization::Operation;
use control::UnpushedBuild;
use engine_json::RegistryAuth;
use image_reference::{Digest, Reference, without_digest};
use model::{ImageTag, MountKind, Platform, Service, ServiceSpec, TagTarget};
use store::View;

use super::registry_login::{IMAGE_CONFIG, distribution};
use crate::ApiError;
use crate::request::App;

/// The time for which a warning waits for a registry.
pub(super) const WARNING_TIMEOUT: Duration = Duration::from_secs(2);

/// Fails unless the user may edit the service, whose credentials a resolution uses.
pub(super) fn authorize(app: &App, view: &View, service: &Arc<Service>) -> Result<(), ApiError> {
    if let Some(principal) = &app.principal {
        authorization::authorize(view, principal.find(view)?, Operation::Edit(&Arc::clone(service).into()))?;
    }
    Ok(())
}

/// Pins a changed image to its digest. Returns a warning if tasks may not get the current image of the tag.
pub(super) async fn pin(
    app: &App,
    view: &View,
    service: &Service,
    new: &mut ServiceSpec,
    auth: RegistryAuth,
) -> Option<String> {
    let current = service.requested_spec();
    let (current_image, tag) = (&current.task.container.image, new.task.container.image.clone());
    if tag.contains('@') {
        return None;
    }
    // The update may be one without `--image`.
    if tag == *current_image {
        return ((&current.task, &current.mode) == (&new.task, &new.mode)).then(|| {
            format!(
                "the service has no digest, so only new tasks resolve {tag} again: --force replaces all tasks"
            )
        });
    }
    let only_tasks_have_credentials = auth.is_anonymous()
        && view.template(service.template_id()).is_some_and(|spec| spec.registry_auth.is_some());
    let error = match distribution(app, &tag, &auth).await {
        Ok(found) => {
            new.task.container.image = format!("{tag}@{}", found.descriptor.digest);
            return None;
        }
        Err(error) => error.message,
    };
    // Otherwise the update would stop tasks whose replacements cannot pull the tag.
    if !only_tasks_have_credentials && current_image.starts_with(&format!("{tag}@")) {
        new.task.container.image.clone_from(current_image);
        return Some(format!("the service keeps {current_image}, since its tag cannot be resolved: {error}"));
    }
    Some(format!("{tag} cannot be resolved, so that tasks get the image that it meant last, if any: {error}"))
}

/// Resolves the pinned tags of a forced update as `/distribution` does. Returns the warnings.
pub(super) async fn resolve_again(
    app: &App,
    view: &View,
    service: &Service,
    new: &mut ServiceSpec,
    auth: &RegistryAuth,
) -> Vec<String> {
    let current = service.requested_spec();
    let mut warnings = Vec::new();
    if new.task.force_update <= current.task.force_update {
        return warnings;
    }
    let platforms = new.task.placement.as_ref().map(|it| it.platforms.clone()).unwrap_or_default();
    let registry = registry_of(&new.task.container.image);
    for (before, image) in image_pairs(current, new) {
        // Without a tag of the cluster, the name would mean an earlier build of this manager.
        let Some((tag, target, Some(pinned))) = cluster_tag(view, image) else { continue };
        // Until a keeper has reported, any image may be that of an outside registry.
        let is_outside =
            view.kept_image(image).is_none_or(|kept| kept.is_in_registry || kept.last_holders.is_empty());
        if before != image.as_str() || tag.has_image(pinned) || (is_outside && target.is_from_registry) {
            continue;
        }
        let auth = if !auth.is_anonymous() && registry_of(image) == registry {
            auth.clone()
        } else {
            stored_auth(view, service, image).unwrap_or_default()
        };
        let name = without_digest(image);
        let answer = distribution(app, &name, &auth).await.map(|found| found.descriptor.digest);
        if answer.as_ref().is_ok_and(|digest| *digest == pinned.to_string()) {
            continue;
        }
        match answer.and_then(|digest| accept(digest, target, &platforms)) {
            Ok(digest) => {
                warnings.push(format!("the forced update replaces {image} by the tag's new image {digest}"));
                *image = format!("{name}@{digest}");
            }
            Err(cause) => warnings.push(format!("the service keeps {image}: {cause}")),
        }
    }
    warnings
}

/// Returns a resolved digest, or the reason why a forced update does not take it.
fn accept(digest: String, target: &TagTarget, platforms: &[Platform]) -> Result<String, ApiError> {
    let mut allowed = platforms.iter().map(|it| Platform::canonical_architecture(&it.architecture));
    if !platforms.is_empty() && !allowed.any(|it| it.is_empty() || it == target.architecture) {
        return Err(ApiError::bad_request(format!("the tag's new image is for {}", target.architecture)));
    }
    if !target.is_from_registry && digest != target.image.to_string() {
        return Err(ApiError::bad_request(
            "the registry's image may be older, and the tag's last build is not pushed",
        ));
    }
    Ok(digest)
}

/// Returns the builds that a service may not get with a new spec. `auth` replaces its stored credentials.
pub(super) async fn unpushed_builds(
    app: &App,
    view: &View,
    new: &ServiceSpec,
    auth: Option<&RegistryAuth>,
) -> Vec<UnpushedBuild> {
    let service = view.service_by_name(&new.name).filter(|service| authorize(app, view, service).is_ok());
    let (before, mut builds) = (service.map(|service| service.requested_spec()), Vec::new());
    // An update without a change may have set the same image.
    let before = before.filter(|old| {
        old.task.force_update == new.task.force_update && (&old.task, &old.mode) != (&new.task, &new.mode)
    });
    let images: Vec<_> = new
        .task
        .images()
        .filter(|image| before.is_none_or(|old| old.task.images().all(|it| it != *image)))
        .collect();
    for image in images {
        let Some((tag, build, pinned)) = cluster_tag(view, image) else { continue };
        let Some(node) = build.nodes.first().filter(|_| !build.is_from_registry) else { continue };
        let resolved = view.kept_image(image).and_then(|kept| kept.resolved.get(&build.architecture));
        let may_miss = match (pinned, build.superseded) {
            (Some(pinned), _) if tag.has_image(pinned) => false,
            (Some(_), Some(old)) => build.supersedes(old),
            (Some(pinned), None) => {
                let is_own_registry = registry_of(image) == registry_of(&new.task.container.image);
                let sent = auth.filter(|auth| is_own_registry && !auth.is_anonymous()).cloned();
                let auth = sent.or_else(|| stored_auth(view, service?, image));
                is_manifest(app, image, pinned, auth).await
            }
            (None, old) => {
                resolved.is_some_and(|it| it.image != build.image)
                    || (!build.has_run && old.is_some_and(|old| build.supersedes(old)))
            }
        };
        if may_miss {
            let node = view.node(*node).map_or_else(|| node.to_string(), |node| node.name());
            builds.push(UnpushedBuild { tag: without_digest(image), node });
        }
    }
    builds
}

/// Returns the cluster's tag for an image of a spec, its last target, and the digest in the spec.
fn cluster_tag<'a>(view: &'a View, image: &str) -> Option<(&'a ImageTag, &'a TagTarget, Option<Digest>)> {
    let reference = image.parse::<Reference>().ok()?;
    let tag = view.image_tag(&format!("{}:{}", reference.name(), reference.tag()?))?;
    Some((tag.as_ref(), tag.targets.last()?, reference.digest()))
}

/// Pairs the images of a new spec with those that they replace. Mounts correspond by their targets.
fn image_pairs<'a>(current: &'a ServiceSpec, new: &'a mut ServiceSpec) -> Vec<(&'a str, &'a mut String)> {
    let (current, new) = (&current.task.container, &mut new.task.container);
    let is_image = |kind: &MountKind| matches!(kind, MountKind::Image { .. });
    let mut pairs = vec![(current.image.as_str(), &mut new.image)];
    for mount in new.mounts.iter_mut().filter(|mount| is_image(&mount.kind)) {
        let before = current.mounts.iter().find(|it| is_image(&it.kind) && it.target == mount.target);
        if let Some(before) = before {
            pairs.push((before.source.as_str(), &mut mount.source));
        }
    }
    pairs
}

/// Returns `true` if an image is known to be pinned to a manifest of its registry, and not to its id.
async fn is_manifest(app: &App, image: &str, pinned: Digest, auth: Option<RegistryAuth>) -> bool {
    if let Ok(local) = app.backend.image(image).await {
        return local.id != pinned.to_string();
    }
    let answer =
        tokio::time::timeout(WARNING_TIMEOUT, distribution(app, image, &auth.unwrap_or_default())).await;
    matches!(answer, Ok(Ok(found)) if found.descriptor.media_type != IMAGE_CONFIG)
}

/// Returns the credentials of a service, if they are for the registry of this image.
pub(super) fn stored_auth(view: &View, service: &Service, image: &str) -> Option<RegistryAuth> {
    let template = view.template(service.requested_template_id())?;
    RegistryAuth::from_header(&template.credentials_for(image).pop()?.0).ok()
}

pub(super) fn registry_of(image: &str) -> Option<String> {
    Some(Reference::parse_normalized(image).ok()?.registry().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forced_update_never_prefers_a_registry_to_an_unpushed_build() {
        for (answer, is_from_registry, architecture, is_taken) in [
            ("build", false, "amd64", true),
            ("build", false, "arm64", false),
            ("manifest", false, "amd64", false),
            ("manifest", true, "amd64", true),
        ] {
            let target = TagTarget {
                architecture: architecture.to_owned(),
                image: Digest::of(b"build"),
                nodes: Vec::new(),
                tagged_at: model::Timestamp(0),
                is_from_registry,
                superseded: None,
                has_run: false,
            };
            let platforms = [Platform { architecture: "x86_64".to_owned(), os: "linux".to_owned() }];

            let result = accept(Digest::of(answer.as_bytes()).to_string(), &target, &platforms);

            assert_eq!(result.is_ok(), is_taken, "{answer} {target:?}");
        }
    }
}
