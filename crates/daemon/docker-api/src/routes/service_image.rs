//! The digests of an update, for every client: a pinned image stays pinned, and a forced update takes a rebuilt image.

mod rule;

use std::sync::Arc;

use authorization::Operation;
use engine_json::{self as json, RegistryAuth};
use image_reference::{Digest, Reference};
use model::{MountKind, Service, ServiceSpec};
use store::View;

use super::registry_login::{IMAGE_CONFIG, distribution};
use crate::ApiError;
use crate::request::App;
use rule::{Pinning, Update};

/// Sets the digests of the container and its mounts. Returns warnings if tasks may not get the current image of a tag.
pub(super) async fn pin(
    app: &App,
    view: &View,
    service: &Arc<Service>,
    new: &mut ServiceSpec,
    auth: RegistryAuth,
) -> Result<Vec<String>, ApiError> {
    if let Some(principal) = &app.principal {
        authorization::authorize(view, principal.find(view)?, Operation::Edit(&Arc::clone(service).into()))?;
    }
    let current = service.requested_spec();
    let mut warnings = Vec::from_iter(unchanged_warning(current, new));
    let update = Update {
        is_forced: new.task.force_update > current.task.force_update,
        platforms: new.task.placement.as_ref().map(|it| it.platforms.clone()).unwrap_or_default(),
    };
    let registry = registry_of(&new.task.container.image);
    for (before, image) in image_pairs(current, new) {
        let tag = rule::tag_of(image).and_then(|name| view.image_tag(&name));
        let Some(pinning) =
            update.decide(before, image, tag.map(|tag| tag.targets.as_slice()).unwrap_or_default())
        else {
            continue;
        };
        let auth = if !auth.is_anonymous() && registry_of(image) == registry {
            auth.clone()
        } else {
            stored_auth(view, service, image).unwrap_or_default()
        };
        let answer = match pinning {
            Pinning::Resolve => distribution(app, image, &auth).await.map(|found| found.descriptor.digest),
            Pinning::Renew { pinned, rebuilt } => is_from_node(app, view, image, pinned, &auth)
                .await
                .map(|is_from_node| if is_from_node { rebuilt.to_string() } else { pinned.to_string() }),
        };
        let (stored, warning) = rule::conclude(before, image, answer.as_deref());
        *image = stored;
        warnings.extend(warning);
    }
    Ok(warnings)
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

/// Warns of an update that only repeats a tag. Jobs run again, and deployments of stacks repeat all their services.
fn unchanged_warning(current: &ServiceSpec, new: &ServiceSpec) -> Option<String> {
    let tag = &new.task.container.image;
    let is_futile = !tag.contains('@')
        && rule::tag_of(tag).is_some()
        && !new.mode.is_job()
        && !new.labels.to_map().contains_key(model::STACK_LABEL)
        && json::ServiceSpec::from(current) == json::ServiceSpec::from(new);
    is_futile.then(|| {
        format!(
            "the service has no digest, and its tasks keep their image even if {tag} has changed: use --force"
        )
    })
}
