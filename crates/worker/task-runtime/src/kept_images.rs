//! The copies of images that managers assign to this node.

use agent::{AssignedImage, HeldImage, RuntimeError};
use image::Reference;

use crate::Runtime;
use crate::pull::Requester;

impl Runtime {
    /// Fetches the last resolution of a name. Without one, or if no node has its image, it resolves the name as a task does.
    pub(crate) async fn fetch_assigned(&self, assigned: &AssignedImage) -> Result<HeldImage, RuntimeError> {
        let is_id = model::KeptImage::is_id(&assigned.name);
        let name = match assigned.name.parse::<Reference>() {
            Ok(reference) if !is_id => reference.familiar(),
            Ok(_) | Err(_) => assigned.name.clone(),
        };
        let credentials: Vec<_> = assigned.credentials.iter().collect();
        let resolved = match assigned.resolved {
            Some(digest) => {
                self.image_for(Requester::Keeper, &format!("{name}@{digest}"), &credentials).await.ok()
            }
            None => None,
        };
        // The digest may be that of a manifest, which a fetch by it has verified.
        let unverified = assigned.resolved.filter(|_| resolved.is_none());
        let image = match resolved {
            Some(image) => image,
            None => self.image_for(Requester::Keeper, &name, &credentials).await?,
        };
        // If the tag has moved, its new resolution has outdated this request, and managers ignore the failure.
        if let Some(digest) = unverified.filter(|digest| *digest != image.id) {
            let message = format!("{name} means image {}, which is not available", digest.short());
            return Err(RuntimeError::with_cause(model::EndCause::ImageUnavailable, message));
        }
        let id = image.id.to_string();
        let requested = assigned.resolved.or_else(|| name.parse::<image::Reference>().ok()?.digest());
        // Registries do not find an image by its id.
        let is_in_registry =
            !is_id && !name.ends_with(&id) && self.images.is_in_registry(image.id, requested);
        Ok(HeldImage { id, is_in_registry, is_foreign: self.is_foreign(image).await })
    }

    /// Returns `true` if the programs of an image are known not to run here. A running container of its platform refutes
    /// that, since its program may come from a mount.
    async fn is_foreign(&self, image: image::Image) -> bool {
        if image::Platform::host().accepts(&image.platform) || self.runs_platform(&image.platform) {
            return false;
        }
        blocking_task::spawn_blocking(move || crate::platform_check::is_foreign(image.layers))
            .await
            .unwrap_or(false)
    }

    fn runs_platform(&self, platform: &image::Platform) -> bool {
        let running = self.engine.images_in_use().into_iter().filter(|used| used.is_running);
        running
            .filter_map(|used| self.images.find(&used.image.to_string()))
            .any(|image| image.platform.can_run(platform))
    }

    /// Returns a project archive of this node, or copies it from another one.
    pub(crate) async fn fetch_archive(
        &self,
        archive: &model::ProjectArchive,
    ) -> Result<image::Image, RuntimeError> {
        let fetched = self.images.fetch_archive_for_task(archive).await;
        fetched.map_err(|error| {
            RuntimeError::with_cause(model::EndCause::ImageUnavailable, error.error_chain())
                .with_detail(error.detail())
        })
    }

    /// Gives the files of an archive the current time unless they are in use, so that times also rise with a rollback.
    pub(crate) async fn renew_file_times(&self, archive: &model::ProjectArchive) {
        let uses = self.engine.images_in_use().into_iter();
        let mut running: Vec<_> = uses.filter(|used| used.is_running).map(|used| used.image).collect();
        running.sort();
        running.dedup();
        if let Err(error) = self.images.renew_file_times(archive, &running).await {
            tracing::warn!(%archive, %error, "cannot set the times of project files");
        }
    }

    /// Copies the image with this id from another node.
    pub(crate) async fn copy_image(&self, name: &str) -> Result<image::Image, RuntimeError> {
        let unavailable =
            |message: String| RuntimeError::with_cause(model::EndCause::ImageUnavailable, message);
        let Some(id) = model::KeptImage::full_id(name) else {
            return Err(unavailable(format!(
                "No such image: {name}: nodes copy an image only by its name or its full ID"
            )));
        };
        self.image_gc.make_room().await;
        let copied = self.images.copy_by_id(id).await;
        copied.map_err(|error| unavailable(error.error_chain()))
    }

    /// Waits until a condition on the images of this node holds.
    pub(crate) async fn wait_for_images(&self, condition: impl Fn() -> bool) {
        let mut changes = self.images.watch_inventory();
        while !condition() && changes.changed().await.is_ok() {}
    }
}
