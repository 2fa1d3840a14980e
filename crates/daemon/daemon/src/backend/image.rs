//! Images for the Engine API.

mod archives;
mod responses;
mod transfer;

use ::image::{Auth, Force, LabelFilter, NameFilter, Platform, PruneFilter, PruneScope, Reference, Removed};
use async_trait::async_trait;
use docker_api::backend::{ByteStream, ImageRemoveRequest, Images, ImportRequest, ProgressStream};
use docker_api::{ApiError, Status};
use engine::{Action, EventSubject, PrunedObjects};
use engine_json as json;
use jiff::Timestamp;
use model::ProjectArchive;

use super::Daemon;
use task_runtime::image_gc::publish_removed;
use transfer::Transfer;

pub use responses::list_with_usage;
pub use transfer::progress;

#[async_trait]
impl Images for Daemon {
    async fn images(&self) -> Result<Vec<json::ImageSummary>, ApiError> {
        Ok(responses::list(&self.images, &self.engine.images_in_use()))
    }

    async fn image(&self, name: &str) -> Result<json::ImageInspect, ApiError> {
        responses::inspect(&self.images, name, &self.engine.images_in_use())
    }

    fn image_platform(&self, name: &str) -> Result<Platform, ApiError> {
        Ok(self.images.inspect(name).map_err(|error| image_error(&error))?.platform)
    }

    fn image_volumes(&self, name: &str) -> Option<Vec<String>> {
        Some(self.images.find(name)?.config.volumes.clone())
    }

    async fn image_history(&self, name: &str) -> Result<Vec<json::ImageHistory>, ApiError> {
        responses::history(&self.images, name)
    }

    async fn pull_image(
        &self,
        reference: &str,
        auth: json::RegistryAuth,
        platform: Option<Platform>,
    ) -> Result<ProgressStream, ApiError> {
        self.transfer().pull(reference, auth, platform).await
    }

    async fn copy_image(&self, id: &str) -> Result<(), ApiError> {
        let id = id.parse::<::image::Digest>().map_err(|error| ApiError::bad_request(error.to_string()))?;
        self.images.copy_by_id(id).await.map_err(|error| image_error(&error))?;
        self.images.record_use(id).await.map_err(|error| image_error(&error))?;
        Ok(())
    }

    async fn push_image(
        &self,
        reference: &str,
        auth: json::RegistryAuth,
        platform: Option<Platform>,
    ) -> Result<ProgressStream, ApiError> {
        self.transfer().push(reference, auth, platform).await
    }

    async fn load_images(
        &self,
        archive: ByteStream,
        platforms: Vec<Platform>,
        may_assign: NameFilter,
        quiet: bool,
    ) -> Result<ProgressStream, ApiError> {
        Ok(self.transfer().load(archive, platforms, may_assign, quiet))
    }

    async fn save_images(
        &self,
        names: Vec<String>,
        platforms: Vec<Platform>,
    ) -> Result<ByteStream, ApiError> {
        self.transfer().save(names, &platforms).await
    }

    async fn import_image(
        &self,
        import: ImportRequest,
        tree: ByteStream,
    ) -> Result<ProgressStream, ApiError> {
        self.transfer().import(import, tree).await
    }

    async fn add_project_archive(
        &self,
        archive: &ProjectArchive,
        base: Option<json::ArchiveBase>,
        tar: ByteStream,
    ) -> Result<(), ApiError> {
        archives::add(&self.images, archive, base, tar).await
    }

    async fn fetch_project_archive(&self, archive: &ProjectArchive) -> Result<(), ApiError> {
        self.images.fetch_project_archive(archive).await.map(drop).map_err(|error| image_error(&error))
    }

    async fn archive_base(&self, archive: &ProjectArchive) -> Result<json::ArchiveBase, ApiError> {
        Ok(self.engine.archive_base(archive).await?)
    }

    async fn project_files(&self, archive: &ProjectArchive) -> Result<Vec<json::ProjectFile>, ApiError> {
        Ok(self.engine.project_files(archive).await?)
    }

    async fn plan_delivery(
        &self,
        volume: &str,
        files: Vec<json::ProjectFile>,
    ) -> Result<json::DeliveryPlan, ApiError> {
        Ok(self.engine.plan_delivery(volume, files).await?)
    }

    async fn tag_image(&self, source: &str, target: &str) -> Result<(), ApiError> {
        self.images.tag(source, &parse(target)?).await.map_err(|error| image_error(&error))?;
        self.publish_image_event(source, target, Action::Tag);
        Ok(())
    }

    async fn remove_image(
        &self,
        name: &str,
        removal: ImageRemoveRequest,
    ) -> Result<Vec<json::DeletedImage>, ApiError> {
        let force = if removal.force { Force::Yes } else { Force::No };
        let removed = if removal.keeps_image {
            self.images.untag(name).await
        } else {
            self.images.remove(name, force, self.engine.images_in_use()).await
        };
        Ok(self.report_removed(removed.map_err(|error| image_error(&error))?))
    }

    async fn prune_images(&self, filters: json::Filters) -> Result<json::ImagesPruned, ApiError> {
        let (pruned, warning) = self.prune_store_and_registry(prune_options(&filters)?).await?;
        let reclaimed = [("reclaimed", pruned.reclaimed_bytes.to_string())];
        let images_deleted = self.report_removed(pruned.removed);
        self.engine.events().publish(EventSubject::pruned(PrunedObjects::Images), Action::Prune, reclaimed);
        Ok(json::ImagesPruned {
            images_deleted,
            space_reclaimed: pruned.reclaimed_bytes,
            warnings: Vec::from_iter(warning),
        })
    }

    async fn distribution(
        &self,
        reference: &str,
        auth: json::RegistryAuth,
    ) -> Result<json::Distribution, ApiError> {
        let result = responses::distribution(&self.images, reference, auth).await;
        let digest = result.as_ref().ok().and_then(|found| found.descriptor.digest.parse().ok());
        match (result, import_node::newer_image_warning(&self.images, reference, digest).await) {
            (Ok(found), warning) => Ok(json::Distribution { warning, ..found }),
            (Err(error), Some(warning)) => Err(ApiError::new(error.status, format!("{error}; {warning}"))),
            (Err(error), None) => Err(error),
        }
    }
}

impl Daemon {
    fn transfer(&self) -> Transfer {
        let (images, events) = (self.images.clone(), self.engine.events().clone());
        Transfer { images, events, image_gc: self.image_gc.clone() }
    }

    fn publish_image_event(&self, found_by: &str, name: &str, action: Action) {
        let Ok(image) = self.images.inspect(found_by) else { return };
        let subject = EventSubject::image(&image.id.to_string(), name, &image.config.labels);
        self.engine.events().publish(subject, action, []);
    }

    /// Publishes the events of removed images, and returns them for the response.
    fn report_removed(&self, removed: Vec<Removed>) -> Vec<json::DeletedImage> {
        publish_removed(self.engine.events(), &removed);
        let response = removed.into_iter().map(|removed| match removed {
            Removed::Untagged(untagged) => json::DeletedImage { untagged, ..Default::default() },
            Removed::Deleted(deleted) => json::DeletedImage { deleted, ..Default::default() },
        });
        response.collect()
    }

    /// Checks credentials with a registry.
    pub async fn log_in(&self, auth: &json::RegistryAuth) -> Result<json::LoginResponse, ApiError> {
        let registry_auth = credentials(auth).unwrap_or_default();
        let login = self
            .images
            .login(&auth.serveraddress, &registry_auth)
            .await
            .map_err(|error| image_error(&error))?;
        Ok(json::LoginResponse {
            status: login.status,
            identity_token: login.identity_token.unwrap_or_default(),
        })
    }
}

/// Parses the filters of an image prune.
fn prune_options(filters: &json::Filters) -> Result<PruneFilter, ApiError> {
    let is_all =
        filters.flag("dangling").map_err(|error| ApiError::bad_request(error.to_string()))? == Some(false);
    let until = engine::parse_until(filters)?;
    let created_before = until
        .map(|until| Timestamp::from_nanosecond(i128::from(until.nanoseconds())))
        .transpose()
        .map_err(|error| ApiError::bad_request(format!("invalid filter 'until': {error}")))?;
    let parse_label = |text: &String| match text.split_once('=') {
        Some((key, value)) => (key.to_owned(), Some(value.to_owned())),
        None => (text.clone(), None),
    };
    let with =
        filters.values("label").iter().map(parse_label).map(|(key, value)| LabelFilter::With(key, value));
    let without =
        filters.values("label!").iter().map(parse_label).map(|(key, value)| LabelFilter::Without(key, value));
    Ok(PruneFilter {
        scope: if is_all { PruneScope::Unused } else { PruneScope::Dangling },
        created_before,
        labels: with.chain(without).collect(),
        ..PruneFilter::default()
    })
}

fn parse(reference: &str) -> Result<Reference, ApiError> {
    reference.parse().map_err(|error| ApiError::bad_request(format!("{error}")))
}

/// Converts credentials for the registry client; `None` if they are anonymous.
pub fn credentials(auth: &json::RegistryAuth) -> Option<Auth> {
    (!auth.is_anonymous()).then(|| Auth {
        username: auth.username.clone(),
        password: auth.password.clone(),
        identity_token: auth.identitytoken.clone(),
        registry_token: auth.registrytoken.clone(),
    })
}

/// Converts an error of the image store to an error response.
pub fn image_error(error: &::image::Error) -> ApiError {
    let status = match error.kind() {
        ::image::ErrorKind::NotFound => Status::NotFound,
        ::image::ErrorKind::Conflict => Status::Conflict,
        ::image::ErrorKind::Invalid => Status::BadRequest,
        ::image::ErrorKind::Unauthorized => Status::Unauthorized,
        ::image::ErrorKind::Unavailable | ::image::ErrorKind::Internal => Status::Internal,
    };
    ApiError::new(status, error.error_chain())
}
