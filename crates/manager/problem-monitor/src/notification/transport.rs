//! The access to the receiver, as an interface, so that notifications also run in the simulation.

use std::error::Error;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use http_client::{Proxies, Tls};

use crate::notification::Request;

const TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a request was not accepted. All roles see it, so it contains neither the URL nor the response.
#[derive(Debug, Clone, thiserror::Error)]
pub enum DeliveryError {
    #[error("the request fails: {0}")]
    Request(String),
    /// There was no connection, so that the receiver has not seen the request.
    #[error("the request fails: {0}")]
    Unreachable(String),
    #[error("the receiver responds with {status}")]
    Refused { status: reqwest::StatusCode, retry_after: Option<Duration> },
}

impl DeliveryError {
    /// Returns `true` if the receiver works, but objects to the content of this request.
    pub(crate) fn is_about_content(&self) -> bool {
        matches!(self, Self::Refused { status, retry_after: None } if matches!(status.as_u16(), 400 | 413 | 422))
    }

    /// Returns `true` if the content of the request cannot be the reason.
    pub(crate) fn is_about_receiver(&self) -> bool {
        match self {
            Self::Request(_) => false,
            Self::Unreachable(_) => true,
            Self::Refused { status, .. } => status.as_u16() == 429,
        }
    }
}

impl From<reqwest::Error> for DeliveryError {
    fn from(error: reqwest::Error) -> Self {
        let is_unreachable = error.is_connect();
        let mut cause: &dyn Error = &error.without_url();
        while let Some(source) = cause.source() {
            cause = source;
        }
        if is_unreachable { Self::Unreachable(cause.to_string()) } else { Self::Request(cause.to_string()) }
    }
}

#[async_trait]
pub trait Transport: Send + Sync {
    async fn post(&self, url: &str, request: Request) -> Result<(), DeliveryError>;
}

/// The [`Transport`] of a daemon: HTTP and HTTPS through its proxies.
#[derive(Default)]
pub struct HttpTransport {
    pub proxies: Proxies,
}

#[async_trait]
impl Transport for HttpTransport {
    async fn post(&self, url: &str, request: Request) -> Result<(), DeliveryError> {
        // After a redirect, a login page would count as a delivery.
        let builder =
            http_client::builder(&self.proxies, Tls::default()).redirect(reqwest::redirect::Policy::none());
        let mut post = builder.timeout(TIMEOUT).build()?.post(url);
        for (name, value) in request.headers {
            post = post.header(name, value);
        }
        let response = post.body(request.body).send().await?;
        match response.status() {
            status if status.is_success() => Ok(()),
            status => {
                let retry_after = http_client::retry_after(response.headers(), SystemTime::now());
                Err(DeliveryError::Refused { status, retry_after })
            }
        }
    }
}
