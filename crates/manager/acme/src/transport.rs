//! The HTTP client of `instant-acme`, on top of a [`Connector`].

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::header::{RETRY_AFTER, USER_AGENT};
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use instant_acme::{BodyWrapper, BytesResponse, Error as ClientError, Problem};

use crate::connector::{Connector, HttpClient};
use crate::error::Error;

/// The program and the library (RFC 8555, section 6.1).
const AGENT: &str = concat!("drover/", env!("CARGO_PKG_VERSION"), " instant-acme");

/// The client for one sequence of requests.
#[derive(Clone)]
pub(crate) struct Transport {
    client: Arc<dyn HttpClient>,
    last: Arc<Mutex<Outcome>>,
}

/// What errors of the library lack of the last response.
#[derive(Clone, Copy, Default)]
struct Outcome {
    /// `None` without a response.
    status: Option<StatusCode>,
    retry_after: Option<Duration>,
}

impl Transport {
    pub fn new(connector: &dyn Connector, ca_pem: &str) -> Result<Self, Error> {
        let client = connector.client(ca_pem).map_err(ClientError::Other)?;
        Ok(Self { client, last: Arc::default() })
    }

    pub fn retry_after(&self) -> Option<Duration> {
        self.last().retry_after
    }

    /// Returns `true` if the step that has just failed may succeed later.
    pub fn is_transient(&self, error: &Error) -> bool {
        let Outcome { status, retry_after } = *self.last();
        let is_temporary = |status: StatusCode| {
            status.is_server_error()
                || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status)
                || status.is_client_error() && retry_after.is_some()
        };
        matches!(error, Error::Timeout | Error::Store(_))
            || error.is_any(&["badNonce", "rateLimited"])
            || matches!(error, Error::Client(_)) && status.is_none_or(is_temporary)
    }

    /// Adds the pause that the server has asked for to the error of the last request.
    pub fn with_retry_after(&self, error: Error) -> Error {
        match self.retry_after() {
            retry_after if error.is_any(&["rateLimited"]) => {
                Error::RateLimited { detail: error.reason(), retry_after }
            }
            Some(retry_after) if matches!(error, Error::Client(_)) && self.is_transient(&error) => {
                Error::Unavailable { detail: error.reason(), retry_after }
            }
            Some(_) | None => error,
        }
    }

    /// Returns a resource that needs no account.
    pub async fn get(&self, url: &str) -> Result<serde_json::Value, Error> {
        let response =
            self.exchange(Request::get(url).body(Bytes::new()).map_err(ClientError::from)?).await?;
        Ok(serde_json::from_slice(response.body()).map_err(ClientError::from)?)
    }

    async fn send(self, request: Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, ClientError> {
        let (head, body) = request.into_parts();
        let Ok(body) = body.collect().await;
        Ok(self.exchange(Request::from_parts(head, body.to_bytes())).await?.map(Full::new).into())
    }

    async fn exchange(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, ClientError> {
        request.headers_mut().insert(USER_AGENT, HeaderValue::from_static(AGENT));
        *self.last() = Outcome::default();
        let mut response = self.client.send(request).await.map_err(ClientError::Other)?;
        let retry_after = http_client::retry_after(response.headers(), SystemTime::now());
        // The library panics on a very large value.
        response.headers_mut().remove(RETRY_AFTER);
        let status = response.status();
        *self.last() = Outcome { status: Some(status), retry_after };
        // The library takes a new nonce from 400. It expects no other error from a directory, and none without JSON.
        if status <= StatusCode::BAD_REQUEST {
            return Ok(response);
        }
        let plain = |_| Problem {
            r#type: None,
            detail: Some(status.to_string()),
            status: None,
            subproblems: Vec::new(),
        };
        Err(serde_json::from_slice(response.body()).unwrap_or_else(plain).into())
    }

    fn last(&self) -> MutexGuard<'_, Outcome> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl instant_acme::HttpClient for Transport {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, ClientError>> + Send>> {
        Box::pin(self.clone().send(request))
    }
}
