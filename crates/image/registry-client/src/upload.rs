//! Resumable uploads of blobs, and cross-repository mounts.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use reqwest::header::{CONTENT_TYPE, LOCATION, RANGE};
use reqwest::{Body, RequestBuilder, Response, StatusCode, Url};

use crate::error::Error;
use crate::repository::Repository;
use crate::request_error::{self, RequestError};
use crate::stall_detector::BYTES_PER_TIMEOUT_MIN;
use crate::{Digest, Digester};

/// Content to upload. It can be read repeatedly, and returns the same bytes each time.
pub trait BlobSource: Send + Sync {
    /// Returns a stream of the content from its start.
    fn stream(&self) -> BoxStream<'static, io::Result<Bytes>>;
}

impl BlobSource for Bytes {
    fn stream(&self) -> BoxStream<'static, io::Result<Bytes>> {
        futures_util::stream::iter([Ok(self.clone())]).boxed()
    }
}

/// A blob in a repository.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Blob {
    pub digest: Digest,
    pub size_bytes: u64,
}

impl Repository {
    /// Mounts a blob from another repository of the same registry. Returns `false` if the registry does not allow it.
    pub async fn mount_blob(&self, digest: Digest, source_repository: &str) -> Result<bool, Error> {
        let scopes = [self.scope().to_owned(), format!("repository:{source_repository}:pull")];
        let url = self.url("blobs/uploads/");
        let mount = |http: &reqwest::Client| {
            http.post(&url)
                .query(&[("mount", digest.to_string().as_str()), ("from", source_repository)])
                .body("")
        };
        match self.connection.send(&scopes, mount).await {
            Ok(response) if response.status() == StatusCode::CREATED => Ok(true),
            Ok(response) => {
                // The registry started an upload session instead of mounting the blob. Registries expire sessions, so
                // that an error can be ignored.
                if let Ok(session) = self.location(&response) {
                    let _ = self.send(|http| http.delete(session.clone())).await;
                }
                Ok(false)
            }
            // The other repository may be private or deleted.
            Err(RequestError::ErrorStatus(response)) => {
                tracing::debug!(%digest, source_repository, ?response, "the registry refused to mount a blob");
                Ok(false)
            }
            Err(failure) => Err(self.context.to_error(failure)),
        }
    }

    /// Uploads a blob whose digest is computed during the transfer.
    ///
    /// After a connection error, the upload is resumed at the offset that the registry reports. Registries that discard
    /// interrupted uploads, such as Docker's own, get the blob again from its start.
    pub async fn upload_blob(&self, content: &dyn BlobSource) -> Result<Blob, Error> {
        let mut attempts = self.connection.retry_state();
        let mut session = None;
        loop {
            match self.upload_once(content, &mut session).await {
                Ok(blob) => return Ok(blob),
                Err(FailedAttempt { error, progress }) => {
                    match progress {
                        AttemptProgress::NothingSent => {}
                        AttemptProgress::Sent => attempts.record_connection(),
                        AttemptProgress::Resumed => attempts.record_progress(),
                    }
                    attempts.back_off(error).await?;
                }
            }
        }
    }

    async fn upload_once(
        &self,
        content: &dyn BlobSource,
        session: &mut Option<UploadSession>,
    ) -> Result<Blob, FailedAttempt> {
        let previous = session.take();
        let previous_offset = previous.as_ref().map_or(0, |previous| previous.offset);
        let resumed = match previous {
            Some(previous) => self.resume_session(previous.location).await,
            None => None,
        };
        let UploadSession { location, offset } = match resumed {
            Some(resumed) => resumed,
            None => self
                .start_session()
                .await
                .map_err(|error| FailedAttempt { error, progress: AttemptProgress::NothingSent })?,
        };
        *session = Some(UploadSession { location: location.clone(), offset });
        let monitor = Arc::new(UploadMonitor::default());
        let body = monitor.clone().request_body(content.stream(), offset);
        let response = self.patch(&location, body, &monitor).await;
        let progress = match monitor.sent.load(Ordering::Relaxed) {
            _ if offset > previous_offset => AttemptProgress::Resumed,
            BYTES_PER_TIMEOUT_MIN.. => AttemptProgress::Sent,
            _ => AttemptProgress::NothingSent,
        };
        let failed_attempt = |error| FailedAttempt { error, progress };
        if let Some(source) = monitor.lock_state().failure.take() {
            let name = self.context.repository.clone();
            return Err(failed_attempt(Error::ReadContent { name, source }));
        }
        let location = response.and_then(|response| self.location(&response)).map_err(failed_attempt)?;
        let blob = monitor.blob();
        self.commit(location, blob).await.map_err(failed_attempt)?;
        Ok(blob)
    }

    async fn start_session(&self) -> Result<UploadSession, Error> {
        let url = self.url("blobs/uploads/");
        let location = self.location(&self.send(|http| http.post(&url).body("")).await?)?;
        Ok(UploadSession { location, offset: 0 })
    }

    /// Requests the offset of an interrupted upload. Returns `None` if the registry has discarded it.
    async fn resume_session(&self, location: Url) -> Option<UploadSession> {
        let response = self.send(|http| http.get(location.clone())).await.ok()?;
        let range = response.headers().get(RANGE)?.to_str().ok()?.to_owned();
        let last: u64 = range.trim_start_matches("bytes=").split_once('-')?.1.parse().ok()?;
        let location = self.location(&response).unwrap_or(location);
        tracing::info!(registry = self.context.registry, last, "resuming an upload");
        // Registries send `0-0` both for an empty upload and for one byte.
        let offset = last.checked_add(1).filter(|offset| *offset > 1)?;
        Some(UploadSession { location, offset })
    }

    async fn patch(&self, location: &Url, body: Body, monitor: &UploadMonitor) -> Result<Response, Error> {
        let scopes = [self.scope().to_owned()];
        let request = self.connection.http.patch(location.clone());
        let request = request.header(CONTENT_TYPE, "application/octet-stream").body(body);
        let request = self.connection.authorize(request, &scopes).await;
        let request = request.map_err(|failure| self.context.to_error(failure))?;
        let stall_timeout = self.connection.stall_timeout;
        let response =
            monitor.send_until_stalled(request, stall_timeout).await.map_err(|failure| match failure {
                RequestError::Transport(source) if !source.is_connect() => {
                    Error::Interrupted { what: format!("a layer of {}", self.context.image), source }
                }
                other => self.context.to_error(other),
            })?;
        let checked = request_error::check_status(response, stall_timeout).await;
        checked.map_err(|failure| self.context.to_error(failure))
    }

    async fn commit(&self, mut location: Url, blob: Blob) -> Result<(), Error> {
        location.query_pairs_mut().append_pair("digest", &blob.digest.to_string());
        self.send(|http| http.put(location.clone()).body("")).await.map(drop)
    }

    /// Returns the URL for the next request of an upload, which is absolute or relative.
    fn location(&self, response: &Response) -> Result<Url, Error> {
        let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok());
        let url = location.and_then(|location| response.url().join(location).ok());
        let url = url.ok_or_else(|| {
            let reason = "its response has no valid Location header".to_owned();
            self.context.to_error(RequestError::InvalidResponse(reason))
        })?;
        self.connection.check_encryption(url.as_str()).map_err(|failure| self.context.to_error(failure))?;
        Ok(url)
    }
}

/// An upload session of the registry.
struct UploadSession {
    location: Url,
    /// The number of bytes that the registry has received.
    offset: u64,
}

/// A failed attempt, and how far it came.
struct FailedAttempt {
    error: Error,
    progress: AttemptProgress,
}

#[derive(Clone, Copy)]
enum AttemptProgress {
    NothingSent,
    /// Data was sent, but the registry may have discarded it.
    Sent,
    /// The registry had kept data of the previous attempt.
    Resumed,
}

/// Computes the digest of an upload, and observes its progress.
#[derive(Default)]
struct UploadMonitor {
    sent: AtomicU64,
    state: Mutex<UploadMonitorState>,
}

#[derive(Default)]
struct UploadMonitorState {
    digester: Digester,
    read: u64,
    failure: Option<io::Error>,
}

impl UploadMonitor {
    fn lock_state(&self) -> MutexGuard<'_, UploadMonitorState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a request body that starts at `offset`. The digest covers the skipped part, too.
    fn request_body(
        self: Arc<Self>,
        content: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
        offset: u64,
    ) -> Body {
        let mut skip = offset;
        Body::wrap_stream(content.filter_map(move |chunk| {
            let mut chunk = match chunk {
                Ok(chunk) => chunk,
                Err(error) => {
                    self.lock_state().failure = Some(error);
                    return std::future::ready(Some(Err(io::Error::other("reading the content failed"))));
                }
            };
            let mut state = self.lock_state();
            state.digester.update(&chunk);
            state.read += chunk.len() as u64;
            drop(state);
            let skipped = skip.min(chunk.len() as u64);
            skip -= skipped;
            let rest = chunk.split_off(skipped as usize);
            self.sent.fetch_add(rest.len() as u64, Ordering::Relaxed);
            std::future::ready((!rest.is_empty()).then_some(Ok(rest)))
        }))
    }

    /// Sends a request, and waits for its response as long as the upload makes progress.
    async fn send_until_stalled(
        &self,
        request: RequestBuilder,
        stall_timeout: Duration,
    ) -> Result<Response, RequestError> {
        let mut response = std::pin::pin!(request.send());
        let mut previously_read = 0;
        loop {
            if let Ok(response) = tokio::time::timeout(stall_timeout, &mut response).await {
                return response.map_err(RequestError::Transport);
            }
            // Skipped bytes count, too: reading up to the offset takes a while.
            let read = self.lock_state().read;
            if read - previously_read < BYTES_PER_TIMEOUT_MIN {
                return Err(RequestError::Stalled(stall_timeout));
            }
            previously_read = read;
        }
    }

    fn blob(&self) -> Blob {
        let mut state = self.lock_state();
        Blob { digest: std::mem::take(&mut state.digester).finish(), size_bytes: state.read }
    }
}
