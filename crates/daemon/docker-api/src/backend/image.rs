//! Images on this host and in registries.

use async_trait::async_trait;
use builder::{NameFilter, Platform};
use engine_json as json;
use model::ProjectArchive;

use crate::backend::error::ApiError;
use crate::backend::{ByteStream, ProgressStream};

/// Operations on images on this host and in registries.
#[async_trait]
pub trait Images: Send + Sync + 'static {
    /// Returns the images on this host, newest first, with their shared sizes and manifests.
    async fn images(&self) -> Result<Vec<json::ImageSummary>, ApiError>;

    /// Returns the details of an image on this host, with its manifests.
    async fn image(&self, name: &str) -> Result<json::ImageInspect, ApiError>;

    /// Returns the platform of an image on this host. Each has a single one.
    fn image_platform(&self, name: &str) -> Result<Platform, ApiError>;

    /// Returns the `VOLUME` paths of an image on this host.
    fn image_volumes(&self, name: &str) -> Option<Vec<String>>;

    /// Returns the build history of an image on this host.
    async fn image_history(&self, name: &str) -> Result<Vec<json::ImageHistory>, ApiError>;

    /// Pulls an image, with all its tags if the name has none. Failures before the first progress record are an error,
    /// later ones are the last record.
    async fn pull_image(
        &self,
        reference: &str,
        auth: json::RegistryAuth,
        platform: Option<Platform>,
    ) -> Result<ProgressStream, ApiError>;

    /// Copies the image with this full id from other nodes, without a name.
    async fn copy_image(&self, id: &str) -> Result<(), ApiError>;

    /// Pushes an image to its registry, with all its tags if the name has none. Failures are returned as by a pull.
    async fn push_image(
        &self,
        reference: &str,
        auth: json::RegistryAuth,
        platform: Option<Platform>,
    ) -> Result<ProgressStream, ApiError>;

    /// Loads images from an archive: all, or those for some platforms.
    async fn load_images(
        &self,
        archive: ByteStream,
        platforms: Vec<Platform>,
        may_assign: NameFilter,
        quiet: bool,
    ) -> Result<ProgressStream, ApiError>;

    /// Saves images to an archive. If platforms are given, these must be those of the images.
    async fn save_images(&self, names: Vec<String>, platforms: Vec<Platform>)
    -> Result<ByteStream, ApiError>;

    /// Creates an image with one layer from a tree of files.
    async fn import_image(&self, import: ImportRequest, tree: ByteStream)
    -> Result<ProgressStream, ApiError>;

    /// Verifies the topmost layer of a project archive, and stores the archive on this host.
    async fn add_project_archive(
        &self,
        archive: &ProjectArchive,
        base: Option<json::ArchiveBase>,
        tar: ByteStream,
    ) -> Result<(), ApiError>;

    /// Copies a project archive to this host if necessary, and restarts its grace period.
    async fn fetch_project_archive(&self, archive: &ProjectArchive) -> Result<(), ApiError>;

    /// Returns the lowest layer of a project archive, after copying that archive to this host.
    async fn archive_base(&self, archive: &ProjectArchive) -> Result<json::ArchiveBase, ApiError>;

    /// Returns the entries of a project archive that any node has.
    async fn project_files(&self, archive: &ProjectArchive) -> Result<Vec<json::ProjectFile>, ApiError>;

    /// Returns what the delivery of the entries of a project archive would change in a volume on this host.
    async fn plan_delivery(
        &self,
        volume: &str,
        files: Vec<json::ProjectFile>,
    ) -> Result<json::DeliveryPlan, ApiError>;

    /// Adds a name to an image on this host.
    async fn tag_image(&self, source: &str, target: &str) -> Result<(), ApiError>;

    /// Removes a name of an image, or the image.
    async fn remove_image(
        &self,
        name: &str,
        removal: ImageRemoveRequest,
    ) -> Result<Vec<json::DeletedImage>, ApiError>;

    /// Removes images that no container uses. Supports the filters `dangling`, `until`, `label` and `label!`.
    async fn prune_images(&self, filters: json::Filters) -> Result<json::ImagesPruned, ApiError>;

    /// Returns the digest and the platforms of an image in a registry, without pulling it.
    async fn distribution(
        &self,
        reference: &str,
        auth: json::RegistryAuth,
    ) -> Result<json::Distribution, ApiError>;
}

/// Parameters for removing an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ImageRemoveRequest {
    /// Removes the image although it has several names.
    pub force: bool,
    /// Keeps its untagged parent images.
    pub no_prune: bool,
    /// Removes only the name, even if it is the last one.
    pub keeps_image: bool,
}

/// Parameters for importing an image.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ImportRequest {
    /// The name of the image with its tag; empty for none.
    pub reference: String,
    /// The comment in its history.
    pub message: String,
    /// Dockerfile instructions that change its configuration.
    pub changes: Vec<String>,
    /// The platform; `None` for that of this host.
    pub platform: Option<Platform>,
}
