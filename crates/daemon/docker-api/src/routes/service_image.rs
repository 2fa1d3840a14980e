//! The digests of an update: a tag is pinned on request, and a forced update takes a rebuilt image.

mod rule;

use std::sync::Arc;

use authorization::Operation;
use engine_json::RegistryAuth;
use image_reference::{Digest, Reference};
use model::{MountKind, Service, ServiceSpec};
use store::View;

use super::registry_login::{IMAGE_CONFIG, distribution};
use crate::ApiError;
use crate::request::App;
use rule::{Renewal, Update};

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
            format!("the service has no digest, and its tasks keep their image even if {tag} has changed: use drover service update --image")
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
    Some(format!("{tag} cannot be resolved, so that tasks may get an earlier image of their node: {error}"))
}

/// Gives the container and the mounts of a forced update their rebuilt images. Returns the warnings.
pub(super) async fn renew(
    app: &App,
    view: &View,
    service: &Service,
    new: &mut ServiceSpec,
    auth: &RegistryAuth,
) -> Vec<String> {
    let current = service.requested_spec();
    let mut warnings = Vec::new();
    let update = Update {
        is_forced: new.task.force_update > current.task.force_update,
        platforms: new.task.placement.as_ref().map(|it| it.platforms.clone()).unwrap_or_default(),
    };
    let registry = registry_of(&new.task.container.image);
    for (before, image) in image_pairs(current, new) {
        let tag = rule::tag_of(image).and_then(|name| view.image_tag(&name));
        let Some(Renewal { pinned, rebuilt }) =
            update.decide(before, image, tag.map(|tag| tag.targets.as_slice()).unwrap_or_default())
        else {
            continue;
        };
        let auth = if !auth.is_anonymous() && registry_of(image) == registry {
            auth.clone()
        } else {
            stored_auth(view, service, image).unwrap_or_default()
        };
        let origin = is_from_node(app, view, image, pinned, &auth).await;
        let (stored, warning) = rule::conclude(image, rebuilt, origin);
        *image = stored;
        warnings.extend(warning);
    }
    warnings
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

/// Returns `true` if an image is pinned to its id, and `false` if to a manifest of its registry.
async fn is_from_node(
    app: &App,
    view: &View,
    image: &str,
    pinned: Digest,
    auth: &RegistryAuth,
) -> Result<bool, ApiError> {
    if let Ok(local) = app.backend.image(image).await {
        return Ok(local.id == pinned.to_string());
    }
    let was_only_on_nodes =
        view.kept_image(image).is_some_and(|kept| !kept.is_in_registry && !kept.last_holders.is_empty());
    match distribution(app, image, auth).await {
        Ok(found) => Ok(found.descriptor.media_type == IMAGE_CONFIG),
        // A rebuild replaces a lost image.
        Err(_) if was_only_on_nodes => Ok(true),
        Err(error) => Err(error),
    }
}

/// Returns the credentials of a service, if they are for the registry of this image.
fn stored_auth(view: &View, service: &Service, image: &str) -> Option<RegistryAuth> {
    let template = view.template(service.requested_template_id())?;
    RegistryAuth::from_header(&template.credentials_for(image).pop()?.0).ok()
}

fn registry_of(image: &str) -> Option<String> {
    Some(Reference::parse_normalized(image).ok()?.registry().to_owned())
}
