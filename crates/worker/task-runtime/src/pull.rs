//! Pulls the image of a task with the first credentials that its registry accepts.

use engine_json::RegistryAuth;
use image::{Auth, Error, Image, ImageStore, ProgressReporter, Reference};

/// The party that needs an image.
#[derive(Clone, Copy)]
pub(crate) enum Requester {
    Task,
    /// Its error for a pinned image lacks the last holders. Managers add them, and may learn of them only later.
    Keeper,
}

/// Converts credentials for the registry client, without anonymous and unreadable ones.
pub(crate) fn decode(credentials: &[&model::RegistryAuth]) -> Vec<Auth> {
    let decoded = credentials.iter().filter_map(|auth| RegistryAuth::from_header(&auth.0).ok());
    let convert = |auth: RegistryAuth| Auth {
        username: auth.username,
        password: auth.password,
        identity_token: auth.identitytoken,
        registry_token: auth.registrytoken,
    };
    decoded.filter(|auth| !auth.is_anonymous()).map(convert).collect()
}

pub(crate) async fn with_credentials(
    images: &ImageStore,
    name: &Reference,
    credentials: &[Auth],
    requester: Requester,
) -> Result<Image, Error> {
    if name.digest().is_none() {
        // A refused pull of a tag would succeed with an earlier image, so the registry is asked first.
        return images.pull_for_task(name, images.credentials_for_tag(name, credentials).await).await;
    }
    let progress = ProgressReporter::none();
    let mut result = images.pull(name, credentials.first(), None, &progress).await;
    for auth in credentials.iter().skip(1) {
        if result.as_ref().is_err_and(Error::may_depend_on_credentials) {
            let next = images.pull(name, Some(auth), None, &progress).await;
            // That the image is missing says more than the refusal of other credentials.
            if !next.as_ref().is_err_and(Error::is_refusal) {
                result = next;
            }
        }
    }
    // The digest may be the id of an image that only nodes have, each of which was tried only once so far.
    if matches!(result, Err(Error::Registry(_)))
        && let Some(id) = name.digest()
    {
        match Box::pin(images.copy_by_id(id)).await {
            // This transfers nothing, but records the tag.
            Ok(_) => result = images.pull(name, None, None, &progress).await,
            Err(Error::NoSuchImage(_)) => {}
            Err(error) => result = Err(error),
        }
    }
    match (result, requester) {
        (Err(error), Requester::Task) => Err(images.with_last_holders(name, error).await),
        (result, Requester::Task | Requester::Keeper) => result,
    }
}
