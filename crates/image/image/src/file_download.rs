//! Downloads of files that builds need, with the proxies, certificates and time limits for registries.

use registry_client::{FileDownload, FileDownloadError};

use crate::store::ImageStore;

impl ImageStore {
    /// Requests a file from an HTTP server.
    pub async fn download_file(&self, url: &str) -> Result<FileDownload, FileDownloadError> {
        FileDownload::start(url, self.registry_config()).await
    }
}
