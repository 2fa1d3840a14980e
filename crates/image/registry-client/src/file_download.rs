//! Downloads of files from any HTTP server, with the proxies, trusted certificates and time limits for registries.

use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use http_client::Tls;
use percent_encoding::percent_decode_str;
use reqwest::header::{AUTHORIZATION, LAST_MODIFIED};
use reqwest::{Response, StatusCode, Url};

use crate::certificates;
use crate::config::Config;
use crate::connection::host_and_port;
use crate::error::Error;
use crate::stall_detector::StallDetector;

/// A file that is being downloaded.
#[derive(Debug)]
pub struct FileDownload {
    url: Url,
    response: Response,
    stall_timeout: Duration,
    stall_detector: StallDetector,
}

/// An error of a download.
#[derive(Debug, thiserror::Error)]
pub enum FileDownloadError {
    #[error("invalid URL {url}: {reason}")]
    InvalidUrl { url: String, reason: String },
    #[error("failed to GET {url} with status {status}")]
    Status { url: Url, status: StatusCode },
    #[error("failed to GET {url}")]
    Request { url: Url, source: reqwest::Error },
    #[error("failed to GET {url}: the server sent almost no data within {seconds} s")]
    Stalled { url: Url, seconds: u64 },
    /// The HTTP client could not be created.
    #[error(transparent)]
    Client(#[from] Error),
}

impl FileDownload {
    /// Requests a file, and waits for the response headers.
    pub async fn start(url: &str, config: &Config) -> Result<Self, FileDownloadError> {
        Self::start_authorized(url, None, config).await
    }

    /// Like [`FileDownload::start`], with the value of an `Authorization` header. It follows no redirect to another host.
    pub async fn start_authorized(
        url: &str,
        authorization: Option<&str>,
        config: &Config,
    ) -> Result<Self, FileDownloadError> {
        let invalid =
            |reason: String| FileDownloadError::InvalidUrl { url: dockerfile::mask_credentials(url), reason };
        let parsed = Url::parse(url).map_err(|error| invalid(error.to_string()))?;
        let http = client(&host_and_port(&parsed), config)?;
        // Errors and logs must not have the credentials. The user name may be a token, too.
        let mut shown = parsed.clone();
        let _no_host = shown.set_password(None).and(shown.set_username(""));
        let request = match authorization {
            Some(value) => http.get(shown.clone()).header(AUTHORIZATION, value),
            None => http.get(parsed),
        };
        let response = tokio::time::timeout(config.stall_timeout, request.send()).await;
        let response = match response {
            Ok(response) => response.map_err(|error| request_error(&shown, error))?,
            Err(_elapsed) => return Err(stalled(&shown, config.stall_timeout)),
        };
        match response.status() {
            status if status.is_success() => Ok(Self {
                url: shown,
                response,
                stall_timeout: config.stall_timeout,
                stall_detector: StallDetector::new(config.stall_timeout),
            }),
            status => Err(FileDownloadError::Status { url: shown, status }),
        }
    }

    /// Returns the next part of the file, or `None` at its end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, FileDownloadError> {
        let chunk = self.stall_detector.wait(self.response.chunk()).await;
        let chunk = chunk.map_err(|_stalled| stalled(&self.url, self.stall_timeout))?;
        let chunk = chunk.map_err(|error| request_error(&self.url, error))?;
        self.stall_detector.record(chunk.as_ref().map_or(0, Bytes::len));
        Ok(chunk)
    }

    /// Returns the last name of the URL's path, if it has one.
    pub fn file_name(&self) -> Option<String> {
        let path = percent_decode_str(self.url.path()).decode_utf8_lossy().into_owned();
        let name = path.rsplit('/').next().unwrap_or_default();
        (!matches!(name, "" | "." | "..") && !name.contains('\0')).then(|| name.to_owned())
    }

    /// Returns the time of the file in seconds since 1970, if the server knows it.
    pub fn last_modified(&self) -> Option<u64> {
        let time = http_client::header_date(self.response.headers(), LAST_MODIFIED)?;
        time.duration_since(UNIX_EPOCH).ok().map(|time| time.as_secs())
    }
}

/// Creates a client that always verifies certificates and has none itself: those settings are only for registries.
fn client(host: &str, config: &Config) -> Result<reqwest::Client, Error> {
    let tls = Tls { trusted: certificates::trusted(host, config)?, ..Tls::default() };
    let client = http_client::builder(&config.proxies, tls).build();
    client.map_err(|source| Error::Client { registry: host.to_owned(), source })
}

fn request_error(url: &Url, error: reqwest::Error) -> FileDownloadError {
    FileDownloadError::Request { url: url.clone(), source: error.without_url() }
}

fn stalled(url: &Url, timeout: Duration) -> FileDownloadError {
    FileDownloadError::Stalled { url: url.clone(), seconds: timeout.as_secs() }
}
