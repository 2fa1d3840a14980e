//! The error type of the crate. Where Docker has a message for an error, it is the same.

use std::io;
use std::time::Duration;

use http_client::{Proxies, ProxyUrl};
use reqwest::StatusCode;
use rustls::AlertDescription;

use crate::auth::Auth;
use crate::config::Config;
use crate::request_error::{ErrorResponse, RequestError};
use crate::{Digest, Reference};

/// An error of a request to a registry.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The repository is private or does not exist. Registries do not distinguish the two.
    #[error(
        "pull access denied for {name}, repository does not exist or may require 'docker login': {reason}"
    )]
    AccessDenied {
        name: String,
        /// The registry's message.
        reason: String,
    },
    #[error("push access denied for {name}, it may require 'docker login': {reason}")]
    PushDenied {
        name: String,
        /// The registry's message.
        reason: String,
    },
    #[error("unauthorized: {registry} rejected the credentials: {reason}")]
    Unauthorized {
        registry: String,
        /// The registry's message.
        reason: String,
    },
    /// The tag or digest does not exist.
    #[error("manifest for {name} not found: manifest unknown: {reason}")]
    ManifestUnknown {
        name: String,
        /// The registry's message.
        reason: String,
    },
    #[error("repository {name} not found: name unknown: {reason}")]
    NameUnknown {
        name: String,
        /// The registry's message.
        reason: String,
    },
    /// The rate limit of the registry is exceeded.
    #[error("toomanyrequests: {registry}: {reason}; wait{}, or log in for a higher limit", format_wait(*.retry_after))]
    TooManyRequests {
        registry: String,
        /// The registry's message.
        reason: String,
        retry_after: Option<Duration>,
    },
    #[error("cannot reach registry {registry}{}; {advice}", format_proxy(.proxy.as_deref()))]
    Unreachable {
        registry: String,
        /// The proxy of the request, without its credentials.
        proxy: Option<String>,
        advice: &'static str,
        source: reqwest::Error,
    },
    /// The registry accepted the connection, but sends no data.
    #[error(
        "registry {registry} stalled: received no data for {name} within {seconds} s; check whether it is overloaded, and try again"
    )]
    Stalled {
        registry: String,
        /// The image.
        name: String,
        /// The timeout.
        seconds: u64,
    },
    /// The registry's certificate is not trusted.
    #[error(
        "registry {registry} has a certificate that is not trusted ({reason}); it has to be current and have the name of the registry as a subjectAltName, and it or its CA certificate has to be in /etc/drover/certs.d/{registry}/ca.crt"
    )]
    UntrustedCertificate {
        registry: String,
        /// The reason of the TLS library.
        reason: String,
    },
    /// The registry requires a client certificate, and got none or another one.
    #[error(
        "registry {registry} requires a client certificate that it trusts ({reason}); put one into /etc/drover/certs.d/{registry}/client.cert, and its key into client.key"
    )]
    ClientCertificateRequired {
        registry: String,
        /// The TLS alert.
        reason: String,
    },
    /// The token server or an upload has an `http` URL, so that the credentials would be sent in plain text.
    #[error(
        "registry {registry} requests credentials for {url}, which is not encrypted; correct the external URL in its configuration, or the X-Forwarded-Proto header of its proxy"
    )]
    UnencryptedUrl { registry: String, url: String },
    /// The content does not match its digest or size.
    #[error("content of {name} from the registry does not match its digest {digest}: {reason}")]
    Corrupt {
        /// The image.
        name: String,
        /// The expected digest.
        digest: Digest,
        reason: String,
    },
    /// The connection was closed during a transfer.
    #[error("transfer of {what} was interrupted")]
    Interrupted {
        /// The blob.
        what: String,
        source: reqwest::Error,
    },
    /// Content to upload could not be read.
    #[error("read the content to push to {name}")]
    ReadContent {
        /// The repository.
        name: String,
        source: io::Error,
    },
    /// Any other error response, or an invalid response.
    #[error("registry {registry} failed: {reason}")]
    UnexpectedResponse {
        registry: String,
        /// The HTTP status; 0 if the response was successful, but invalid.
        status: u16,
        reason: String,
        retry_after: Option<Duration>,
    },
    /// The HTTP client could not be created.
    #[error("prepare the connection to registry {registry}")]
    Client { registry: String, source: reqwest::Error },
    /// A certificate file could not be read.
    #[error(transparent)]
    ReadCertificates(#[from] http_client::FileError),
}

/// Returns `true` if a connection failed without any answer of its host.
fn is_host_missing(error: &reqwest::Error) -> bool {
    let causes = std::iter::successors(std::error::Error::source(error), |cause| cause.source());
    let mut kinds = causes.filter_map(|cause| Some(cause.downcast_ref::<io::Error>()?.kind()));
    error.is_connect()
        && http_client::tls_error(error).is_none()
        && !kinds
            .any(|kind| matches!(kind, io::ErrorKind::ConnectionRefused | io::ErrorKind::ConnectionReset))
}

fn format_wait(retry_after: Option<Duration>) -> String {
    retry_after.map(|time| format!(" {} s", time.as_secs())).unwrap_or_default()
}

fn format_proxy(proxy: Option<&str>) -> String {
    proxy.map(|proxy| format!(" through the proxy {proxy}")).unwrap_or_default()
}

impl Error {
    /// Returns `true` if a retry may succeed.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Interrupted { .. } | Self::TooManyRequests { .. } => true,
            Self::Unreachable { source, .. } => !source.is_connect() && !source.is_builder(),
            Self::UnexpectedResponse { status, .. } => {
                *status >= 500 || *status == StatusCode::REQUEST_TIMEOUT.as_u16()
            }
            Self::AccessDenied { .. }
            | Self::PushDenied { .. }
            | Self::Unauthorized { .. }
            | Self::ManifestUnknown { .. }
            | Self::NameUnknown { .. }
            | Self::ClientCertificateRequired { .. }
            | Self::Stalled { .. }
            | Self::UntrustedCertificate { .. }
            | Self::UnencryptedUrl { .. }
            | Self::Corrupt { .. }
            | Self::ReadContent { .. }
            | Self::Client { .. }
            | Self::ReadCertificates { .. } => false,
        }
    }

    /// Returns the time that the registry asked to wait.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        let (Self::TooManyRequests { retry_after, .. } | Self::UnexpectedResponse { retry_after, .. }) = self
        else {
            return None;
        };
        *retry_after
    }

    /// Returns `true` for connection errors. They are worth a retry if the registry was reachable before.
    pub(crate) fn is_connection_error(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::Stalled { .. } | Self::Interrupted { .. })
    }
}

/// The access that an operation requires; it determines the scope of the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Pull,
    /// Read and write access.
    Push,
}

/// The context of a request, for error messages.
#[derive(Debug, Clone)]
pub(crate) struct RequestContext {
    pub(crate) registry: String,
    /// The short name of the repository, or the registry for requests that concern no repository.
    pub(crate) repository: String,
    /// The short name of the image.
    pub(crate) image: String,
    access: Access,
    is_anonymous: bool,
    proxies: Proxies,
    unreachable_hint: Option<&'static str>,
    /// Whether `/v2/` was not found, so that the server may not be a registry.
    pub(crate) lacks_api_root: bool,
}

impl RequestContext {
    pub(crate) fn image(name: &Reference, access: Access, auth: &Auth, config: &Config) -> Self {
        Self {
            registry: name.registry().to_owned(),
            repository: name.familiar_name(),
            image: name.familiar(),
            access,
            is_anonymous: auth.is_anonymous(),
            proxies: config.proxies.clone(),
            unreachable_hint: config.unreachable_hint,
            lacks_api_root: false,
        }
    }

    pub(crate) fn login(registry: &str, auth: &Auth, config: &Config) -> Self {
        let registry = registry.to_owned();
        Self {
            repository: registry.clone(),
            image: registry.clone(),
            registry,
            access: Access::Pull,
            is_anonymous: auth.is_anonymous(),
            proxies: config.proxies.clone(),
            unreachable_hint: config.unreachable_hint,
            lacks_api_root: false,
        }
    }

    pub(crate) fn to_error(&self, failure: RequestError) -> Error {
        let registry = self.registry.clone();
        match failure {
            RequestError::Transport(source) => self.transport_error(source),
            RequestError::Stalled(stall_timeout) => self.stalled(stall_timeout),
            RequestError::UnencryptedUrl(url) => Error::UnencryptedUrl { registry, url },
            RequestError::InvalidResponse(reason) => {
                Error::UnexpectedResponse { registry, status: 0, reason, retry_after: None }
            }
            RequestError::ErrorStatus(response) => self.response_error(response),
        }
    }

    fn transport_error(&self, source: reqwest::Error) -> Error {
        let registry = self.registry.clone();
        match http_client::tls_error(&source) {
            Some(rustls::Error::InvalidCertificate(reason)) => {
                Error::UntrustedCertificate { registry, reason: reason.to_string() }
            }
            Some(rustls::Error::AlertReceived(
                alert @ (AlertDescription::CertificateRequired
                | AlertDescription::BadCertificate
                | AlertDescription::CertificateExpired
                | AlertDescription::UnknownCA),
            )) => Error::ClientCertificateRequired { registry, reason: format!("{alert:?}") },
            Some(_) | None => {
                let proxy = source.url().and_then(|url| self.proxies.select(url)).map(ProxyUrl::to_string);
                let hint = self.unreachable_hint.filter(|_| is_host_missing(&source));
                let advice = hint.unwrap_or("check its name, the network and its certificate");
                Error::Unreachable { registry, proxy, advice, source }
            }
        }
    }

    pub(crate) fn stalled(&self, stall_timeout: Duration) -> Error {
        let (registry, name) = (self.registry.clone(), self.image.clone());
        Error::Stalled { registry, name, seconds: stall_timeout.as_secs() }
    }

    pub(crate) fn corrupt(&self, digest: Digest, reason: String) -> Error {
        Error::Corrupt { name: self.image.clone(), digest, reason }
    }

    fn response_error(&self, response: ErrorResponse) -> Error {
        let ErrorResponse { status, code, message: reason, retry_after } = response;
        let (registry, name) = (self.registry.clone(), self.repository.clone());
        match (code.as_str(), status) {
            ("DENIED", _) | ("", StatusCode::FORBIDDEN) => self.access_denied(format!("denied: {reason}")),
            ("UNAUTHORIZED", _) | ("", StatusCode::UNAUTHORIZED) if self.is_anonymous => {
                self.access_denied(format!("unauthorized: {reason}"))
            }
            ("UNAUTHORIZED", _) | ("", StatusCode::UNAUTHORIZED) => Error::Unauthorized { registry, reason },
            ("NAME_UNKNOWN", _) => Error::NameUnknown { name, reason },
            ("TOOMANYREQUESTS", _) | (_, StatusCode::TOO_MANY_REQUESTS) => {
                Error::TooManyRequests { registry, reason, retry_after }
            }
            ("", StatusCode::NOT_FOUND) if self.lacks_api_root => {
                let reason = "it has no registry API at /v2/; check its name and port".to_owned();
                Error::UnexpectedResponse { registry, status: status.as_u16(), reason, retry_after }
            }
            ("MANIFEST_UNKNOWN" | "NOT_FOUND", _) | ("", StatusCode::NOT_FOUND) => {
                Error::ManifestUnknown { name: self.image.clone(), reason }
            }
            (_, _) => Error::UnexpectedResponse { registry, status: status.as_u16(), reason, retry_after },
        }
    }

    fn access_denied(&self, reason: String) -> Error {
        let name = self.repository.clone();
        match self.access {
            Access::Pull => Error::AccessDenied { name, reason },
            Access::Push => Error::PushDenied { name, reason },
        }
    }
}
