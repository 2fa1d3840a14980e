//! The HTTP client of `instant-acme`, on top of a [`Connector`].

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::header::RETRY_AFTER;
use http_body_util::{BodyExt, Full};
use instant_acme::{BodyWrapper, BytesResponse, Error};

use crate::connector::{Connector, HttpClient};

#[derive(Clone)]
pub(crate) struct Transport {
    client: Arc<dyn HttpClient>,
    /// The `Retry-After` of the last response, which errors of the library lack.
    retry_after: Arc<Mutex<Option<Duration>>>,
}

impl Transport {
    pub fn new(connector: &dyn Connector, ca_pem: &str) -> Result<Self, Error> {
        let client = connector.client(ca_pem).map_err(Error::Other)?;
        Ok(Self { client, retry_after: Arc::default() })
    }

    pub fn retry_after(&self) -> Option<Duration> {
        *self.retry_after.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn send(self, request: http::Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, Error> {
        let (head, body) = request.into_parts();
        let Ok(body) = body.collect().await;
        let request = http::Request::from_parts(head, body.to_bytes());
        let response = self.client.send(request).await.map_err(Error::Other)?;
        let retry_after = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        *self.retry_after.lock().unwrap_or_else(PoisonError::into_inner) =
            retry_after.and_then(|text| parse_retry_after(text, SystemTime::now()));
        Ok(response.map(Full::new).into())
    }
}

impl instant_acme::HttpClient for Transport {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        Box::pin(self.clone().send(request))
    }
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
