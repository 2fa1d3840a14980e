//! The anonymous volumes of a spec, as evidence for their risk.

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
    let of_image: Vec<String> = match app.backend.image(&spec.task.container.image).await {
        Ok(image) => image.config.unwrap_or_default().volumes.keys().cloned().collect(),
        Err(_) => {
            let answer = tokio::time::timeout(WARNING_TIMEOUT, of_remote_image(app, view, spec, auth)).await;
            answer.ok().flatten().unwrap_or_default()
        }
    };
    spec.anonymous_targets(&of_image)
}

/// Asks other nodes or the registry, but only for a change that can add the risk: registries limit requests.
async fn of_remote_image(
    app: &App,
    view: &View,
    spec: &ServiceSpec,
    auth: Option<&RegistryAuth>,
) -> Option<Vec<String>> {
    let (service, new) = (view.service_by_name(&spec.name), &spec.task.container);
    let is_unchanged = service.map(|service| service.requested_spec()).is_some_and(|current| {
        let old = &current.task.container;
        current.may_lose_anonymous_data() && old.image == new.image && old.mounts == new.mounts
    });
    if is_unchanged {
        return None;
    }
    let own = auth.filter(|auth| !auth.is_anonymous()).cloned();
    let own = own.or_else(|| stored_auth(view, service?, &new.image)).unwrap_or_default();
    let auth = credentials(app, &new.image, &own).ok()?.into_iter().next().unwrap_or_default();
    app.backend.remote_image_volumes(&new.image, auth).await.ok()
}
