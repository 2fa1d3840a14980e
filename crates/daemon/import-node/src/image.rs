//! Copying an image from dockerd, with the digests to which Swarm has pinned its services.

use std::pin::Pin;
use std::time::Duration;

use engine_json::{RegistryAuth, Time};
use image::{Auth, Digest, Image, ImageStore, Platform, ProgressReporter, Reference};
use tokio::runtime::Handle;
use tokio_util::io::InspectReader;

use crate::Error;
use crate::dockerd::Dockerd;
use crate::progress::Reporter;
use crate::response::DockerImage;

/// How long a deployment waits for dockerd.
const WARNING_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a warning if dockerd has a later build of a tag than the image on this node to which the tag was resolved.
pub async fn newer_image_warning(
    images: &ImageStore,
    name: &str,
    resolved: Option<Digest>,
) -> Option<String> {
    let name = name.parse::<Reference>().ok().filter(|name| name.digest().is_none())?;
    let tag = name.familiar();
    let own = match resolved {
        Some(digest) => {
            images.find(&name.by_digest(digest).familiar()).or_else(|| images.find(&digest.to_string()))?
        }
        None => images.find(&tag)?,
    };
    let path = format!("/images/{tag}/json");
    let request =
        blocking_task::spawn_blocking(move || Dockerd::find().ok()?.get::<DockerImage>(&path).ok()?);
    let in_docker = tokio::time::timeout(WARNING_TIMEOUT, request).await.ok()?.ok()??;
    (time(&in_docker.created) > time(&own.created)).then(|| {
format!("dockerd has a newer image {tag}, which Drover does not use: run `docker save {tag} | drover load`")
})
}

/// Adds Drover's tags, and its copies of dockerd's images, to a description that has the digests of these.
pub(crate) fn add_drover_images(images: &ImageStore, found: &mut engine_json::import::Dockerd) {
    for image in images.list() {
        let id = image.id.to_string();
        let manifests = image.repo_digests.iter().filter_map(|name| Some(name.split_once('@')?.1));
        for digest in manifests.chain([id.as_str()]) {
            if found.digests.iter().any(|known| known == digest) {
                found.copied_images.insert(digest.to_owned(), id.clone());
            }
        }
        found.drover_tags.extend(image.repo_tags.into_iter().map(|tag| (tag, id.clone())));
    }
}

/// Makes an image available on this node under the name that a service has for it. Returns its id.
pub(crate) fn import(
    images: &ImageStore,
    name: &Reference,
    id: Option<Digest>,
    credentials: &[RegistryAuth],
    reporter: Reporter,
) -> Result<Digest, Error> {
    let lookup = name.digest().map_or_else(|| name.familiar(), |digest| name.by_digest(digest).familiar());
    let present = images.find(&lookup).map(|image| image.id);
    // Unlike a digest, a tag may stand for another image here.
    let present = present.filter(|present| name.digest().is_some() || id.is_none_or(|id| id == *present));
    match Dockerd::find() {
        Ok(dockerd) => {
            let mut original = dockerd.get::<DockerImage>(&format!("/images/{lookup}/json"))?;
            // In containerd's image store, an image whose tag has moved has no name, and the digest as its id.
            if original.is_none()
                && let Some(digest) = name.digest()
            {
                original = dockerd.get(&format!("/images/{digest}/json"))?;
            }
            if let Some(original) = original {
                return block_on(Box::pin(copy(images, name, &dockerd, &original, credentials, reporter)));
            }
        }
        Err(error) if present.or(id).is_none() => return Err(error),
        Err(_) => {}
    }
    match (present, id) {
        (Some(present), _) => Ok(present),
        (None, Some(id)) => block_on(Box::pin(fetch_from_nodes(images, name, id))),
        (None, None) => Err(not_found(name)),
    }
}

async fn copy(
    images: &ImageStore,
    name: &Reference,
    dockerd: &Dockerd,
    original: &DockerImage,
    credentials: &[RegistryAuth],
    mut reporter: Reporter,
) -> Result<Digest, Error> {
    let references =
        |names: &[String]| -> Vec<Reference> { names.iter().filter_map(|name| name.parse().ok()).collect() };
    // With containerd's image store, dockerd's id is the digest of a manifest, and differs from ours.
    let mut identifiers = [&original.id].into_iter().chain(&original.repo_digests);
    let id = match identifiers.find_map(|identifier| images.find(identifier)) {
        Some(image) => image.id,
        None => {
            let archive = dockerd.save_image(&original.id)?;
            let archive = InspectReader::new(archive, move |bytes: &[u8]| reporter.add_bytes(bytes.len()));
            let loaded = images.load(archive, &ProgressReporter::none()).await;
            match (loaded, original.id.parse::<Digest>()) {
                // containerd's image store omits a layer that it has received in another compression.
                (Err(image::Error::Archive(defect)), Ok(manifest)) => {
                    let pulled = fetch_from_registry(images, &name.by_digest(manifest), credentials).await;
                    pulled.map_err(|error| Error::UnusableArchive {
                        defect: defect.to_string(),
                        source: Box::new(error),
                    })?
                }
                (loaded, _) => loaded?.first().ok_or_else(|| not_found(name))?.id,
            }
        }
    };
    let mut digests = references(&original.repo_digests);
    digests.push(name.clone());
    let manifest = original.id.parse::<Digest>().ok().filter(|digest| *digest != id);
    digests.extend(manifest.map(|digest| name.by_digest(digest)));
    images.record_digests(id, digests).await?;
    let is_requested = |tag: &Reference| tag.is_same_repository(name) && tag.tag() == name.tag();
    // A repeated import must not undo a later build or pull.
    let is_outdated = |image: Image| image.id != id && !is_built_later(&image.created, &original.created);
    if let Some(tag) = references(&original.repo_tags).into_iter().find(is_requested)
        && images.find(&tag.to_string()).is_none_or(is_outdated)
    {
        images.tag(&id.to_string(), &tag).await?;
    }
    Ok(id)
}

/// Pulls an image without changing a tag. Returns its id.
pub(crate) fn pull(
    images: &ImageStore,
    name: &Reference,
    credentials: &[RegistryAuth],
) -> Result<Digest, Error> {
    block_on(Box::pin(fetch_from_registry(images, name, credentials)))
}

/// Tries each of the credentials, and then none. The error is that of the first attempt.
async fn fetch_from_registry(
    images: &ImageStore,
    name: &Reference,
    credentials: &[RegistryAuth],
) -> Result<Digest, Error> {
    let logins = credentials.iter().filter(|auth| !auth.is_anonymous()).map(|auth| Auth {
        username: auth.username.clone(),
        password: auth.password.clone(),
        identity_token: auth.identitytoken.clone(),
        registry_token: auth.registrytoken.clone(),
    });
    let mut failure = None;
    for auth in logins.map(Some).chain([None]) {
        match images.pull_untagged(name, auth.as_ref(), None, &ProgressReporter::none()).await {
            Ok(image) => return Ok(image.id),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    Err(failure.map_or_else(|| not_found(name), Error::Image))
}

fn is_built_later(in_drover: &str, in_docker: &str) -> bool {
    time(in_drover) > time(in_docker)
}

async fn fetch_from_nodes(images: &ImageStore, name: &Reference, id: Digest) -> Result<Digest, Error> {
    let (by_id, platform) = (name.by_digest(id), Platform::host());
    let id = match images.pull_untagged(&by_id, None, Some(&platform), &ProgressReporter::none()).await {
        Err(image::Error::PlatformMismatch { .. }) => return Err(not_found(name)),
        pulled => pulled?.id,
    };
    images.record_digests(id, vec![name.clone()]).await?;
    Ok(id)
}

fn block_on(future: Pin<Box<dyn Future<Output = Result<Digest, Error>> + '_>>) -> Result<Digest, Error> {
    Handle::current().block_on(future)
}

fn time(text: &str) -> Time {
    text.parse().unwrap_or_default()
}

fn not_found(name: &Reference) -> Error {
    Error::NotFound { kind: "image", name: name.familiar() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_times_are_compared_as_instants() {
        for (in_drover, is_later) in [
            ("2024-01-01T12:00:01Z", true),
            ("2024-01-01T11:00:00-02:00", true),
            ("2024-01-01T12:00:00Z", false),
            ("", false),
        ] {
            assert_eq!(is_built_later(in_drover, "2024-01-01T12:00:00Z"), is_later, "{in_drover}");
        }
    }
}
