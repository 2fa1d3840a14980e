//! The HTTP client of `instant-acme`, with the proxies and trusted certificates of the daemon.

use std::error::Error as StdError;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::header::RETRY_AFTER;
use http_body_util::{BodyExt, Limited};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// A chain of certificates has a few kilobytes.
const RESPONSE_BYTES_MAX: usize = 256 * 1024;

#[derive(Clone)]
pub(crate) struct Transport {
    client: reqwest::Client,
    /// The `Retry-After` of the last response, which errors of the library lack.
    retry_after: Arc<Mutex<Option<Duration>>>,
}

impl Transport {
    pub fn new(builder: reqwest::ClientBuilder) -> Result<Self, Error> {
        let client = builder.timeout(REQUEST_TIMEOUT).https_only(true).build().map_err(other)?;
        Ok(Self { client, retry_after: Arc::default() })
    }

    pub fn retry_after(&self) -> Option<Duration> {
        *self.retry_after.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn send(self, request: http::Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, Error> {
        let (head, body) = request.into_parts();
        let Ok(body) = body.collect().await;
        let request = http::Request::from_parts(head, body.to_bytes()).try_into().map_err(other)?;
        let response = http::Response::from(self.client.execute(request).await.map_err(other)?);
        let retry_after = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        *self.retry_after.lock().unwrap_or_else(PoisonError::into_inner) =
            retry_after.and_then(|text| parse_retry_after(text, SystemTime::now()));
        Ok(response.map(|body| Limited::new(body, RESPONSE_BYTES_MAX)).into())
    }
}

impl HttpClient for Transport {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        Box::pin(self.clone().send(request))
    }
}

fn other(error: impl StdError + Send + Sync + 'static) -> Error {
    Error::Other(Box::new(error))
}

fn parse_retry_after(text: &str, now: SystemTime) -> Option<Duration> {
    match text.trim().parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(now).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_a_number_of_seconds_or_a_date() {
        let parsed = ["120", "Thu, 01 Jan 1970 00:02:00 GMT", "soon"]
            .map(|text| parse_retry_after(text, SystemTime::UNIX_EPOCH));

        assert_eq!(parsed.map(|pause| pause.map(|pause| pause.as_secs())), [Some(120), Some(120), None]);
    }
}
