//! Finds and pulls the images of tasks and of their mounts.

use std::time::Duration;

use agent::RuntimeError;
use image::{ProgressReporter, Reference};
use model::{EndCause, MountKind};

use crate::{Runtime, embedded_image, pull};

impl Runtime {
    /// Finds an image, or pulls it with the credentials of its service. A tag without a digest is resolved each time.
    pub(crate) async fn image(
        &self,
        name: &str,
        credentials: &[&model::RegistryAuth],
    ) -> Result<image::Image, RuntimeError> {
        /// The daemon of the only node with a new image may be restarting. A rejected task would fail its release.
        const HOLDER_TIMEOUT: Duration = Duration::from_secs(20);
        const RETRY_INTERVAL: Duration = Duration::from_secs(2);
        let deadline = tokio::time::Instant::now() + HOLDER_TIMEOUT;
        loop {
            let result = self.image_for(pull::Requester::Task, name, credentials).await;
            let lacks_holder =
                result.as_ref().is_err_and(|error| error.detail == Some(model::ErrorDetail::ImageOnLostNode));
            if !lacks_holder || tokio::time::Instant::now() >= deadline {
                return result;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    pub(crate) async fn image_for(
        &self,
        requester: pull::Requester,
        name: &str,
        credentials: &[&model::RegistryAuth],
    ) -> Result<image::Image, RuntimeError> {
        if let Some(archive) = model::ProjectArchive::parse(name) {
            return self.fetch_archive(&archive).await;
        }
        let reference = name.parse::<Reference>();
        if !reference.as_ref().is_ok_and(|reference| self.images.has_tag(reference))
            && let Some(image) = self.images.find(&unambiguous_name(name))
            // A pull by the id transfers nothing then, but records the tag.
            && !name.ends_with(&format!("@{}", image.id))
        {
            return Ok(image);
        }
        // A short id without this prefix may also be the name of a repository.
        let is_prefixed_id = name.starts_with("sha256:") && model::KeptImage::is_id(name);
        if is_prefixed_id || model::KeptImage::full_id(name).is_some() {
            return self.copy_image(name).await;
        }
        let reference = reference.map_err(|error| {
            RuntimeError::with_cause(EndCause::ImageUnavailable, format!("invalid image {name:?}: {error}"))
        })?;
        if let Some(digest) = reference.digest() {
            // An image that never was in a registry is pinned to its own id.
            if let Ok(image) = self.images.inspect(&digest.to_string()) {
                return Ok(image);
            }
            // Nodes of another version have another embedded image with the same name.
            if reference.familiar_name() == embedded_image::REPOSITORY
                && let Some(image) = self.images.find(embedded_image::NAME)
            {
                return Ok(image);
            }
        }
        let credentials = pull::decode(credentials);
        self.image_gc.make_room().await;
        let pulled = pull::with_credentials(&self.images, &reference, &credentials, requester).await;
        if pulled.is_err()
            && let Some(image) = self.loaded_image(name, &reference).await
        {
            return Ok(image);
        }
        pulled.map_err(|error| {
            let is_refused = !credentials.is_empty() && error.is_refusal();
            let is_limited = error.detail() == Some(model::ErrorDetail::RegistryRateLimited);
            let may_exist =
                error.is_refusal() || is_limited || matches!(error, image::Error::LayerNotDelivered(_));
            let summary = if may_exist { "cannot pull" } else { "No such image:" };
            let message = format!("{summary} {name}: {}", error.error_chain());
            let tagged = format!("{}:{}", reference.familiar_name(), reference.tag().unwrap_or("latest"));
            RuntimeError::with_cause(
                if is_refused { EndCause::CredentialsRefused } else { EndCause::ImageUnavailable },
                match self.images.find(&tagged).filter(|_| !matches!(error, image::Error::Lost { .. })) {
                    Some(_) => {
                        format!("{message}; {tagged} is another image here: load the same one on every node")
                    }
                    None => message,
                },
            )
            .with_detail(if is_refused {
                Some(model::ErrorDetail::ImageUnauthorized)
            } else {
                error.detail()
            })
        })
    }

    /// Pulls the images of mounts. Where the name means another image on this node or none, as tasks move no tags, the
    /// mount gets the id instead.
    pub(crate) async fn pull_mounted_images(
        &self,
        service: model::ServiceId,
        spec: &mut model::TaskTemplate,
    ) -> Result<(), RuntimeError> {
        for index in 0..spec.task.container.mounts.len() {
            let mount = &spec.task.container.mounts[index];
            if !matches!(mount.kind, MountKind::Image { .. }) {
                continue;
            }
            let mounted = self.image(&mount.source, &spec.credentials_for(&mount.source)).await?;
            if let Some(archive) = model::ProjectArchive::parse(&mount.source) {
                self.renew_file_times(&archive).await;
                continue;
            }
            self.image_gc.record_service(&format!("{service}{}", mount.target), mounted.id).await;
            if self.images.find(&mount.source).is_none_or(|named| named.id != mounted.id) {
                spec.task.container.mounts[index].source = mounted.id.to_string();
            }
        }
        Ok(())
    }

    /// Finds an image of the cluster's registry by its id. `load` brings an image back without its manifest.
    async fn loaded_image(&self, name: &str, reference: &Reference) -> Option<image::Image> {
        reference.digest()?;
        let id = self.image_gc.id_of_pushed_image(name).await?;
        self.images.pull(&reference.by_digest(id), None, None, &ProgressReporter::none()).await.ok()
    }
}

/// Adds the tag to a name such as `db`, which would otherwise also stand for any image whose id starts with it.
fn unambiguous_name(name: &str) -> String {
    let is_ambiguous =
        name.len() < format::SHORT_ID_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_ambiguous { format!("{name}:latest") } else { name.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_name_of_a_service_image_is_no_prefix_of_an_id() {
        let names = ["db", "cafe", "web", "db:1", "0123456789ab"].map(unambiguous_name);

        assert_eq!(names, ["db:latest", "cafe:latest", "web", "db:1", "0123456789ab"]);
    }
}
