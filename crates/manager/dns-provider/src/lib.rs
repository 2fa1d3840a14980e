//! Publishes the TXT records of DNS-01 challenges (RFC 8555, section 8.4).
//!
//! * [`Config`]: the settings and credentials of a provider, from the text of a secret.
//! * [`Provider`]: adds and removes a record by RFC 2136, Cloudflare's API or an HTTP hook, and waits until the name
//!   servers have it.
//!
//! It knows nothing of orders, and repeats no failed request.

mod cloudflare;
mod config;
mod error;
mod hook;
mod name_server;
mod propagation;
mod rfc2136;

use std::time::Duration;

use http_client::{Proxies, Tls};

use crate::config::Api;
pub use crate::config::{Config, ConfigError};
pub use crate::error::Error;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The lowest that Cloudflare allows for all customers.
const TTL_SECONDS: u32 = 60;

/// A TXT record.
#[derive(Debug, Clone, Copy)]
pub struct Record<'a> {
    /// Without a final dot.
    pub name: &'a str,
    pub value: &'a str,
}

/// A change of one value. Other values of the name stay: a domain and its wildcard share the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Add,
    Remove,
}

/// The client of a provider.
pub struct Provider {
    config: Config,
    client: reqwest::Client,
}

impl Provider {
    pub fn new(config: Config, proxies: &Proxies, tls: Tls) -> Result<Self, Error> {
        // A redirect would turn POST into GET, whose success says nothing.
        let builder = http_client::builder(proxies, tls).redirect(reqwest::redirect::Policy::none());
        Ok(Self { config, client: builder.timeout(REQUEST_TIMEOUT).build()? })
    }

    /// Returns the name of the record that answers the challenge for a host or a wildcard.
    pub fn record_name(&self, host: &str) -> String {
        let standard = || format!("_acme-challenge.{}", host.trim_start_matches("*."));
        self.config.record_name.clone().unwrap_or_else(standard)
    }

    /// Adds or removes a record. Both can be repeated.
    pub async fn apply(&self, action: Action, record: Record<'_>) -> Result<(), Error> {
        match &self.config.api {
            Api::Rfc2136(server) => server.apply(action, record).await,
            Api::Cloudflare(api) => api.apply(&self.client, action, record).await,
            Api::Hook(hook) => hook.apply(&self.client, action, record).await,
        }
    }

    /// Waits until all name servers have a record. After the timeout, returns the reason why that is not known.
    pub async fn wait_for(&self, record: Record<'_>) -> Result<(), Error> {
        propagation::wait_for(&self.config, record).await
    }
}

/// Returns a name and the domains above it, the longest first.
fn domains(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1))
}
