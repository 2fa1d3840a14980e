//! The access to hosts outside of the cluster, as an interface, so that orders also run in the simulation.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use dns_provider::{Config, Provider};
use http::{Request, Response};
use http_body_util::{BodyExt, Limited};
use http_client::{Proxies, Tls};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// A chain of certificates has a few kilobytes.
const RESPONSE_BYTES_MAX: usize = 256 * 1024;

/// The reason why a request has no response. Its type depends on the client.
pub type HttpError = Box<dyn std::error::Error + Send + Sync>;

/// The access to ACME servers and to the DNS.
#[async_trait]
pub trait Connector: Send + Sync {
    /// Creates a client that also trusts the certificates in a PEM text.
    fn client(&self, ca_pem: &str) -> Result<Arc<dyn HttpClient>, HttpError>;

    /// Creates the client of a DNS provider, which trusts these certificates too.
    fn dns_provider(&self, config: Config, ca_pem: &str) -> Result<Provider, dns_provider::Error>;

    /// Returns the addresses of a host; none after an error.
    async fn resolve(&self, host: &str) -> BTreeSet<IpAddr>;
}

#[async_trait]
pub trait HttpClient: Send + Sync {
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError>;
}

/// The [`Connector`] of a daemon: HTTPS through its proxies, and the resolver of its host.
#[derive(Default)]
pub struct HttpsConnector {
    pub proxies: Proxies,
}

#[async_trait]
impl Connector for HttpsConnector {
    fn client(&self, ca_pem: &str) -> Result<Arc<dyn HttpClient>, HttpError> {
        let builder = http_client::builder(&self.proxies, tls(ca_pem));
        Ok(Arc::new(builder.timeout(REQUEST_TIMEOUT).https_only(true).build()?))
    }

    fn dns_provider(&self, config: Config, ca_pem: &str) -> Result<Provider, dns_provider::Error> {
        Provider::new(config, &self.proxies, tls(ca_pem))
    }

    async fn resolve(&self, host: &str) -> BTreeSet<IpAddr> {
        match tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((host, 0))).await {
            Ok(Ok(addresses)) => addresses.map(|address| address.ip()).collect(),
            Ok(Err(_)) | Err(_) => BTreeSet::new(),
        }
    }
}

fn tls(ca_pem: &str) -> Tls {
    Tls { trusted: CertificateDer::pem_slice_iter(ca_pem.as_bytes()).flatten().collect(), ..Tls::default() }
}

#[async_trait]
impl HttpClient for reqwest::Client {
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let (head, body) = Response::from(self.execute(request.try_into()?).await?).into_parts();
        Ok(Response::from_parts(head, Limited::new(body, RESPONSE_BYTES_MAX).collect().await?.to_bytes()))
    }
}
