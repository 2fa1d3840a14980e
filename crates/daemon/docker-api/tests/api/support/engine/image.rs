//! Fake images.

use async_trait::async_trait;
use builder::Platform;
use docker_api::backend::{ByteStream, ImageRemoveRequest, Images, ImportRequest, ProgressStream};
use docker_api::{ApiError, Status};
use engine_json as json;
use futures_util::{StreamExt, stream};
use model::ProjectArchive;

use super::{FakeEngine, drain};

#[async_trait]
impl Images for FakeEngine {
    async fn images(&self) -> Result<Vec<json::ImageSummary>, ApiError> {
        Ok(self.inner.lock().unwrap().images.clone())
    }

    async fn image(&self, name: &str) -> Result<json::ImageInspect, ApiError> {
        let image = self.found_image(name)?;
        Ok(json::ImageInspect { id: image.id, repo_tags: image.repo_tags, ..json::ImageInspect::default() })
    }

    fn image_platform(&self, name: &str) -> Result<Platform, ApiError> {
        self.found_image(name).map(|_| Platform::host())
    }

    fn image_volumes(&self, name: &str) -> Option<Vec<String>> {
        self.found_image(name).ok().map(|_| Vec::new())
    }

    async fn image_history(&self, name: &str) -> Result<Vec<json::ImageHistory>, ApiError> {
        let image = self.found_image(name)?;
        let step = json::ImageHistory { id: image.id, created_by: "COPY / /".into(), ..Default::default() };
        Ok(vec![step])
    }

    async fn copy_image(&self, id: &str) -> Result<(), ApiError> {
        self.found_image(id).map(drop)
    }

    async fn pull_image(
        &self,
        reference: &str,
        auth: json::RegistryAuth,
        platform: Option<Platform>,
    ) -> Result<ProgressStream, ApiError> {
        self.record(format!("pull {reference} {} {}", auth.username, text(platform)));
        if reference.contains("nowhere") {
            return Err(ApiError::not_found(format!("manifest for {reference} not found")));
        }
        let progress = [layer_progress("Pull complete"), json::Progress::status("Status: Downloaded")];
        Ok(stream::iter(progress).boxed())
    }

    async fn load_images(
        &self,
        mut archive: ByteStream,
        _: Vec<Platform>,
        _: builder::NameFilter,
        quiet: bool,
    ) -> Result<ProgressStream, ApiError> {
        let mut size = 0;
        while let Some(part) = archive.next().await {
            size += part.map_err(|error| ApiError::internal(error.to_string()))?.len();
        }
        self.record(format!("load {size} {quiet}"));
        let progress = [json::Progress::stream("Loaded image: drover/whoami:latest\n")];
        Ok(stream::iter(progress).boxed())
    }

    async fn add_project_archive(
        &self,
        archive: &ProjectArchive,
        _: Option<json::ArchiveBase>,
        tar: ByteStream,
    ) -> Result<(), ApiError> {
        drop(tar);
        Err(ApiError::bad_request(archive.to_string()))
    }

    async fn fetch_project_archive(&self, archive: &ProjectArchive) -> Result<(), ApiError> {
        Err(ApiError::not_found(archive.to_string()))
    }

    async fn archive_base(&self, archive: &ProjectArchive) -> Result<json::ArchiveBase, ApiError> {
        Err(ApiError::not_found(archive.to_string()))
    }

    async fn project_files(&self, archive: &ProjectArchive) -> Result<Vec<json::ProjectFile>, ApiError> {
        Err(ApiError::not_found(archive.to_string()))
    }

    async fn plan_delivery(
        &self,
        volume: &str,
        _: Vec<json::ProjectFile>,
    ) -> Result<json::DeliveryPlan, ApiError> {
        Err(ApiError::not_found(volume.to_owned()))
    }

    async fn tag_image(&self, source: &str, target: &str) -> Result<(), ApiError> {
        self.record(format!("tag {source} {target}"));
        self.found_image(source).map(|_| ())
    }

    async fn remove_image(
        &self,
        name: &str,
        removal: ImageRemoveRequest,
    ) -> Result<Vec<json::DeletedImage>, ApiError> {
        self.record(format!("remove {name} {} {}", removal.force, removal.no_prune));
        let image = self.found_image(name)?;
        Ok(vec![
            json::DeletedImage { untagged: name.into(), ..Default::default() },
            json::DeletedImage { deleted: image.id, ..Default::default() },
        ])
    }

    async fn push_image(
        &self,
        reference: &str,
        auth: json::RegistryAuth,
        _: Option<Platform>,
    ) -> Result<ProgressStream, ApiError> {
        self.record(format!("push {reference} {}", auth.username));
        self.found_image(reference)?;
        let progress = [layer_progress("Pushed"), json::Progress::status("1: digest: sha256:0")];
        Ok(stream::iter(progress).boxed())
    }

    async fn save_images(
        &self,
        names: Vec<String>,
        mut platforms: Vec<Platform>,
    ) -> Result<ByteStream, ApiError> {
        self.record(format!("save {names:?} {}", text(platforms.pop())));
        for name in &names {
            self.found_image(name)?;
        }
        Ok(stream::iter([Ok("an archive".into())]).boxed())
    }

    async fn import_image(
        &self,
        import: ImportRequest,
        tree: ByteStream,
    ) -> Result<ProgressStream, ApiError> {
        let size = drain(tree).await?.len();
        self.record(format!("import {} {:?} {:?} {size}", import.reference, import.message, import.changes));
        Ok(stream::iter([json::Progress::status("sha256:1")]).boxed())
    }

    async fn prune_images(&self, filters: json::Filters) -> Result<json::ImagesPruned, ApiError> {
        self.record(format!("prune images {}", filters.to_json()));
        let images_deleted = vec![json::DeletedImage { deleted: "sha256:1".into(), ..Default::default() }];
        Ok(json::ImagesPruned { images_deleted, space_reclaimed: 2_000_000, warnings: Vec::new() })
    }

    async fn distribution(
        &self,
        reference: &str,
        _: json::RegistryAuth,
    ) -> Result<json::Distribution, ApiError> {
        self.record(format!("distribution {reference}"));
        Err(ApiError::new(Status::Unauthorized, format!("no registry knows {reference}")))
    }
}

fn text(platform: Option<Platform>) -> String {
    platform.map(|platform| platform.to_string()).unwrap_or_default()
}

fn layer_progress(status: &str) -> json::Progress {
    json::Progress {
        id: "layer".into(),
        progress_detail: Some(json::ProgressDetail::default()),
        ..json::Progress::status(status)
    }
}
