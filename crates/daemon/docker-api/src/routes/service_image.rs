//! The digests of an update: a tag is pinned on request, and builds that are not pushed are found.

use std::sync::Arc;
use std::time::Duration;

use authorization::Operation;
use engine_json::RegistryAuth;
use image_reference::{Digest, Reference, without_digest};
use model::{ImageTag, Service, ServiceSpec, TagTarget};
use safety::UnpushedBuild;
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
