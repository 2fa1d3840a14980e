//! Resolves the image for `service update` of docker 29, which sends the tag of `--image` without a digest.

use engine_json::RegistryAuth;
use model::{Service, ServiceSpec};
use store::View;

use crate::request::App;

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
    let error = match super::registry_login::distribution(app, &tag, &auth).await {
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
