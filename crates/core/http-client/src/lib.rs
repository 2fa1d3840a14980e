//! The HTTP clients with which the daemon reaches servers outside of the cluster: proxies and TLS.
//!
//! [`builder`] prepares a client from [`Proxies`] and [`Tls`]. Both follow the rules of Go's standard library, for
//! which the proxy variables and certificates of hosts that ran Docker were made.
//!
//! The crate does not read the environment, and sends no requests itself.

mod client_certificate;
mod dates;
mod host;
mod no_proxy;
mod proxy;
mod tls;
mod verifier;

use std::time::Duration;

pub use client_certificate::ClientCertificate;
pub use dates::{header_date, retry_after};
pub use host::{is_loopback, split_port};
pub use no_proxy::NoProxy;
pub use proxy::{InvalidProxy, Proxies, ProxyUrl};
pub use tls::{FileError, Tls, Verification, read_certificates, tls_error};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns a builder for a client with these proxies and certificates.
pub fn builder(proxies: &Proxies, tls: Tls) -> reqwest::ClientBuilder {
    let proxies = proxies.clone();
    reqwest::Client::builder()
        .proxy(reqwest::Proxy::custom(move |url| proxies.select(url).map(ProxyUrl::with_credentials)))
        .tls_backend_preconfigured(tls.into_client_config())
        .connect_timeout(CONNECT_TIMEOUT)
        .user_agent(concat!("drover/", env!("CARGO_PKG_VERSION")))
}
