//! The anonymous volumes of a spec, as evidence for their risk.

use std::time::Instant;

use engine_json::RegistryAuth;
use model::ServiceSpec;
use store::View;

use super::registry_login::credentials;
use super::service_image::{WARNING_TIMEOUT, stored_auth};
use crate::request::App;

/// Returns the targets of the anonymous volumes whose data the next task does not get.
pub(super) async fn targets(
    app: &App,
    view: &View,
    spec: &ServiceSpec,
    auth: Option<&RegistryAuth>,
) -> Vec<String> {
    if !spec.may_lose_anonymous_data() {
        return Vec::new();
    }
    let new = &spec.task.container;
    let is_unchanged =
        view.service_by_name(&spec.name).map(|service| service.requested_spec()).is_some_and(|current| {
            let old = &current.task.container;
            current.may_lose_anonymous_data() && old.image == new.image && old.mounts == new.mounts
        });
    let of_image = match app.backend.image_volumes(&new.image) {
        // Only for a change that can add the risk: registries limit requests.
        None if !is_unchanged => of_remote_image(app, view, spec, auth).await,
        local => local,
    };
    spec.anonymous_targets(&of_image.unwrap_or_default())
}

/// Returns the targets that the service lacks with its present image, if that is another one and can be read.
pub(super) async fn added_by_image(
    app: &App,
    view: &View,
    spec: &ServiceSpec,
    targets: &[String],
) -> Option<Vec<String>> {
    let current = view.service_by_name(&spec.name)?.requested_spec();
    if targets.is_empty() || current.task.container.image == spec.task.container.image {
        return None;
    }
    let of_image = match app.backend.image_volumes(&current.task.container.image) {
        Some(volumes) => volumes,
        None => of_remote_image(app, view, current, None).await?,
    };
    let known = current.anonymous_targets(&of_image);
    Some(targets.iter().filter(|path| !known.contains(path)).cloned().collect())
}

/// Asks other nodes or the registry.
async fn of_remote_image(
    app: &App,
    view: &View,
    spec: &ServiceSpec,
    auth: Option<&RegistryAuth>,
) -> Option<Vec<String>> {
    let image = &spec.task.container.image;
    let own = auth.filter(|auth| !auth.is_anonymous()).cloned();
    let own = own.or_else(|| stored_auth(view, view.service_by_name(&spec.name)?, image)).unwrap_or_default();
    let auth = credentials(app, image, &own).ok()?.into_iter().next().unwrap_or_default();
    let lookup = async {
        tokio::time::timeout(WARNING_TIMEOUT, app.backend.remote_image_volumes(image, auth.clone()))
            .await
            .ok()?
            .ok()
    };
    app.image_volumes.get_or_look_up(image, &auth, Instant::now(), lookup).await
}
