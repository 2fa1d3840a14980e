//! Resumable downloads of blobs, verified by their digest.

use bytes::Bytes;
use reqwest::header::{CONTENT_RANGE, RANGE};
use reqwest::{Response, StatusCode};

use crate::error::Error;
use crate::manifest::Descriptor;
use crate::repository::Repository;
use crate::retry::RetryState;
use crate::stall_detector::StallDetector;
use crate::{Digest, Digester};

/// After this many bytes in one response, the limit of attempts starts again.
const PROGRESS_BYTES_MIN: u64 = 256 << 10;

/// A streaming download of a blob.
///
/// The last chunk is followed by `None` only if size and digest are correct.
pub struct Download<'a> {
    repository: &'a Repository,
    digest: Digest,
    total: u64,
    received: u64, // in all responses
    digester: Digester,
    body: Option<ResponseBody>,
    retry: RetryState,
}

struct ResponseBody {
    response: Response,
    stall_detector: StallDetector,
    /// Bytes to discard, if the registry ignored the `Range` header and sends the blob from its start.
    skip: u64,
    received: u64, // in this response
}

impl<'a> Download<'a> {
    pub(crate) fn new(repository: &'a Repository, descriptor: &Descriptor) -> Self {
        Self {
            repository,
            digest: descriptor.digest,
            total: descriptor.size,
            received: 0,
            digester: descriptor.digest.digester(),
            body: None,
            retry: repository.connection.retry_state(),
        }
    }

    /// Returns the next chunk, or `None` when the blob is complete and verified.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            match self.next_chunk().await {
                Ok(Some(chunk)) if chunk.is_empty() => {}
                Ok(Some(chunk)) => return self.accept_chunk(chunk).map(Some),
                Ok(None) => return self.verify().map(|()| None),
                Err(error) => {
                    self.body = None;
                    self.retry.back_off(error).await?;
                }
            }
        }
    }

    async fn next_chunk(&mut self) -> Result<Option<Bytes>, Error> {
        if self.body.is_none() {
            // Only the end of the previous response was lost. Registries refuse requests for an empty rest.
            if self.received > 0 && self.received == self.total {
                return Ok(None);
            }
            self.body = Some(self.request_rest().await?);
        }
        let Some(body) = &mut self.body else { return Ok(None) };
        let context = &self.repository.context;
        let stall_timeout = self.repository.connection.stall_timeout;
        let chunk = body
            .stall_detector
            .wait(body.response.chunk())
            .await
            .map_err(|_stalled| context.stalled(stall_timeout))?;
        let interrupted = |source| Error::Interrupted {
            what: format!("{} of {}", self.digest.short(), context.image),
            source,
        };
        let Some(mut chunk) = chunk.map_err(interrupted)? else { return Ok(None) };
        body.stall_detector.record(chunk.len());
        let skipped = body.skip.min(chunk.len() as u64);
        body.skip -= skipped;
        let rest = chunk.split_off(skipped as usize);
        body.received += rest.len() as u64;
        if body.received >= PROGRESS_BYTES_MIN {
            self.retry.record_progress();
        }
        Ok(Some(rest))
    }

    /// Requests the blob, or its remaining part with a `Range` header.
    async fn request_rest(&self) -> Result<ResponseBody, Error> {
        let url = self.repository.blob_url(self.digest);
        let offset = self.received;
        let response = self
            .repository
            .send(|http| match offset {
                0 => http.get(&url),
                offset => http.get(&url).header(RANGE, format!("bytes={offset}-")),
            })
            .await?;
        let is_rest = response.status() == StatusCode::PARTIAL_CONTENT && starts_at(&response, offset);
        if offset > 0 {
            tracing::debug!(digest = %self.digest, offset, is_rest, "resuming a download");
        }
        let stall_detector = StallDetector::new(self.repository.connection.stall_timeout);
        Ok(ResponseBody { response, stall_detector, skip: if is_rest { 0 } else { offset }, received: 0 })
    }

    fn accept_chunk(&mut self, chunk: Bytes) -> Result<Bytes, Error> {
        self.received += chunk.len() as u64;
        if self.received > self.total {
            return Err(self.size_mismatch("longer"));
        }
        self.digester.update(&chunk);
        Ok(chunk)
    }

    fn verify(&mut self) -> Result<(), Error> {
        if self.received < self.total {
            return Err(self.size_mismatch("shorter"));
        }
        let actual = std::mem::take(&mut self.digester).finish();
        if actual != self.digest {
            return Err(self.repository.corrupt(self.digest, format!("it has {actual}")));
        }
        Ok(())
    }

    fn size_mismatch(&self, word: &str) -> Error {
        let reason = format!("it is {word} than the {} bytes the manifest says", self.total);
        self.repository.corrupt(self.digest, reason)
    }
}

/// Returns `true` if the response starts at the requested offset. Another range would surface only as a wrong digest.
fn starts_at(response: &Response, offset: u64) -> bool {
    let range = response.headers().get(CONTENT_RANGE).and_then(|value| value.to_str().ok());
    let start = range.and_then(|range| range.strip_prefix("bytes ")?.split('-').next()?.parse::<u64>().ok());
    start == Some(offset)
}
